import { describeExcess } from "../protocol/json/size.ts";
import type { FileOption } from "./formats.ts";

/** A mistake in a file. The message begins with its place, if it has one. */
export class InvalidFile extends Error {
  /** The options that the message recommends. */
  readonly options: readonly FileOption[];
  /** The columns that the file has, if a required one is missing. */
  readonly columns: readonly string[];

  constructor(message: string, advice: Partial<Pick<InvalidFile, "options" | "columns">> = {}) {
    super(message);
    this.options = advice.options ?? [];
    this.columns = advice.columns ?? [];
  }
}

/** Returns the error for a file that can be read if the user chooses a format, as the message says. */
export const needsFormat = (message: string): InvalidFile =>
  new InvalidFile(message, { options: ["format"] });

/** Adds the place of a mistake to its error. */
export const withPlace = (error: unknown, place: string): unknown =>
  error instanceof InvalidFile ? new InvalidFile(`${place}: ${error.message}`, error) : error;

/** @throws InvalidFile if the JSON of one key would take too much memory. */
export function refuseExcess(json: string): void {
  const excess = describeExcess(json);
  if (excess !== null) throw new InvalidFile(excess);
}
