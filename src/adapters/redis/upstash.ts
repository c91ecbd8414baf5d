/** Converts between the values and options of `@upstash/redis` and those of `redis`. */
import { checkObject } from "../../client/options.ts";
import { toLossyJson } from "../common/ignored-options.ts";
import { type RedisSetOptions, refuseUnknown } from "./set.ts";

const optionNames = ["ex", "px", "exat", "pxat", "keepTtl", "nx", "xx", "get"];

/** Options that are `null` or `false` count as missing. */
export function toRedisOptions(options: object): RedisSetOptions {
  checkObject("set", options, optionNames);
  const given = Object.entries(options).filter(([, value]) => (value ?? false) !== false);
  const spelled = given.map(([name, value]): [string, unknown] => [
    optionNames.find((known) => known.toLowerCase() === name.toLowerCase()) ?? name,
    value,
  ]);
  refuseUnknown("set", Object.fromEntries(spelled), optionNames);
  return Object.fromEntries(spelled.map(([name, value]) => [name.toUpperCase(), value]));
}

export const toUpstashText = (value: unknown): string =>
  typeof value === "string" ? value : toLossyJson("a value of asUpstash", value);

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
