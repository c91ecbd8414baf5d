import { diffArrays } from "diff";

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
