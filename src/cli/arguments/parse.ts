import { type Command, InvalidArgumentError, Option } from "commander";
import { toMs } from "../../client/time.ts";

export function parseCount(text: string): number {
  const number = Number(text);
  if (/^\d+$/.test(text) && Number.isSafeInteger(number)) return number;
  throw new InvalidArgumentError("It must be a whole number.");
}

export function parseInteger(text: string): number {
  const number = Number(text);
  if (/^-?\d+$/.test(text) && Number.isSafeInteger(number)) return number;
  throw new InvalidArgumentError("It must be a whole number, like 5 or -5.");
}

/** Checks a time that the client interprets itself. The store checks all others. */
export function checkDuration(text: string): string {
  if (toMs(text) >= 0) return text;
  throw new InvalidArgumentError("It must be a time like 30, 500ms, 90s or 5m.");
}

export function checkJson(text: string): string {
  try {
    JSON.parse(text);
    return text;
  } catch (error) {
    throw new InvalidArgumentError(`It must be JSON: ${(error as Error).message}.`);
  }
}

export const trim = (text: string): string => text.trim();

export const parseList = (text: string): readonly string[] => text.split(",").map(trim);

/** For options that can be repeated. */
export const collect = (text: string, previous: readonly string[] = []): readonly string[] => [
  ...previous,
  text,
];

export interface ReadOptions {
  readonly consistency?: "linearizable" | "any";
}

/** Adds the option that reads from a replica without a leader. */
export const addConsistency = (command: Command): Command =>
  command.addOption(
    new Option(
      "--consistency <level>",
      "any: read from the nearest replica, also if it is behind or has no leader",
    ).choices(["linearizable", "any"]),
  );
