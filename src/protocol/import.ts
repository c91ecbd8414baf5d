/** The progress and the result of an import, as the store reports them to its clients. */
import type { Integer } from "./json/value.ts";
import { type RevisionRange, RevisionSet } from "./revision-set.ts";

/** The most names of kept keys in a response. */
export const maxKeptNames = 10_000;

/** The most ranges in the parameter `written`. They fit into half of the 16 KB that a URL may have. */
const maxRanges = 1500;

/** The result of an import. */
export interface ImportResult extends Differences {
  /** The number of imported keys, including those that already equal the file. */
  readonly imported: number;
  /** The numbers of keys that were left out because they have a lease, or have expired. */
  readonly skipped: { readonly leased: number; readonly expired: number };
  readonly revision: number;
}

export interface Differences {
  /** Columns and fields that were ignored, with the number of keys that have them. */
  readonly ignored?: Readonly<Record<string, number>>;
  /** Keys that occur again in the file: the last one replaces the others. */
  readonly repeated?: number;
  /** Keys that begin or end with a space. */
  readonly spaced?: number;
  /** Keys whose expiry is more than ten years ahead: they never expire. */
  readonly distant_expiry?: number;
  /** Keys whose expiry is 0: they never expire. */
  readonly zero_expiry?: number;
  /** Values that have a JSON content type, but are not JSON. */
  readonly invalid_json?: number;
  /** Values that look like base64, in a file that does not say so. They are imported as text. */
  readonly unmarked_base64?: number;
  /** The key of the last row of a table, if it is a label like "Total". The row is imported. */
  readonly total_row?: string;
  /** Present if the file says that its store has more keys. */
  readonly partial?: PartialDump;
}

/** A dump that says that its store has more keys. */
export interface PartialDump {
  /** The keys in the file. */
  readonly keys: number;
  /** The keys in the store, if the dump counts them. */
  readonly total?: number;
}

/** How far one request of an import has come. Results and errors have only the fields that apply. */
export interface ImportProgress {
  /** An import with `overwrite=false`: the number of keys that have another value, and were left as they are. */
  readonly kept?: Integer;
  /** An import with `overwrite=false`: the first 10,000 kept keys. */
  readonly kept_names?: readonly string[];
  /** An import with `attempt`: the revisions that it has written, in the form of the parameter `written`. */
  readonly written?: string;
  /** An import with `attempt`: the number of keys that earlier attempts have written. */
  readonly earlier?: Integer;
  /** An import with `attempt`: the parameter `skip` that continues after an error. */
  readonly skip?: Integer;
}

/** Returns the newest revisions as the differences between the ends of their ranges: 5 to 7, and 9, become `5.2.2.0`. */
export const formatRevisions = ({ ranges }: RevisionSet): string =>
  ranges
    .slice(-maxRanges)
    .flat()
    .map((end, i, ends) => end - (ends[i - 1] ?? 0))
    .join(".");

export function parseRevisions(text: string): RevisionSet {
  const ranges: RevisionRange[] = [];
  for (const [, gap, length] of text.matchAll(/(\d+)\.(\d+)/g)) {
    const first = (ranges.at(-1)?.[1] ?? 0) + Number(gap);
    ranges.push([first, first + Number(length)]);
  }
  return new RevisionSet(ranges);
}
