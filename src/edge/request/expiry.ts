import type { Expiry } from "../../kv/command.ts";
import { parseDuration } from "../../protocol/duration.ts";
import { maxTtlMs, minTtlMs } from "../../protocol/limits.ts";
import { invalidValue } from "./invalid-value.ts";
import { parameters } from "./parameters.ts";
import { Problem, type ProblemCode } from "../problem.ts";

/** The expiry of a value as given in a request: at most one of the three. */
export interface ExpiryParameters {
  /** A duration, in seconds unless it has a unit. */
  readonly ttl?: string | undefined;
  /** Seconds since 1970. */
  readonly expires?: string | undefined;
  readonly lease?: string | undefined;
}

/**
 * @param acceptPast whether `expires` may be in the past: a retry with an `Idempotency-Key` must
 * get the response of the first attempt.
 * @throws Problem of this code if the expiry is invalid.
 */
export function parseExpiry(
  { ttl, expires, lease }: ExpiryParameters,
  code: ProblemCode,
  acceptPast: boolean,
): Expiry | undefined {
  if ([ttl, expires, lease].filter((each) => each !== undefined).length > 1) {
    throw new Problem(code, "ttl, expires and lease exclude each other: send only one");
  }
  if (ttl !== undefined) return { type: "ttl", ttlMs: parseTtl(ttl, code) };
  if (expires !== undefined)
    return { type: "at", expiresMs: parseTimestamp(expires, code, acceptPast) };
  if (lease !== undefined) return { type: "lease", lease };
  return undefined;
}

/** Parses a time to live or a retention time. Returns ms. */
export function parseTtl(text: string, code: ProblemCode, name = "ttl"): number {
  const ttlMs = parseDuration(text, "s");
  if (ttlMs !== null && ttlMs >= minTtlMs && ttlMs <= maxTtlMs) return ttlMs;
  throw invalidValue(code, name, text, parameters.ttl.accepted);
}

/** Parses the time at which a value expires. Returns ms since 1970. */
export function parseTimestamp(
  text: string,
  code: ProblemCode,
  acceptPast: boolean,
  name = "expires",
): number {
  const [, seconds, fraction = ""] = /^(\d{1,11})(?:\.(\d+))?$/.exec(text) ?? [];
  // A product with 1000 would be inexact, and some times that a response has shown would lose 1 ms.
  const expiresMs = Number(`${seconds}${fraction.slice(0, 3).padEnd(3, "0")}`);
  const isAccepted = expiresMs > Date.now() || (acceptPast && expiresMs >= 0);
  if (isAccepted && expiresMs <= Date.now() + maxTtlMs) return expiresMs;
  throw invalidValue(code, name, text, parameters.expires.accepted);
}

/** Converts ms to the seconds used in the API. */
export const toSeconds = (ms: number): number => ms / 1000;
