import { listFirst } from "../../protocol/json/quote.ts";
import { parseDuration } from "../../protocol/duration.ts";
import {
  defaultTimeoutMs,
  maxTimeoutMs,
  maxWatchWaitMs,
  minTimeoutMs,
} from "../../protocol/limits.ts";
import { Problem } from "../../base/problem.ts";
import { invalidValue } from "./invalid-value.ts";
import { type ParameterForm, type ParameterName, parameters, trueValues } from "./parameters.ts";

export const listHint = "; for all keys with a prefix, use /v1/ns/NAMESPACE/keys?prefix=PREFIX";

/**
 * Reads the parameters of a request, and checks their form against the API's description. Rejects
 * parameters other than `names`: a misspelt one would silently leave the default.
 *
 * @param repeatable those that may be given more than once: see `readRepeated`.
 */
export function readQuery<Name extends ParameterName>(
  url: string,
  names: readonly Name[],
  repeatable: readonly Name[] = [],
): Partial<Record<Name, string>> {
  const pairs = parseQuery(url);
  const given = pairs.map(([name]) => name);
  const unknown = given.filter((name) => !names.includes(name as Name));
  if (unknown.length > 0) {
    const detail = `unknown parameter ${listFirst(unknown)}; known are ${names.join(", ")}`;
    // Consul's parameter for lists.
    throw new Problem("bad_parameter", unknown.includes("recurse") ? detail + listHint : detail);
  }
  const repeated = given.find(
    (name, i) => given.indexOf(name) < i && !repeatable.includes(name as Name),
  );
  if (repeated !== undefined) {
    throw new Problem("bad_parameter", `the parameter ${repeated} is given more than once`);
  }
  const query: Partial<Record<Name, string>> = {};
  for (const [name, value] of pairs as readonly (readonly [Name, string])[]) {
    if (!hasForm(value, parameters[name].form)) throw invalidParameter(name, value);
    query[name] = value;
  }
  return query;
}

/** A URL without a fragment, in whose query nothing has to be decoded. */
const plainUrl = /^[^?#]*\?[\w.~=&-]*$/;

/** Returns the names and values in the query. The standard classes are slow, so they parse only unusual ones. */
function parseQuery(url: string): readonly (readonly [name: string, value: string])[] {
  const mark = url.indexOf("?");
  if (mark === -1) return [];
  if (!plainUrl.test(url)) {
    const { search } = new URL(url);
    checkEscapes(search);
    return [...new URLSearchParams(search)];
  }
  const pairs: [string, string][] = [];
  for (let start = mark + 1; start < url.length;) {
    const next = url.indexOf("&", start);
    const pair = url.slice(start, next === -1 ? url.length : next);
    const equals = pair.indexOf("=");
    if (equals !== -1) pairs.push([pair.slice(0, equals), pair.slice(equals + 1)]);
    else if (pair !== "") pairs.push([pair, ""]);
    start += pair.length + 1;
  }
  return pairs;
}

function hasForm(value: string, form: ParameterForm): boolean {
  if (form === "text") return true;
  return form instanceof RegExp ? form.test(value) : form.includes(value);
}

/** Returns all values of a parameter. */
export const readRepeated = (url: string, name: ParameterName): string[] =>
  new URL(url).searchParams.getAll(name);

/** The error for a parameter, which names its accepted values. */
export const invalidParameter = (name: ParameterName, value: string): Problem =>
  invalidValue("bad_parameter", name, value, parameters[name].accepted);

/** Rejects escapes that are not UTF-8: URLSearchParams would replace them by U+FFFD. */
function checkEscapes(search: string): void {
  try {
    decodeURIComponent(search);
  } catch {
    throw new Problem(
      "bad_parameter",
      "the query must be percent-encoded UTF-8, as encodeURIComponent produces",
    );
  }
}

/** Parses the time limit of a request: `800`, `800ms` or `2s`. Returns ms. */
export function parseTimeout(text: string | undefined): number {
  if (text === undefined) return defaultTimeoutMs;
  const [, number, unit] = /^(\d{1,6}(?:\.\d+)?)(ms|s)?$/.exec(text) ?? [];
  const timeoutMs = Number(number) * (unit === "s" ? 1000 : 1);
  // Timers accept only whole numbers.
  if (timeoutMs >= minTimeoutMs && timeoutMs <= maxTimeoutMs) return Math.floor(timeoutMs);
  throw invalidParameter("timeout", text);
}

/** Parses the maximum time to wait for a change. Returns ms, or null if it is not given. */
export function parseWait(text: string | undefined): number | null {
  if (text === undefined) return null;
  const waitMs = parseDuration(text, "s");
  if (waitMs !== null && waitMs <= maxWatchWaitMs) return waitMs;
  throw invalidParameter("wait", text);
}

/** Parses the maximum number of items in a response. */
export function parseLimit(
  text: string | undefined,
  defaultLimit: number,
  maxLimit: number,
): number {
  if (text === undefined) return defaultLimit;
  const limit = /^\d{1,6}$/.test(text) ? Number(text) : 0;
  if (limit >= 1 && limit <= maxLimit) return limit;
  throw invalidParameter("limit", text);
}

/** Parses a revision, with or without the quotes of an ETag. */
export function parseRevision(text: string | undefined, name = "revision"): number | undefined {
  if (text === undefined) return undefined;
  const [, quoted, plain] = /^(?:(?:W\/)?"(\d{1,16})"|(\d{1,16}))$/.exec(text) ?? [];
  const revision = Number(quoted ?? plain);
  if (Number.isSafeInteger(revision)) return revision;
  throw invalidValue("bad_parameter", name, text, parameters.revision.accepted);
}

/** True if a flag is on. `readQuery` has checked its value; `?values` without one turns it on. */
export const parseFlag = (text: string | undefined): boolean =>
  (trueValues as readonly (string | undefined)[]).includes(text);
