import { parseDuration } from "../../protocol/duration.ts";
import { invalidParameter } from "./query.ts";
import { Problem } from "../../base/problem.ts";

/** A time may be this far ahead of the edge's clock, in ms, so that a client can send its own "now". */
const maxLeadMs = 10_000;

/** A URL decodes the + of a zone as a space, unless it was escaped. */
const dateTimePattern =
  /^(\d{4}-\d\d-\d\d)[Tt ](\d\d:\d\d)(:\d\d(?:\.\d{1,9})?)?([Zz]|[-+ ]\d\d:\d\d)$/;

/** Parses the parameter `at`. Returns Unix time in ms. */
export function parseAt(text: string): number {
  const nowMs = Date.now();
  const atMs = parseSeconds(text) ?? parseDateTime(text) ?? parseAgo(text, nowMs);
  if (atMs === null) throw invalidParameter("at", text);
  if (atMs <= nowMs + maxLeadMs) return Math.max(0, atMs);
  const detail = `at is in the future: it is ${new Date(nowMs).toISOString()} now; leave it out to read the current state`;
  throw new Problem("bad_parameter", detail);
}

function parseSeconds(text: string): number | null {
  // With fewer digits, the number is more likely a revision or a duration.
  const [, seconds, fraction = ""] = /^(\d{10,11})(?:\.(\d+))?$/.exec(text) ?? [];
  return seconds === undefined ? null : Number(`${seconds}${fraction.slice(0, 3).padEnd(3, "0")}`);
}

function parseDateTime(text: string): number | null {
  const [, date, minutes, seconds = ":00", zone] = dateTimePattern.exec(text) ?? [];
  if (zone === undefined) return null;
  const atMs = Date.parse(`${date}T${minutes}${seconds}${zone.replace(" ", "+").toUpperCase()}`);
  // Date.parse takes February 30 for a day in March.
  const isValid = !Number.isNaN(atMs) && new Date(`${date}T00:00Z`).toISOString().startsWith(date!);
  return isValid ? atMs : null;
}

function parseAgo(text: string, nowMs: number): number | null {
  const [, duration] = /^([\d.]+(?:ms|s|m|h|d)) ago$/.exec(text) ?? [];
  const agoMs = duration === undefined ? null : parseDuration(duration, "s");
  return agoMs === null ? null : nowMs - agoMs;
}
