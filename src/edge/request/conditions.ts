import type { Condition } from "../../kv/condition.ts";
import { Problem } from "../../base/problem.ts";
import { invalidValue } from "./invalid-value.ts";

/** Conditions on dates. Only revisions identify versions here. */
const unsupportedHeaders = ["If-Modified-Since", "If-Unmodified-Since", "If-Range"];

/** The condition of a write. */
export type WriteCondition = Condition | AnyRevision;

/** The key has the value of one of these revisions. A replica can check only one of them. */
export interface AnyRevision {
  readonly type: "anyRevision";
  readonly revisions: readonly number[];
}

/**
 * Reads the condition of a write from its headers; undefined if it has none.
 *
 * @throws Problem if the condition is invalid or unsupported: ignoring it could overwrite a value.
 */
export function readCondition(headers: Headers): WriteCondition | undefined {
  for (const name of unsupportedHeaders) {
    if (headers.has(name)) {
      throw new Problem(
        "unsupported_condition",
        `${name} is not supported: use If-Match with an ETag`,
      );
    }
  }
  const match = headers.get("If-Match");
  const noneMatch = headers.get("If-None-Match");
  if (match !== null && noneMatch !== null) {
    throw new Problem("bad_condition", "a write can have If-Match or If-None-Match, but not both");
  }
  if (noneMatch !== null) {
    if (noneMatch.trim() === "*") return { type: "absent" };
    throw invalidValue("bad_condition", "If-None-Match of a write", noneMatch, "*");
  }
  if (match === null) return undefined;
  if (match.trim() === "*") return { type: "exists" };
  const tags = parseEtags(match);
  if (tags === null) {
    const accepted = '* or ETags, like "42"';
    throw invalidValue("bad_condition", "If-Match", match, accepted);
  }
  const revisions = [...new Set(tags.map(toRevision))];
  const [revision = noRevision] = revisions;
  return revisions.length > 1 ? { type: "anyRevision", revisions } : { type: "revision", revision };
}

/**
 * Parses a list of ETags (RFC 9110, 8.8.3 and 5.6.1), and returns what is in their quotes; null if it
 * is invalid or empty. Ignores that a tag is weak: a revision has only one value, and proxies that
 * compress a response make its ETag weak. Revisions need no quotes, which many shells and clients remove.
 */
function parseEtags(text: string): readonly string[] | null {
  const tags = [...text.matchAll(etagPattern)].map(([, quoted, plain]) => quoted ?? plain!);
  const elements = text.replaceAll(etagPattern, '""').split(",");
  const isList = elements.every((each) => ["", '""'].includes(each.trim()));
  return isList && tags.length > 0 ? tags : null;
}

const etagPattern = /(?:W\/)?(?:"([^"]*)"|(\d+))/g;

/** A revision that no value has, so that the condition fails. */
export const noRevision = -1;

/** The revision with this ETag; `noRevision` for a tag of another form. */
function toRevision(tag: string): number {
  const revision = Number(tag);
  return Number.isSafeInteger(revision) && String(revision) === tag ? revision : noRevision;
}

/** True if the `If-Match` of a read, if any, includes this ETag. */
export function matchesIfMatch(headers: Headers, etag: string): boolean {
  const given = headers.get("If-Match");
  return given === null || includesEtag(given, etag);
}

/** True if the `If-None-Match` of a read includes this ETag. */
export function matchesIfNoneMatch(headers: Headers, etag: string): boolean {
  const given = headers.get("If-None-Match");
  return given !== null && includesEtag(given, etag);
}

const includesEtag = (given: string, etag: string): boolean =>
  given.trim() === "*" || parseEtags(given)?.some((tag) => `"${tag}"` === etag) === true;
