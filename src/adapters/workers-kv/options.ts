/** Picks the options of Workers KV. Packages pass on others, which must not get the meaning that they have for the client. */
import type { ListOptions, PutOptions } from "../../client/index.ts";
import type { GetOptions } from "./conflicts.ts";
import { copyOptions } from "../common/copy-write.ts";
import { isEndless, isEndlessAt, toSeconds } from "../common/expiry.ts";
import { warnOfIgnored } from "../common/ignored-options.ts";
import { refuseRestrictions } from "../common/restrictions.ts";

export interface KVListOptions {
  readonly limit?: number;
  readonly prefix?: string | number | null;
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

/** Refuses an unknown option that would restrict the call, and warns about the others. */
export function checkOptions(method: string, options: object, names: readonly string[]): void {
  refuseRestrictions(method, options, names);
  warnOfIgnored(method, options, names);
}

export function toGetOptions(options?: GetOptions | null): GetOptions {
  if (typeof options === "string") return options;
  // `keys.map(get)` passes an index.
  if (typeof options === "number") return {};
  checkOptions("get of asKVNamespace", options ?? {}, readNames);
  const given = Object.entries(options ?? {});
  return Object.fromEntries(given.filter(([name]) => readNames.includes(name)));
}

export function toPutOptions(options: PutOptions): PutOptions {
  // The driver of unstorage converts its `ttl` to `expirationTtl`, and passes both.
  const given = "expirationTtl" in Object(options) ? { ...options, ttl: undefined } : options;
  checkOptions("put of asKVNamespace", given, ["expirationTtl", "expiration", "metadata"]);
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
  checkOptions("list of asKVNamespace", options, ["prefix", "limit", "cursor"]);
  const { prefix, cursor } = options;
  const limit = Math.trunc(options.limit ?? 0);
  return {
    prefix: String(prefix ?? ""),
    // Workers KV ignores those without a meaning.
    limit: limit > 0 ? limit : undefined,
    cursor: cursor === "" ? null : cursor,
  };
}
