/** Converts the options of Workers KV, and refuses others. */
import type { ListOptions, PutOptions } from "../../client/index.ts";
import { checkNames } from "../../client/options.ts";
import type { GetOptions } from "./conflicts.ts";
import { copyOptions } from "../common/copy-write.ts";
import { isEndless, isEndlessAt, toSeconds } from "../common/expiry.ts";

export interface KVListOptions {
  /** The most keys in a page. */
  readonly limit?: number;
  /** Lists only the keys with this prefix. */
  readonly prefix?: string | number | null;
  /** The `cursor` of the previous page. */
  readonly cursor?: string | null;
}

/** The options of Workers KV, and those that reads also accept from `QuorumKV`. */
const readNames = [
  "type",
  "cacheTtl",
  "consistency",
  "maxStaleness",
  "revision",
  "at",
  "signal",
  "timeout",
];

/** Workers KV takes times as integers of 32 bits, so it refuses a Unix time in ms. */
const maxInteger = 2 ** 31 - 1;

export function toGetOptions(options?: GetOptions | null): GetOptions {
  if (typeof options === "string") return options;
  // `keys.map(get)` passes an index.
  if (typeof options === "number") return {};
  return { ...checkNames("get of asKVNamespace", options, readNames) };
}

export function toPutOptions(options: PutOptions): PutOptions {
  const names = ["expirationTtl", "expiration", "metadata"];
  // The driver of unstorage converts its `ttl` to `expirationTtl`, and passes both.
  if ("expirationTtl" in Object(options)) names.push("ttl");
  // A listed key, or the result of `getWithMetadata`, can serve as the options of a copy.
  if ("name" in Object(options)) names.push("name");
  if ("cacheStatus" in Object(options)) names.push("value", "cacheStatus");
  checkNames("put of asKVNamespace", options, names);
  const metadata = copyOptions({ metadata: options.metadata });
  const ttl = toTime(options.expirationTtl);
  const expires = toTime(options.expiration);
  // With both, Workers KV ignores `expiration`.
  if (ttl !== undefined) return isEndless(ttl) ? metadata : { ...metadata, ttl };
  return expires === undefined || isEndlessAt(expires) ? metadata : { ...metadata, expires };
}

function toTime(given: unknown): number | undefined {
  if (given === undefined || given === null) return undefined;
  const time = typeof given === "string" ? toSeconds(given) : Number(given);
  // The client refuses NaN and Infinity.
  if (!Number.isFinite(time) || Math.abs(time) < maxInteger + 1) return time;
  throw new TypeError(
    `Value out of range. Must be between ${-maxInteger - 1} and ${maxInteger} (inclusive).`,
  );
}

export function toListOptions(options: KVListOptions): ListOptions & { readonly prefix: string } {
  const { prefix, cursor } = options;
  // Packages such as unstorage list all keys with a prefix that is undefined or empty, as Workers KV permits.
  const checked = "prefix" in Object(options) ? { ...options, prefix: null } : options;
  checkNames("list of asKVNamespace", checked, ["prefix", "limit", "cursor"]);
  const limit = Math.trunc(options.limit ?? 0);
  return {
    prefix: String(prefix ?? ""),
    // Workers KV ignores those without a meaning.
    limit: limit > 0 ? limit : undefined,
    cursor: cursor === "" ? null : cursor,
  };
}
