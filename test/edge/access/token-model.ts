import { type Right, rights } from "../../../src/edge/permissions/principal.ts";

/**
 * The rights of tokens, as docs/reference/administration.md describes them. Shares no code with src/edge/access, so that
 * both do not make the same mistake.
 */

/**
 * Prefixes of tokens and requests, each with the smallest key after all keys that begin with it; null
 * if there is none. Written by hand, because the store computes it.
 */
export const prefixEnds: Readonly<Record<string, string | null>> = {
  "": null,
  a: "b",
  "a/": "a0",
  "a/b/": "a/b0",
  "a\u{10ffff}": "b",
  ä: "å",
  "\ud7ff": "\ue000",
  "\uffff": "\u{10000}",
  "😀": "😁",
  "\u{10ffff}": null,
};

/** Keys without a mark, since it would follow a prefix that is a complete key. */
const plainKeys = ["a", "a/", "ä", "\u{10ffff}"];
const markedKeys =
  "A a a. a/ a/ a/b/ a/b/ a/b0 a0 a\uffff a\u{10ffff} b z ä å \ud7ff \ue000 \uffff \u{10000} 😀 😁 \u{10ffff}".split(
    " ",
  );

/** Keys at both sides of the end of each prefix. Their marks show up wherever they are revealed. */
export const keys: readonly string[] = [
  ...plainKeys,
  ...markedKeys.map((key, i) => `${key}${markOf(plainKeys.length + i)}`),
];

/** A text that stands for a key in its name and its values. */
export function markOf(index: number): string {
  return `~${String(index).padStart(2, "0")}~`;
}

export interface Token {
  readonly prefixes: readonly string[];
  readonly can: ReadonlySet<Right>;
  /** True if it is valid for the namespace of the requests. */
  readonly isForNamespace: boolean;
}

/** Keys from `from` to before `to`, or any single key of the namespace. */
export type Keys = readonly [from: string, to: string | null] | "any";

/** A right that a request needs, and for which keys. */
export type Need = readonly [right: Right, keys: Keys];

export const everyKey: Keys = ["", null];
export const oneKey = (key: string): Keys => [key, `${key}\0`];

const byBytes = (a: string, b: string): number => Buffer.compare(Buffer.from(a), Buffer.from(b));

/** The keys that two ranges share. */
export function overlap(a: Exclude<Keys, "any">, b: Exclude<Keys, "any">): Exclude<Keys, "any"> {
  const [from] = [a[0], b[0]].toSorted(byBytes).toReversed();
  const [to = null] = [a[1], b[1]].filter((end) => end !== null).toSorted(byBytes);
  return [from!, to];
}

const isEmpty = ([from, to]: Exclude<Keys, "any">): boolean =>
  to !== null && byBytes(from, to) >= 0;

function isCovered([from, to]: Exclude<Keys, "any">, prefix: string): boolean {
  const end = prefixEnds[prefix]!;
  return from.startsWith(prefix) && (end === null || (to !== null && byBytes(to, end) <= 0));
}

/** True if a request is allowed; null if its range is empty, because then it does not matter. */
export function isAllowed({ prefixes, can, isForNamespace }: Token, needs: readonly Need[]) {
  if (!isForNamespace || needs.some(([right]) => !can.has(right))) return false;
  const ranges = needs.map(([, range]) => range).filter((range) => range !== "any");
  if (ranges.every((range) => prefixes.some((prefix) => isCovered(range, prefix)))) return true;
  const isHarmless = (range: Exclude<Keys, "any">): boolean =>
    isEmpty(range) || prefixes.some((prefix) => isCovered(range, prefix));
  return ranges.every(isHarmless) ? null : false;
}

/**
 * The knowledge of a key that a token gives. One that can only write learns whether the key exists and its
 * revision, since a write returns them.
 */
export function sees(token: Token, key: string): "everything" | "existence" | "nothing" {
  const { prefixes, can, isForNamespace } = token;
  if (!isForNamespace || !prefixes.some((prefix) => key.startsWith(prefix))) return "nothing";
  if (can.has("read") || can.has("watch")) return "everything";
  return can.has("write") ? "existence" : "nothing";
}

export const mayWrite = (token: Token, key: string): boolean =>
  token.can.has("write") && sees(token, key) !== "nothing";

/** Returns the keys that a text names or whose values it has, also if they are in base64. */
export function keysIn(text: string): ReadonlySet<string> {
  const encoded = text.match(/[\w+/-]{8,}/g) ?? [];
  const decoded = encoded.flatMap((run) =>
    [0, 1, 2, 3].map((start) => Buffer.from(run.slice(start), "base64").toString("latin1")),
  );
  const marks = [text, ...decoded].join("\n").matchAll(/~(\d\d)~/g);
  return new Set([...marks].map(([, index]) => keys[Number(index)]!));
}

export const allRights: readonly Right[] = rights;
