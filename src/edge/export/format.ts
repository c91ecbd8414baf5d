import * as z from "zod/mini";
import type { NewValue, StagedKey } from "../../kv/command.ts";
import type { ViewItem } from "../../protocol/client.ts";
import { describeExcess } from "../../protocol/json/size.ts";
import { parseExactJson, toJsonLine } from "../../protocol/json/text.ts";
import { toJsonValue, encodeBase64Stream } from "../../protocol/json/value.ts";
import { leaseIdPattern, maxTtlMs, minTtlMs } from "../../protocol/limits.ts";
import { omitUndefined } from "../../base/defined.ts";
import { type SavedSettings, savedSettingsSchema } from "../namespaces/saved-settings.ts";
import { toSeconds } from "../request/expiry.ts";
import { checkKey } from "../request/target.ts";
import { checkMetadata, formatMetadata, parseMetadata } from "../request/headers.ts";
import { quoteValue } from "../../protocol/json/quote.ts";
import { invalidValue } from "../request/invalid-value.ts";
import { describeIssue } from "../request/json-body.ts";
import { Problem } from "../../base/problem.ts";
import { contentTypeSchema, textSchema } from "../request/transaction-body.ts";
import type { LineFormat } from "../response/ndjson.ts";

/**
 * The format of exports, in lines of JSON: a header, one line per key, and a trailer with the
 * number of keys.
 */

const format = "quorumkv-export";
const version = 1;

export const describeExportHeader =
  (namespace: string) =>
  (revision: number): object => ({
    format,
    version,
    namespace,
    revision,
  });

/**
 * Describes a key with its value, metadata and expiry, but without revisions: an import assigns new
 * ones.
 */
export const describeExportItem = ({ key, found, leaseTtlMs }: ViewItem): object => ({
  key,
  ...(found.value === null ? {} : toJsonValue(found.value)),
  ...(found.contentType === null ? {} : { content_type: found.contentType }),
  ...(found.metadata === null ? {} : describeMetadata(found.metadata)),
  ...(found.expiresMs === null ? {} : { expires: toSeconds(found.expiresMs) }),
  ...(found.lease === null ? {} : { lease: found.lease }),
  ...(leaseTtlMs === undefined ? {} : { lease_ttl: toSeconds(leaseTtlMs) }),
});

/** Describes metadata as JSON, or as text if parsing would change it. */
function describeMetadata(metadata: string): object {
  const value = parseMetadata(metadata);
  return value === undefined ? { metadata_json: metadata } : { metadata: value };
}

/** Streams the line of a large value, so that the whole value is never in memory. */
async function* streamLargeExportItem(
  item: ViewItem,
  parts: AsyncIterable<Uint8Array>,
): AsyncGenerator<string> {
  yield `${toJsonLine(describeExportItem(item)).slice(0, -1)},"value_b64":"`;
  yield* encodeBase64Stream(parts);
  yield '"}\n';
}

/** The format of the keys, for streams and files. */
export const exportLineFormat: LineFormat = {
  describe: describeExportItem,
  describeLarge: streamLargeExportItem,
};

const headerSchema = z.strictObject({
  format: z.literal(format),
  version: z.literal(version),
  namespace: z.string(),
  revision: z.int(),
  /** A backup has all settings, and another export only `created`. */
  settings: z.optional(savedSettingsSchema),
  /** Marks an export of a prefix, or of a damaged replica. */
  partial: z.optional(z.literal(true)),
});

const itemSchema = z.strictObject({
  key: textSchema,
  value: z.optional(textSchema),
  value_b64: z.optional(z.base64()),
  // Lists show null for a value without these.
  content_type: z.nullish(contentTypeSchema),
  metadata: z.optional(z.unknown()),
  metadata_json: z.optional(z.string()),
  expires: z.nullish(z.number()),
  lease: z.nullish(z.string().check(z.regex(leaseIdPattern, "must be the id of a lease"))),
  lease_ttl: z.optional(z.number()),
});

const trailerSchema = z.strictObject({
  done: z.literal(true),
  count: z.int().check(z.minimum(0)),
  revision: z.int(),
});

/** The export of a damaged replica has ended in order, but is never `done`. */
const salvageTrailerSchema = z.object({ count: trailerSchema.shape.count });

export interface ExportHeader {
  readonly type: "header";
  readonly namespace: string;
  readonly revision: number;
  readonly settings?: SavedSettings | undefined;
  readonly partial?: true;
}

/** A parsed line of an export. */
export type ExportLine =
  | ExportHeader
  | { readonly type: "trailer"; readonly count: number; readonly isSalvage: boolean }
  | ExportItem;

export interface ExportItem {
  readonly type: "item";
  readonly key: string;
  /** The value to import, or the reason to skip the key. */
  readonly value: ImportedValue | "expired" | "leased";
  /** Identifies the bytes of a large value. */
  readonly fingerprint?: Uint8Array;
}

/** A value with its expiry or lease, if it has one. */
export type ImportedValue = Omit<StagedKey, "key">;

/** An upper bound of the bytes that a key takes in a command: a UTF-16 unit takes up to three. */
export const sizeOfItem = (key: string, { value, contentType, metadata }: ImportedValue): number =>
  value.byteLength + 3 * key.length + (contentType?.length ?? 0) + (metadata?.length ?? 0) + 200;

/** A value that was read apart from its line, because it is long. */
export type SeparateValue = Pick<NewValue, "value" | "large">;

/**
 * Parses a line of an export.
 *
 * @param separate the value of the line, if the text has an empty one instead.
 * @param graceMs the time for which a key that has expired is still written, in ms.
 * @throws Problem with the field and the mistake if the line is invalid.
 */
export function parseExportLine(
  text: string,
  nowMs: number,
  separate: SeparateValue | null = null,
  graceMs = 0,
): ExportLine {
  const json = parseLineJson(text);
  if ("format" in json) {
    const { namespace, revision, settings, partial } = checkFields(headerSchema, json);
    return { type: "header", namespace, revision, ...omitUndefined({ settings, partial }) };
  }
  if ("done" in json) {
    const isSalvage = json["done"] === false;
    if (isSalvage && !("skipped" in json)) throw new Problem("bad_body", interruptedExport);
    const { count } = checkFields(isSalvage ? salvageTrailerSchema : trailerSchema, json);
    return { type: "trailer", count, isSalvage };
  }
  const item = checkFields(itemSchema, json);
  const key = checkKey(item.key);
  if ((item.value === undefined) === (item.value_b64 === undefined)) {
    throw new Problem("bad_body", "must have either value or value_b64");
  }
  const value = separate ?? { value: decodeValue(item) };
  // A line that JSON.parse would change has its metadata as text, but people write lines, too.
  const metadata = "metadata" in json ? (parseExactJson(text) as typeof item).metadata : undefined;
  return {
    type: "item",
    key,
    value: toImportedValue({ ...item, metadata }, value, nowMs, graceMs),
  };
}

const interruptedExport =
  "the export was interrupted, as its last line says: export the namespace again";

type ItemFields = z.infer<typeof itemSchema>;

const decodeValue = ({ value, value_b64: base64 }: ItemFields): Uint8Array =>
  value === undefined ? Uint8Array.fromBase64(base64!) : new TextEncoder().encode(value);

function toImportedValue(
  item: ItemFields,
  value: SeparateValue,
  nowMs: number,
  graceMs: number,
): ExportItem["value"] {
  const contentType = item.content_type || null;
  const metadata = parseLineMetadata(item);
  const attributes = { contentType, ...omitUndefined({ metadata }) };
  if (typeof item.lease === "string") {
    // Exports of release 0.2 do not tell how long a lease lasts.
    if (item.lease_ttl === undefined) return "leased";
    const ttlMs = parseLeaseTtl(item.lease_ttl);
    return { ...value, ...attributes, lease: { id: item.lease, ttlMs } };
  }
  // Scripts write 0 for a value that never expires.
  if (typeof item.expires !== "number" || item.expires === 0) return { ...value, ...attributes };
  // The product can be just below the ms that an export has written.
  const expiresMs = Math.round(item.expires * 1000);
  if (!(expiresMs <= nowMs + maxTtlMs)) {
    const accepted = "a time within ten years, as Unix time in seconds";
    throw invalidValue("bad_body", "expires", item.expires, accepted);
  }
  return expiresMs <= nowMs - graceMs ? "expired" : { ...value, ...attributes, expiresMs };
}

function parseLeaseTtl(seconds: number): number {
  const ttlMs = Math.round(seconds * 1000);
  if (ttlMs >= minTtlMs && ttlMs <= maxTtlMs) return ttlMs;
  throw invalidValue("bad_body", "lease_ttl", seconds, "seconds, from 1 to ten years");
}

function parseLineMetadata({ metadata, metadata_json: json }: ItemFields): string | undefined {
  if (json === undefined) return metadata === undefined ? undefined : formatMetadata(metadata);
  if (metadata === undefined) return checkMetadata(json, "metadata_json");
  throw new Problem("bad_body", "must have either metadata or metadata_json");
}

function parseLineJson(text: string): Readonly<Record<string, unknown>> {
  const excess = describeExcess(text);
  if (excess !== null) throw new Problem("bad_body", excess);
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new Problem("bad_body", `is not valid JSON (${reason})`);
  }
  if (typeof json === "object" && json !== null && !Array.isArray(json)) {
    return json as Readonly<Record<string, unknown>>;
  }
  throw new Problem("bad_body", `must be a JSON object, not ${quoteValue(json)}`);
}

function checkFields<Schema extends z.ZodMiniType>(schema: Schema, json: object): z.infer<Schema> {
  const parsed = z.safeParse(schema, json);
  if (parsed.success) return parsed.data;
  throw new Problem("bad_body", describeIssue(parsed.error.issues[0]!, json, "the line"));
}
