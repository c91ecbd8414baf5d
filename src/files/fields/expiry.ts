import { quoteValue } from "../../protocol/json/quote.ts";
import { maxTtlMs } from "../../protocol/limits.ts";
import { InvalidFile } from "../invalid-file.ts";

/**
 * Reads the time at which a value expires, in one of the forms that programs and spreadsheets write.
 *
 * @param name the name of the column or field, for the error.
 * @returns Unix time; null if the value never expires; 0 for the time that programs write if none is set.
 */
export function readTime(value: unknown, name: string): number | null {
  const number = toNumber(value);
  if (number === -1) return null;
  if (number === 0) return 0;
  const seconds = number === null ? parseDate(value) : toSeconds(number);
  if (seconds !== null) return seconds;
  throw new InvalidFile(
    `${name} is ${quoteValue(value)}, but must be a Unix time after 2001, like 1801396800, or a time with its zone, like 2027-01-31T12:00:00Z: reformat the dates of a spreadsheet, and name a duration ttl`,
  );
}

/**
 * Seconds near the present are the usual case. From 2001 to 2286, a Unix time has 10 digits in seconds, 13 in ms, 16 in µs,
 * and 19 in ns. Returns null for other numbers, such as 3600, 20270131, the days of a spreadsheet, or the ticks of .NET.
 */
function toSeconds(number: number): number | null {
  if (Math.abs(number * 1000 - Date.now()) <= maxTtlMs) return number;
  const times = [1, 1e3, 1e6, 1e9].map((perSecond) => number / perSecond);
  // Applications write the year 9999 for "never".
  const isInYear9999 = (time: number): boolean => time >= 253_370_678_400 && time < 253_402_387_200;
  return times.find((time) => (time >= 1e9 && time < 1e10) || isInYear9999(time)) ?? null;
}

/** Reads a TTL. Returns the same as `readTime`. */
export function readTtl(value: unknown, name: string, unitMs: number): number | null {
  if (typeof value === "string" && /^\s*[1-9]\d{0,2}\.\d{3}\s*$/.test(value)) {
    const both = `${value.trim().replace(".", "")} or ${Number(value)}`;
    throw new InvalidFile(
      `${name} is ${quoteValue(value)}, which can mean ${both}: write it without a point`,
    );
  }
  const number = toNumber(value);
  // Redis has this for keys that never expire.
  if (number === -1) return null;
  if (number === 0) return 0;
  if (number !== null && number * unitMs <= maxTtlMs) return (Date.now() + number * unitMs) / 1000;
  if (number !== null && unitMs === 1000 && isNearTime(number)) return number;
  throw new InvalidFile(
    `${name} is ${quoteValue(value)}, but must be a number, and at most ten years: name the column or field ttl for seconds, ttl_ms for milliseconds, or expires for a Unix time`,
  );
}

/**
 * DynamoDB has a Unix time in `ttl`. A TTL in ms has as many digits: 14 days would be the year 2008, 21 days 2027,
 * and 30 days 2052.
 */
function isNearTime(number: number): boolean {
  const aheadMs = number * 1000 - Date.now();
  const isWholeHoursInMs = number % 3_600_000 === 0;
  return aheadMs > -maxTtlMs / 10 && aheadMs <= maxTtlMs && !isWholeHoursInMs;
}

function toNumber(value: unknown): number | null {
  if (typeof value === "number") return value;
  // A spreadsheet drops digits in 1.83E+09.
  const pattern = /^\s*-?\d+(?:\.\d+|\.\d{9,}e\+\d\d)?\s*$/i;
  return typeof value === "string" && pattern.test(value) ? Number(value) : null;
}

const datePattern =
  /^(\d{4})-(\d\d)-(\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(?:Z|UTC|([+-]\d\d)(?::?(\d\d))?)$/i;

/** Returns null for a time without a zone, which would have another meaning on each machine. */
function parseDate(value: unknown): number | null {
  const text = typeof value === "string" ? value.trim() : "";
  // Windows PowerShell writes dates in JSON like this.
  const [, ms] = /^\/Date\((-?\d+)(?:[+-]\d{4})?\)\/$/.exec(text) ?? [];
  const [, year, month, day, time, hours = "+00", minutes = "00"] = datePattern.exec(text) ?? [];
  // Date.parse takes the 30th of February for the 2nd of March.
  if (Number(day) > new Date(Date.UTC(Number(year), Number(month), 0)).getUTCDate()) return null;
  const timeMs = Number(ms ?? Date.parse(`${year}-${month}-${day}T${time}${hours}:${minutes}`));
  // Go and .NET have the year 1 for a time that is not set.
  return Number.isNaN(timeMs) ? null : Math.max(0, timeMs / 1000);
}
