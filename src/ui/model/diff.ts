/** A line of a comparison, or a number of equal lines that are left out. */
export type DiffLine =
  | { readonly type: "same" | "removed" | "added"; readonly text: string }
  | { readonly type: "skipped"; readonly count: number };

type TextLine = Extract<DiffLine, { readonly text: string }>;

/**
 * The comparison blocks the page, and its time grows with the number of lines times the number of changed ones.
 * It stops after this many changed lines, or after this time.
 */
const limits = { changes: 3000, ms: 500 } as const;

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

/** A way through both texts: `previous`, then one change, then equal lines up to `x` in the old text and `y` in the new. */
interface Path {
  readonly x: number;
  readonly y: number;
  readonly previous: Path | undefined;
}

/**
 * Finds the fewest changes, by the algorithm of Myers ("An O(ND) Difference Algorithm and Its Variations", 1986). If that
 * exceeds the limits, all lines count as replaced.
 */
function diffMiddle(old: string[], current: string[]): TextLine[] {
  const advance = (x: number, y: number, previous?: Path): Path => {
    let equal = 0;
    while (x + equal < old.length && old[x + equal] === current[y + equal]) equal++;
    return { x: x + equal, y: y + equal, previous };
  };
  const endMs = Date.now() + limits.ms;
  /** The longest paths with the present number of changes, by their number of added lines. */
  let paths = [advance(0, 0)];
  while (paths.length <= limits.changes && Date.now() < endMs) {
    const complete = paths.find(({ x, y }) => x === old.length && y === current.length);
    if (complete !== undefined) return linesOf(complete, old, current);
    paths = [...paths, undefined].map((removing, added, all) => {
      const adding = all[added - 1];
      return adding !== undefined && adding.x > (removing?.x ?? -1)
        ? advance(adding.x, adding.y + 1, adding)
        : advance(removing!.x + 1, removing!.y, removing);
    });
  }
  return [...toLines("removed", old), ...toLines("added", current)];
}

function linesOf(end: Path, old: string[], current: string[]): TextLine[] {
  const parts: TextLine[][] = [];
  let path = end;
  for (let { previous } = path; previous !== undefined; path = previous, { previous } = path) {
    const isAdded = path.y - previous.y > path.x - previous.x;
    parts.push(
      toLines("same", old.slice(previous.x + (isAdded ? 0 : 1), path.x)),
      isAdded ? toLines("added", [current[previous.y]!]) : toLines("removed", [old[previous.x]!]),
    );
  }
  return [toLines("same", old.slice(0, path.x)), ...parts.toReversed()].flat();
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
