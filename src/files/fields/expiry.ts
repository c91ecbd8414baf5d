import { quoteValue } from "../../protocol/json/quote.ts";
import { maxTtlMs } from "../../protocol/limits.ts";
import { InvalidFile } from "../invalid-file.ts";

/** Larger numbers are ms, from the year 2001 on. Smaller ones are seconds, which include the year 9999. */
const maxSeconds = 1e12;

/**
 * Reads the time at which a value expires, in one of the forms that programs and spreadsheets write.
 *
 * @param name that of the column or field, for the error.
 * @returns Unix time; null if the value never expires; 0 for the time that programs write if none is set.
 */
export function readTime(value: unknown, name: string): number | null {
  const number = toNumber(value);
  if (number !== null && isSpreadsheetDate(number)) {
    throw new InvalidFile(
      `${name} is ${quoteValue(value)}, like a date of a spreadsheet: format the column like 2027-01-31T12:00:00Z`,
    );
  }
  if (number !== null) return unlessEndless(toSeconds(number));
  const seconds = typeof value === "string" ? parseDate(value.trim()) : null;
  // Go and .NET have the year 1 for a time that is not set.
  if (seconds !== null) return unlessEndless(Math.max(0, seconds));
  throw new InvalidFile(
    `${name} is ${quoteValue(value)}, but must be a Unix time in seconds, or a date like 2027-01-31T12:00:00Z`,
  );
}

/** Spreadsheets count the days since 1900. These are from 1982 to 2119, and seconds on 1 January 1970. */
const isSpreadsheetDate = (number: number): boolean => number > 30_000 && number < 80_000;

/** Reads the time to live. Returns the same as `readTime`. */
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
  // DynamoDB and others have the time of the expiry under this name.
  if (number !== null && number >= 1e9 && unitMs === 1000) return unlessEndless(toSeconds(number));
  throw new InvalidFile(
    `${name} is ${quoteValue(value)}, but must be a number of ${unitMs === 1 ? "ms" : "seconds"}, up to ten years`,
  );
}

/** Applications write a far time, like the year 9999, for "never". */
const unlessEndless = (time: number | null): number | null =>
  time !== null && time * 1000 > Date.now() + maxTtlMs ? null : time;

const toSeconds = (number: number): number | null => {
  if (number === -1) return null;
  return number >= maxSeconds ? number / 1000 : number;
};

function toNumber(value: unknown): number | null {
  if (typeof value === "number") return value;
  const isNumber = typeof value === "string" && /^\s*-?\d+(?:\.\d+)?\s*$/.test(value);
  return isNumber ? Number(value) : null;
}

const datePattern =
  /^(\d{4})-(\d\d)-(\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(?:Z|([+-]\d\d):?(\d\d))$/i;

/** Returns null for a time without a zone, which would have another meaning on each machine. */
function parseDate(text: string): number | null {
  // Windows PowerShell writes dates in JSON like this.
  const [, ms] = /^\/Date\((-?\d+)(?:[+-]\d{4})?\)\/$/.exec(text) ?? [];
  if (ms !== undefined) return Number(ms) / 1000;
  const [, year, month, day, time, hours = "+00", minutes = "00"] = datePattern.exec(text) ?? [];
  // Date.parse takes the 30th of February for the 2nd of March.
  if (Number(day) > new Date(Date.UTC(Number(year), Number(month), 0)).getUTCDate()) return null;
  const timeMs = Date.parse(`${year}-${month}-${day}T${time}${hours}:${minutes}`);
  return Number.isNaN(timeMs) ? null : timeMs / 1000;
}
