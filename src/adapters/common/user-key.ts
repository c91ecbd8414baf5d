/** Keys that the users of an application can choose, such as a header. */
import type { QuorumKV } from "../../client/index.ts";
import { sha256 } from "../../client/sha256.ts";

/** In UTF-16, whose units have up to 3 bytes in a key. This leaves room for a prefix. */
const maxTextLength = 512;

const maxMetadataBytes = 1024;

const hashPrefix = "sha256:";

/**
 * Returns the key for a text. A hash replaces those that cannot be keys: with an error, somebody could pass a
 * limit that ignores errors.
 */
export async function userKey(prefix: string, given: string | number): Promise<string> {
  const text = typeof given === "number" ? String(given) : given;
  // The value `undefined`, as from an unset environment variable, would otherwise be the same key for everybody.
  if (typeof text !== "string") throw new TypeError(`the key must be text, not ${String(text)}`);
  const key = prefix + text;
  if (text.length <= maxTextLength && text.isWellFormed() && !isRefused(key)) return key;
  return prefix + hashPrefix + (await sha256(text));
}

/** The store refuses empty keys, and those with `.` or `..` between slashes, which URL parsers resolve. */
const isRefused = (key: string): boolean => /^$|(?:^|\/)\.\.?(?:\/|$)/.test(key);

/** The metadata of a hashed key. */
interface Original {
  readonly key: string;
}

/** Returns the key for a text, and the metadata by which `listUserKeys` finds the text if it is hashed. */
export async function locateUserKey(
  prefix: string,
  text: string,
): Promise<{ readonly name: string; readonly metadata: Original | null }> {
  const name = await userKey(prefix, text);
  if (name === prefix + text) return { name, metadata: null };
  const metadata = { key: text.toWellFormed() };
  // The store escapes each unit beyond ASCII.
  const bytes = JSON.stringify(metadata).replaceAll(/[^ -~]/g, String.raw`\u0000`).length;
  return { name, metadata: bytes <= maxMetadataBytes ? metadata : null };
}

/** Yields the texts that begin with `start`. A text that is too long for metadata appears as its hash. */
export async function* listUserKeys(
  kv: QuorumKV,
  prefix: string,
  start: string,
): AsyncGenerator<string, void, undefined> {
  const originalOf = (name: string, metadata?: Original): string | undefined =>
    name.startsWith(prefix + hashPrefix) ? metadata?.key : undefined;
  for await (const { name, metadata } of kv.keys<Original>({ prefix: prefix + start || null })) {
    if (originalOf(name, metadata) === undefined) yield name.slice(prefix.length);
  }
  for await (const { name, metadata } of kv.keys<Original>({ prefix: prefix + hashPrefix })) {
    const text = originalOf(name, metadata);
    if (text?.startsWith(start)) yield text;
  }
}
