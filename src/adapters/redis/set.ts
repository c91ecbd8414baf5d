/** The command SET of Redis, with its options. */
import type { QuorumKV } from "../../client/index.ts";
import { checkNames } from "../../client/options.ts";
import { isBytes, isStream, refuseStream, toBytes } from "../../client/value.ts";
import { copyWrite } from "../common/copy-write.ts";
import { type Expiry, expiryAfter, expiryAt } from "../common/expiry.ts";
import { checkGuards } from "../common/guards.ts";
import { locateUserKey } from "../common/user-key.ts";

type ExpiryType = "EX" | "PX" | "EXAT" | "PXAT";

/** `EX` and `EXAT` are in seconds, `PX` and `PXAT` in ms. `EXAT` and `PXAT` are Unix times. */
export interface RedisSetOptions {
  /** When the value expires. `KEEPTTL` keeps the expiration of the old value. */
  readonly expiration?:
    | { readonly type: ExpiryType; readonly value: number }
    | { readonly type: "KEEPTTL" }
    | "KEEPTTL"
    | undefined;
  /** The TTL in seconds. */
  readonly EX?: number | undefined;
  /** The TTL in ms. */
  readonly PX?: number | undefined;
  /** The expiration as a Unix time in seconds. */
  readonly EXAT?: number | undefined;
  /** The expiration as a Unix time in ms. */
  readonly PXAT?: number | undefined;
  /** Keeps the expiration of the old value. */
  readonly KEEPTTL?: boolean | undefined;
  /** Writes only if the key has no value, has one, has `matchValue`, or does not have it. */
  readonly condition?: "NX" | "XX" | "IFEQ" | "IFNE" | null;
  /** The value that `IFEQ` and `IFNE` compare with. */
  readonly matchValue?: string | number | undefined;
  /** Writes only if the key has no value. */
  readonly NX?: boolean;
  /** Writes only if the key has a value. */
  readonly XX?: boolean;
  /** Returns the old value. */
  readonly GET?: boolean | undefined;
}

export type RedisValue = string | number | Uint8Array;

/** In the order in which the package `redis` looks for them. */
const expiryTypes = ["EX", "PX", "EXAT", "PXAT"] as const;

const optionNames: readonly string[] = [
  ...expiryTypes,
  "KEEPTTL",
  "NX",
  "XX",
  "GET",
  "expiration",
  "condition",
  "matchValue",
];

type Condition = (old: string | null) => boolean;

/** Returns "OK", null if the condition does not hold, or the old value with `GET`. */
export async function setValue(
  kv: QuorumKV,
  prefix: string,
  key: string,
  value: RedisValue,
  options: RedisSetOptions,
): Promise<string | null> {
  checkNames("set", options, optionNames);
  checkGuards("set", options, ["condition", "NX", "XX"]);
  const expiry = toExpiry(options);
  const condition = toCondition(options);
  const returnsOld = Boolean(options.GET);
  if (condition === null && !returnsOld && expiry !== "keep") {
    const write = expiry === "past" ? null : copyWrite(value, expiry);
    const { name, metadata } = await locateUserKey(prefix, key);
    await (write ? kv.put(name, write.body, { ...write.options, metadata }) : kv.delete(name));
    return "OK";
  }
  const bytes = copyBytes(value);
  const { name, metadata } = await locateUserKey(prefix, key);
  let old = null as string | null;
  const isAllowed = (): boolean => condition?.(old) ?? true;
  const change = (stored: ArrayBuffer | null): Uint8Array | null | undefined => {
    old = stored && new TextDecoder("utf-8", { fatal: false, ignoreBOM: true }).decode(stored);
    if (!isAllowed()) return undefined;
    return expiry === "past" ? null : bytes;
  };
  const end = typeof expiry === "string" ? {} : { ttl: null, lease: null, ...expiry };
  await kv.update(name, change, { type: "arrayBuffer", contentType: null, metadata, ...end });
  if (returnsOld) return old;
  return isAllowed() ? "OK" : null;
}

function copyBytes(value: RedisValue): Uint8Array {
  if (isBytes(value)) return toBytes(value).slice();
  if (typeof value === "string" || typeof value === "number") {
    return new TextEncoder().encode(String(value));
  }
  const found = isStream(value) ? "a stream" : JSON.stringify(value, refuseStream);
  throw new TypeError(`the value must be text, a number or bytes, not ${found}`);
}

function toExpiry(options: RedisSetOptions): Expiry | "keep" | "past" {
  const { expiration = null } = options;
  if (expiration === "KEEPTTL" || expiration?.type === "KEEPTTL") return "keep";
  const type = expiration?.type ?? expiryTypes.find((each) => options[each] !== undefined);
  if (type === undefined) return options.KEEPTTL ? "keep" : {};
  if (!expiryTypes.includes(type)) {
    throw new TypeError(`expiration must be ${expiryTypes.join(", ")} or KEEPTTL, not ${type}`);
  }
  // It can be text, as from an environment variable.
  const given: unknown = expiration === null ? options[type] : expiration.value;
  if (given === undefined) return {};
  const seconds = Number(given) / (type.startsWith("P") ? 1000 : 1);
  if (!(seconds > 0 && seconds < Infinity)) {
    throw new RangeError(`the ttl must be a number above 0, not ${type} ${given as string}`);
  }
  if (!type.endsWith("AT")) return expiryAfter(seconds);
  return seconds <= Date.now() / 1000 ? "past" : expiryAt(seconds);
}

function toCondition({ condition, matchValue, NX, XX }: RedisSetOptions): Condition | null {
  const type: string | null = condition ?? (NX ? "NX" : XX ? "XX" : null);
  if (type === null && (matchValue ?? null) !== null)
    throw new TypeError("matchValue needs the condition IFEQ or IFNE");
  if (type === null) return null;
  if (type === "NX" || type === "XX") return (old) => (old === null) === (type === "NX");
  if (type !== "IFEQ" && type !== "IFNE") {
    throw new TypeError(`condition must be NX, XX, IFEQ or IFNE, not ${type}`);
  }
  if (matchValue === undefined) throw new TypeError(`the condition ${type} needs a matchValue`);
  const match = String(matchValue);
  return (old) => (old === match) === (type === "IFEQ");
}
