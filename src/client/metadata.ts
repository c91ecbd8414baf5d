import { toAsciiJson } from "./json.ts";

/** Metadata as the client returns it. */
export interface ShownMetadata<Metadata> {
  readonly metadata: Metadata | null;
  /**
   * The metadata as it is stored, if `metadata` differs from it: JavaScript rounds numbers with more than
   * 15 digits, such as ids above 2^53. The option `metadataJson` writes it back unchanged.
   */
  readonly metadataJson?: string;
}

export interface MetadataOptions {
  /** Anything that JSON can express. `null` stores none. */
  readonly metadata?: unknown;
  /** The metadata as JSON, for numbers that JavaScript would round. Without effect if `metadata` differs. */
  readonly metadataJson?: string | null | undefined;
}

/** @param json the metadata as it is stored; null without any. */
export function showMetadata<Metadata>(json: string | null): ShownMetadata<Metadata> {
  if (json === null) return { metadata: null };
  const metadata = JSON.parse(json) as Metadata;
  return toAsciiJson(metadata) === json ? { metadata } : { metadata, metadataJson: json };
}

/** Does the same for metadata in a JSON response that `parseExactJson` has parsed. */
export const showParsedMetadata = <Metadata>(metadata: unknown): ShownMetadata<Metadata> =>
  showMetadata(metadata === null ? null : toAsciiJson(metadata));
