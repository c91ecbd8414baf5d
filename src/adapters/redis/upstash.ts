/** Converts between the values and options of `@upstash/redis` and those of `redis`. */
import { checkNames, checkObject } from "../../client/options.ts";
import { checkedJson } from "../../client/value.ts";
import { checkGuards } from "../common/guards.ts";
import type { RedisSetOptions } from "./set.ts";

const optionNames = ["ex", "px", "exat", "pxat", "keepTtl", "nx", "xx", "get"];

/** Options that are `null` or `false` count as missing. */
export function toRedisOptions(options: object): RedisSetOptions {
  checkObject("set", options, optionNames);
  checkGuards("set", options, ["nx", "xx", "NX", "XX"]);
  const given = Object.entries(options).filter(([, value]) => (value ?? false) !== false);
  const spelled = given.map(([name, value]): [string, unknown] => [
    optionNames.find((known) => known.toLowerCase() === name.toLowerCase()) ?? name,
    value,
  ]);
  checkNames("set", Object.fromEntries(spelled), optionNames);
  return Object.fromEntries(spelled.map(([name, value]) => [name.toUpperCase(), value]));
}

export const toUpstashText = (value: unknown): string =>
  typeof value === "string" ? value : checkedJson(value)!;

/** Returns JSON as data, and any other text as it is. */
export function fromUpstashText(text: string): unknown {
  const json = text.replace(/^\uFEFF/, "");
  try {
    const data: unknown = JSON.parse(json);
    // A number that would lose digits, such as a long id, stays text.
    return typeof data === "number" && String(data) !== json ? text : data;
  } catch {
    return text;
  }
}
