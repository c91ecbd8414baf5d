import type { Expiry } from "../../kv/command.ts";
import { parseDuration } from "../../protocol/duration.ts";
import { maxPastExpiryMs, maxSenderLagMs, maxTtlMs, minTtlMs } from "../../protocol/limits.ts";
import { invalidValue } from "./invalid-value.ts";
import { parameters } from "./parameters.ts";
import { Problem, type ProblemCode } from "../../base/problem.ts";

/** The expiry of a value as given in a request: at most one of the three. */
export interface ExpiryParameters {
  /** A duration, in seconds unless it has a unit. */
  readonly ttl?: string | undefined;
  /** Seconds since 1970. */
  readonly expires?: string | undefined;
  readonly lease?: string | undefined;
}

/** @throws Problem of this code if the expiry is invalid. */
export function parseExpiry(
  { ttl, expires, lease }: ExpiryParameters,
  code: ProblemCode,
): Expiry | undefined {
  if ([ttl, expires, lease].filter((each) => each !== undefined).length > 1) {
    throw new Problem(code, "ttl, expires and lease exclude each other: send only one");
  }
  if (ttl !== undefined) return { type: "ttl", ttlMs: parseTtl(ttl, code) };
  if (expires !== undefined) return { type: "at", expiresMs: parseTimestamp(expires, code) };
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
export function parseTimestamp(text: string, code: ProblemCode, name = "expires"): number {
  const [, seconds, fraction = ""] = /^(\d{1,11})(?:\.(\d+))?$/.exec(text) ?? [];
  // A product with 1000 would be inexact, and some times that a response has shown would lose 1 ms.
  const expiresMs = Number(`${seconds}${fraction.slice(0, 3).padEnd(3, "0")}`);
  const leftMs = expiresMs - Date.now();
  // An update writes back the expiry of the longest TTL, which the leader has computed with its own clock.
  if (leftMs >= -maxPastExpiryMs && leftMs <= maxTtlMs + maxSenderLagMs) return expiresMs;
  throw invalidValue(code, name, text, parameters.expires.accepted);
}

/** Converts ms to the seconds used in the API. */
export const toSeconds = (ms: number): number => ms / 1000;
