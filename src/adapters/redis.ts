/** The methods of Redis clients that stores of sessions and users need: for connect-redis and Auth.js. */
import type { QuorumKV } from "../client/index.ts";
import { afterKey, checkNames } from "../client/options.ts";
import { deleteAll } from "./common/batches.ts";
import { expireValue, type RedisExpireMode } from "./redis/expire.ts";
import { parsePattern } from "./redis/pattern.ts";
import { type RedisSetOptions, type RedisValue, setValue } from "./redis/set.ts";
import { checkGuards } from "./common/guards.ts";
import { type PrefixArguments, prefixIn, type PrefixOptions } from "./common/key-prefix.ts";
import { takeValue } from "./common/take.ts";
import { fromUpstashText, toRedisOptions, toUpstashText } from "./redis/upstash.ts";
import { listUserKeys, userKey } from "./common/user-key.ts";

export type { RedisExpireMode } from "./redis/expire.ts";
export type { RedisSetOptions } from "./redis/set.ts";

export interface RedisScanOptions {
  /** A glob pattern, like `sess:*`. */
  readonly MATCH?: string;
  /** The keys that are examined for a page. Default 100. */
  readonly COUNT?: number | undefined;
  /** All values have the type `string`. */
  readonly TYPE?: string | undefined;
}

/** The options with which `set` always writes, and returns "OK". */
type PlainSetOptions = Pick<
  RedisSetOptions,
  "expiration" | "EX" | "PX" | "EXAT" | "PXAT" | "KEEPTTL"
> & { readonly [Name in "condition" | "NX" | "XX" | "GET"]?: never };

/** The methods of the package `redis`. */
export interface RedisClient {
  /** Returns the value, or null if the key has none. */
  get(key: string): Promise<string | null>;
  /** Returns the values in the order of the keys, with null for a missing one. */
  mGet(keys: readonly string[]): Promise<(string | null)[]>;
  /** Stores a value, and replaces any earlier one. */
  set(key: string, value: RedisValue, options?: PlainSetOptions): Promise<"OK">;
  /** Returns "OK", null if the condition does not hold, or the old value with `GET`. */
  set(key: string, value: RedisValue, options?: RedisSetOptions): Promise<string | null>;
  /** Returns 1, or 0 if the key has no value or the mode forbids the change. */
  expire(key: string, seconds: number, mode?: RedisExpireMode): Promise<number>;
  /** Returns the number of deleted keys. */
  del(keys: string | readonly string[]): Promise<number>;
  /** Deletes a value, and returns it to one caller only. */
  getDel(key: string): Promise<string | null>;
  /** Yields the matching keys, one page at a time. */
  scanIterator(options?: RedisScanOptions): AsyncGenerator<string[], void, undefined>;
}

/** @param given the prefix of all keys, which lets several applications share a namespace. */
export function asRedis(kv: QuorumKV, ...given: PrefixArguments): RedisClient {
  const prefix = prefixIn("asRedis", given, "");
  const toKeys = (keys: readonly string[]): Promise<string[]> =>
    Promise.all(keys.map((key) => userKey(prefix, key)));
  const set = (key: string, value: RedisValue, options?: RedisSetOptions) =>
    setValue(kv, prefix, key, value, options ?? {});
  return {
    get: async (key) => kv.uncached().get(await userKey(prefix, key)),
    mGet: async (keys) => {
      const names = await toKeys(keys);
      const values = await kv.uncached().get(names);
      return names.map((name) => values.get(name) ?? null);
    },
    set: set as RedisClient["set"],
    expire: async (key, seconds, mode) =>
      Number(await expireValue(kv, await userKey(prefix, key), seconds, mode)),
    del: async (keys, extra?: unknown, container?: unknown) => {
      checkNames("del of a key or an array of keys", afterKey(keys, extra, container), []);
      return (await deleteAll(kv, await toKeys([keys].flat()))).filter(Boolean).length;
    },
    getDel: async (key) => takeValue(kv, await userKey(prefix, key)),
    scanIterator: async function* (scan) {
      const options = scan ?? {};
      checkNames("scanIterator", options, ["MATCH", "COUNT", "TYPE"]);
      checkGuards("scanIterator", options, ["MATCH"]);
      const { MATCH = "*", COUNT, TYPE = "" } = options;
      if (!["", "string"].includes(TYPE.toLowerCase())) return;
      const pattern = parsePattern(MATCH);
      const page: string[] = [];
      let examined = 0;
      for await (const key of listUserKeys(kv.uncached(), prefix, pattern.prefix)) {
        if (pattern.matches(key)) page.push(key);
        // As in Redis, `COUNT` limits the examined keys, so a rare match does not wait for others.
        if (++examined % (Number(COUNT) || 100) === 0 && page.length > 0) yield page.splice(0);
      }
      if (page.length > 0) yield page;
    },
  };
}

/** The methods of the package `@upstash/redis`, which stores other values than text as JSON, and parses what it reads. */
export interface UpstashClient {
  /** Returns the value, or null if the key has none. */
  get(key: string): Promise<unknown>;
  /** Stores a value, and replaces any earlier one. */
  set(key: string, value: unknown, options?: PlainUpstashOptions): Promise<"OK">;
  /** Returns "OK", null if `nx` or `xx` does not hold, or the old value with `get`. */
  set(key: string, value: unknown, options?: Readonly<Record<string, unknown>>): Promise<unknown>;
  /** Ignores keys that are `null`. */
  del(...keys: readonly (string | null)[]): Promise<number>;
  /** Deletes a value, and returns it to one caller only. */
  getdel(key: string): Promise<unknown>;
}

type PlainUpstashOptions = Readonly<Record<string, unknown>> & {
  readonly [Name in "nx" | "xx" | "get"]?: never;
};

export interface UpstashOptions extends PrefixOptions {
  /** `false` returns all values as text. */
  readonly automaticDeserialization?: boolean | undefined;
}

/**
 * @param given the prefix of all keys, and the settings.
 * @typeParam Client the type that a caller requires, since no other object can have that of the class `Redis`.
 */
export function asUpstash<Client = UpstashClient>(
  kv: QuorumKV,
  ...given: PrefixArguments<UpstashOptions>
): Client {
  const prefix = prefixIn("asUpstash", given, "", ["automaticDeserialization"]);
  const { automaticDeserialization = true } = given[1] ?? {};
  const redis = asRedis(kv, prefix, { all: true });
  const parse = (text: string | null): unknown =>
    automaticDeserialization && text !== null ? fromUpstashText(text) : text;
  const set = async (key: string, value: unknown, options?: object): Promise<unknown> =>
    parse(await redis.set(key, toUpstashText(value), toRedisOptions(options ?? {})));
  const client: UpstashClient = {
    get: async (key) => parse(await redis.get(key)),
    set: set as UpstashClient["set"],
    del: (...keys) => redis.del(keys.filter((key) => key !== null)),
    getdel: async (key) => parse(await redis.getDel(key)),
  };
  return client as Client;
}
