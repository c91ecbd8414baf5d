/** Checks the options of collections, queues and transactions, and applies `timeout` and `signal` to a call. */
import {
  type CallOptions,
  type QuorumKV,
  QuorumKVError,
  type LevelOptions,
} from "../client/index.ts";
import { checkNames } from "../client/options.ts";
import { toMs } from "../client/time.ts";
import { tagOf } from "./kinds.ts";
import { inSteps, type Track } from "./steps.ts";
import { warnOnce } from "./warnings.ts";

export { checkNames };

/** Seconds, or a text with a unit, like `500ms`. */
export type Duration = number | string;

/** Returns the options for the next request of a call. */
export type Limits = (() => CallOptions) & {
  /** The deadline of the whole call, if it has one. */
  readonly endMs?: number;
  /** Set if the call can write more than once. Each commit with these limits counts for its outcome. */
  readonly track?: Track;
};

export type TrackedLimits = Limits & { readonly track: Track };

const levelNames = ["consistency", "maxStaleness", "revision", "at"] as const;

export const badParameter = (message: string): QuorumKVError =>
  new QuorumKVError(message, { code: "bad_parameter" });

/** A number or a function has no fields, and so would count as no options. Accepts the result of `condition && options`. */
export function checkObject(what: string, given: unknown, fields: string): void {
  if (!given || /^(Object|Module)$/.test(tagOf(given))) return;
  throw badParameter(
    `${what} must be an object like { ${fields} }, not of the type ${tagOf(given)}`,
  );
}

/** Drops the index that `map` and `forEach` pass to a method with one argument. */
export const withoutIndex = (options: CallOptions): CallOptions =>
  typeof options === "number" ? {} : options;

/**
 * Copies the query of a collection, without the parts of its range that have no value.
 *
 * @throws QuorumKVError for an index that is undefined, and would select other records.
 */
export function copyQuery<Query extends object>(method: string, query: Query): Query {
  checkObject(`the query of ${method}`, query, "index, where");
  const copy = { ...query } as Record<string, unknown>;
  if ("index" in copy && copy["index"] === undefined)
    throw badParameter(
      `the option index of ${method} cannot be undefined: pass a value, or null for none`,
    );
  for (const name of ["index", "from", "to"]) if ((copy[name] ?? null) === null) delete copy[name];
  return copy as Query;
}

export function checkFunction(what: string, given: unknown): void {
  if (typeof given !== "function") throw badParameter(`${what} must be a function`);
}

/** Accepts digits too, as from the parameter of a URL. */
export function checkCount(name: string, given: number, max: number): number {
  const count = Number(String(given));
  if (Number.isInteger(count) && count >= 1 && count <= max) return count;
  throw badParameter(`${name} must be a whole number from 1 to ${max}, not "${given}"`);
}

export function checkFlag(name: string, given: unknown = false): boolean {
  if (typeof given === "boolean") return given;
  throw badParameter(`${name} must be true or false`);
}

/** Returns a duration in ms. */
export function checkDuration(name: string, given: Duration, min: string, max: string): number {
  const ms = toMs(given);
  if (ms >= toMs(min) && ms <= toMs(max)) return Math.ceil(ms);
  throw badParameter(
    `${name} must be from ${min} to ${max}, in seconds or with a unit, not "${given}"`,
  );
}

/** Warns like the client about a number that is probably meant as ms. The default of `min` suits jobs, which can take minutes. */
export function warnOfUnit(kv: QuorumKV, name: string, given?: Duration, min = 1000): void {
  if (typeof given === "number" && given >= min)
    warnOnce(kv, `${name}: ${given} is in seconds: write "${given}ms" or "${given}s"`);
}

/**
 * Shares the `timeout` of a call among its requests. Without it, each request has the timeout of the client.
 *
 * @param names the other options of the method.
 */
export function limitsOf(
  kv: QuorumKV,
  method: string,
  options: CallOptions,
  ...names: string[]
): Limits {
  checkNames(method, options, [...names, "timeout", "signal"]);
  const { timeout, signal } = options ?? {};
  if (timeout === undefined || timeout === Infinity) return () => ({ timeout, signal });
  const ms = checkDuration("timeout", timeout, "1ms", "1d");
  warnOfUnit(kv, "timeout", timeout, 100);
  const endMs = Date.now() + ms;
  const limits = (): CallOptions => {
    const leftMs = endMs - Date.now();
    if (leftMs > 0) return { timeout: `${Math.ceil(leftMs)}ms`, signal };
    const message = `${method} has no result within ${ms} ms`;
    throw new QuorumKVError(message, { code: "timeout", retryable: true });
  };
  return Object.assign(limits, { endMs });
}

/** Runs a call that can write more than once, with the result of `limitsOf`. */
export const withTracking = <Result>(
  limits: Limits,
  run: (limits: TrackedLimits) => Promise<Result>,
): Promise<Result> => inSteps((track) => run(Object.assign(limits, { track })));

/** Returns the options that choose the state of a read, as far as they are set. */
export const levelOf = (options: LevelOptions): LevelOptions =>
  Object.fromEntries(
    levelNames
      .filter((name) => (options?.[name] ?? null) !== null)
      .map((name) => [name, options[name]]),
  );

/** Like `limitsOf`, for a read: each of its requests also gets the consistency level. */
export function readLimitsOf(
  kv: QuorumKV,
  method: string,
  options: LevelOptions,
  ...names: string[]
): Limits {
  const limits = limitsOf(kv, method, options, ...names, ...levelNames);
  const level = levelOf(options);
  // The requests that are linearizable by default must not get a bound without its level.
  const implied = level.maxStaleness === undefined ? {} : { consistency: "bounded" };
  return () => ({ ...implied, ...level, ...limits() });
}
