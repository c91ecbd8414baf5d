/** Keys from `from` to before `to`, in the order of their UTF-8; without an end if `to` is null. */
export interface KeyRange {
  /** The start of the range, inclusive. */
  readonly from: string;
  /** The end of the range, exclusive; null if it has no end. */
  readonly to: string | null;
}

export const allKeys: KeyRange = { from: "", to: null };

export const prefixRange = (prefix: string): KeyRange => ({
  from: prefix,
  to: prefixRangeEnd(prefix),
});

export function intersection(a: KeyRange, b: KeyRange): KeyRange {
  const from = isBefore(a.from, b.from) ? b.from : a.from;
  if (a.to === null || b.to === null) return { from, to: a.to ?? b.to };
  return { from, to: isBefore(a.to, b.to) ? a.to : b.to };
}

export const isInRange = (key: string, { from, to }: KeyRange): boolean =>
  !isBefore(key, from) && (to === null || isBefore(key, to));

/** True if all keys of `inner` are in `outer`. */
export const containsRange = (outer: KeyRange, inner: KeyRange): boolean =>
  !isBefore(inner.from, outer.from) &&
  (outer.to === null || (inner.to !== null && !isBefore(outer.to, inner.to)));

/** Returns the sorted parts of a range that have no key with one of the prefixes. */
export const withoutPrefixes = (
  range: KeyRange,
  prefixes: readonly string[],
): readonly KeyRange[] =>
  prefixes
    .map(prefixRange)
    .reduce(
      (parts, { from, to }) =>
        parts
          .flatMap((part) => [
            intersection(part, { from: "", to: from }),
            ...(to === null ? [] : [intersection(part, { from: to, to: null })]),
          ])
          .filter((part) => part.to === null || isBefore(part.from, part.to)),
      [range],
    );

/** The most ranges that `joinRanges` returns. The last one covers all further ranges. */
const maxJoinedRanges = 64;

/** Returns sorted ranges without overlaps that cover the given ones. */
export function joinRanges(ranges: readonly KeyRange[]): readonly KeyRange[] {
  const joined: KeyRange[] = [];
  for (const { from, to } of ranges.toSorted((a, b) => compareKeys(a.from, b.from))) {
    const last = joined.at(-1);
    if (last?.to === null) break;
    const isApart = last === undefined || compareKeys(last.to, from) < 0;
    if (isApart && joined.length < maxJoinedRanges) joined.push({ from, to });
    else if (to === null || compareKeys(last!.to, to) < 0)
      joined[joined.length - 1] = { from: last!.from, to };
  }
  return joined;
}

/** The smallest key greater than `key`. */
export const nextKey = (key: string): string => `${key}\0`;

/** The smallest key greater than all keys with the prefix; null if there is none. */
export function prefixRangeEnd(prefix: string): string | null {
  const points = Array.from(prefix, (char) => char.codePointAt(0)!);
  while (points.at(-1) === maxCodePoint) points.pop();
  const last = points.pop();
  if (last === undefined) return null;
  // Surrogates (0xd800 to 0xdfff) are not characters.
  return String.fromCodePoint(...points, last === 0xd7ff ? 0xe000 : last + 1);
}

const maxCodePoint = 0x10ffff;

/**
 * Compares keys as SQLite does, by the bytes of their UTF-8, which is the order of code points.
 * JavaScript compares UTF-16 units, which differs beyond U+FFFF.
 */
export function compareKeys(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) {
    const difference = utf8Rank(a.charCodeAt(i)) - utf8Rank(b.charCodeAt(i));
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}

const isBefore = (a: string, b: string): boolean => compareKeys(a, b) < 0;

/** Moves surrogates, which encode characters beyond U+FFFF, after the units from 0xe000. */
const utf8Rank = (unit: number): number =>
  unit >= 0xd800 && unit < 0xe000 ? unit + 0x10000 : unit;
