// The main entry point would add the diffs of words, lines and JSON to the bundle.
import { diffArrays } from "diff/lib/diff/array.js";
import { decodeText, indentJson } from "./content.ts";
import { formatBytes, formatTime } from "./format.ts";
import type { NewValue } from "./value.ts";

/** A line of a comparison, or a number of equal lines that are left out. */
export type DiffLine =
  | { readonly type: "same" | "removed" | "added"; readonly text: string }
  | { readonly type: "skipped"; readonly count: number };

type TextLine = Extract<DiffLine, { readonly text: string }>;

/**
 * The comparison blocks the page, and its time grows with the number of lines times the number of changed ones.
 * It stops after this many changed lines, or after `timeout` ms.
 */
const limits = { maxEditLength: 3000, timeout: 500 } as const;

/** The equal lines that are shown before and after a difference. */
const contextLines = 3;

/** A value of which only the beginning may be loaded. */
export interface Compared extends Pick<NewValue, "bytes" | "contentType" | "metadata" | "ttl"> {
  /** The size of the whole value; by default that of `bytes`. */
  readonly size?: number;
  readonly expires?: number | null;
  readonly lease?: string | null;
}

/** Returns a value and its attributes as text. */
export function describeValue(value: Compared, length = value.bytes.length): string {
  const { bytes, size = bytes.length, contentType, metadata, expires, ttl, lease } = value;
  const text = decodeText(bytes.subarray(0, length), length >= size);
  return [
    contentType && `Type: ${contentType}`,
    metadata && `Metadata: ${metadata}`,
    ttl && `Expires: after ${ttl}`,
    lease ? `Lease: ${lease}` : expires && `Expires: ${formatTime(expires * 1000)}`,
    text === null ? `${formatBytes(size)} of binary data` : (indentJson(text) ?? text),
  ]
    .filter(Boolean)
    .join("\n");
}

/** Compares two values. `note` has the verdict, because the lines cannot show a difference in binary data or in spaces. */
export function compareValues(
  before: Compared,
  after: Compared,
): { readonly lines: DiffLine[]; readonly note: string } {
  const [old, current] = [before.size ?? before.bytes.length, after.size ?? after.bytes.length];
  const loaded = [before, after].map(({ bytes, size = 0 }) =>
    bytes.length < size ? bytes.length : Infinity,
  );
  const length = Math.min(...loaded);
  const lines = diffLines(describeValue(before, length), describeValue(after, length));
  const differ =
    old !== current || before.bytes.some((byte, i) => i < length && byte !== after.bytes[i]);
  const verdict = differ
    ? "The values differ."
    : length === Infinity
      ? "The values are equal."
      : "";
  const limit =
    length === Infinity ? "" : `Only the first ${formatBytes(length)} are compared here.`;
  return { lines, note: `${verdict} ${limit}`.trim() };
}

/** Compares two texts line by line. Returns an empty list if they are equal. */
export function diffLines(before: string, after: string): DiffLine[] {
  if (before === after) return [];
  const old = splitLines(before);
  const current = splitLines(after);
  // The equal lines at both ends stay equal even if the comparison of the rest stops at its limits.
  const shortest = Math.min(old.length, current.length);
  let start = 0;
  while (start < shortest && old[start] === current[start]) start++;
  let end = 0;
  while (end < shortest - start && old.at(-1 - end) === current.at(-1 - end)) end++;
  const lines = [
    ...toLines("same", old.slice(0, start)),
    ...diffMiddle(old.slice(start, old.length - end), current.slice(start, current.length - end)),
    ...toLines("same", old.slice(old.length - end)),
  ];
  return skipEqual(lines);
}

const splitLines = (text: string): string[] => (text === "" ? [] : text.split("\n"));

/** Finds the fewest changes. If that exceeds the limits, all lines count as replaced. */
function diffMiddle(old: string[], current: string[]): TextLine[] {
  const changes = diffArrays(old, current, limits);
  if (changes === undefined) return [...toLines("removed", old), ...toLines("added", current)];
  return changes.flatMap(({ added, removed, value }) =>
    toLines(added ? "added" : removed ? "removed" : "same", value),
  );
}

const toLines = (type: TextLine["type"], texts: readonly string[]): TextLine[] =>
  texts.map((text) => ({ type, text }));

function skipEqual(lines: readonly TextLine[]): DiffLine[] {
  const changes = lines.flatMap(({ type }, index) => (type === "same" ? [] : [index]));
  const result: DiffLine[] = [];
  let skipped = 0;
  let next = 0;
  for (const [index, line] of lines.entries()) {
    while (next < changes.length && changes[next]! + contextLines < index) next++;
    const isNear = next < changes.length && changes[next]! - contextLines <= index;
    if (!isNear) {
      skipped++;
      continue;
    }
    if (skipped > 0) result.push({ type: "skipped", count: skipped });
    skipped = 0;
    result.push(line);
  }
  if (skipped > 0) result.push({ type: "skipped", count: skipped });
  return result;
}
