/**
 * The spelling of a key that a pipe would change: `./` and the key with percent-encoding, as in `./my%20file`.
 * The store refuses keys that begin with `./`, so this spelling never names another key.
 */
import { InvalidArgumentError } from "commander";
import { escapeControls } from "../io.ts";

/** What `xargs` and `read` split at or remove, and a dash that would begin an option. */
const unsafe = /^-|^\.\/|[\s"'\\]/;

export function spellKey(key: string): string {
  if (!unsafe.test(key) && escapeControls(key) === key) return key;
  return `./${encodeURI(key).replaceAll("'", "%27")}`;
}

export function parseKey(text: string): string {
  if (!text.startsWith("./")) return text;
  try {
    const key = decodeURI(text.slice(2));
    if (spellKey(key) === text) return key;
  } catch {
    // The error below explains it.
  }
  throw new InvalidArgumentError("A key can begin with ./ only as ls has printed it.");
}
