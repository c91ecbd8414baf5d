/**
 * Keys of any length, for adapters that list their keys. The name of a key that is too long for the store is its
 * first part and a hash, so a list by prefix finds it. The first line of its value is the whole key, as JSON.
 */
import type { QuorumKV, ValueBody } from "../../client/index.ts";
import { escapeKey, mark, unescapeKey } from "./escaped-keys.ts";
import { sha256 } from "../../client/sha256.ts";
import { readStream } from "../../client/stream.ts";
import { dataToJson, encode, isStream, streamOf, toBytes } from "../../client/value.ts";

const maxNameBytes = 2048;

/** Leaves room for the hash. */
const maxHeadBytes = 1960;

const newline = 10;

/** Returns the name under which a key is stored. */
export async function toName(key: string): Promise<string> {
  const name = escapeKey(key);
  const encoder = new TextEncoder();
  if (encoder.encode(name).length <= maxNameBytes) return name;
  const { read } = encoder.encodeInto(name, new Uint8Array(maxHeadBytes));
  return `${name.slice(0, read)}${mark}#${await sha256(name)};`;
}

export const isShortened = (name: string): boolean => /\uFDD0#[\da-f]{64};$/.test(name);

/** Returns the key of a stored text. */
export const keyOf = (name: string, stored: string): string =>
  isShortened(name) ? (JSON.parse(stored.split("\n", 1)[0]!) as string) : unescapeKey(name);

/** Returns the key of a name; null if the key is long and no longer has a value. */
export async function readKey(kv: QuorumKV, name: string): Promise<string | null> {
  const stored = isShortened(name) ? await kv.get(name) : "";
  return stored === null ? null : keyOf(name, stored);
}

/** Returns the text to store under the name of a key. */
export const packText = (name: string, key: string, value: string): string =>
  isShortened(name) ? `${JSON.stringify(key)}\n${value}` : value;

/** Does the same for a body from `copyWrite`. */
export async function packValue(name: string, key: string, value: ValueBody): Promise<ValueBody> {
  if (!isShortened(name)) return value;
  const body = isStream(value) ? await readStream(value) : (dataToJson(value) ?? (value as string));
  const bytes = typeof body === "string" ? encode(body) : toBytes(body);
  return new Response(streamOf([encode(packText(name, key, "")), bytes])).arrayBuffer();
}

export const unpackText = (name: string, stored: string): string =>
  isShortened(name) ? stored.slice(stored.indexOf("\n") + 1) : stored;

export const unpackBytes = (
  name: string,
  stored: Uint8Array<ArrayBuffer>,
): Uint8Array<ArrayBuffer> =>
  isShortened(name) ? stored.slice(stored.indexOf(newline) + 1) : stored;
