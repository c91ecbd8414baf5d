import { describeExcess } from "../protocol/json/size.ts";

/** A mistake in a file. The message begins with its place, if it has one. */
export class InvalidFile extends Error {}

/** Adds the place of a mistake to its error. */
export const withPlace = (error: unknown, place: string): unknown =>
  error instanceof InvalidFile ? new InvalidFile(`${place}: ${error.message}`) : error;

/** @throws InvalidFile if the JSON of one key would take too much memory. */
export function refuseExcess(json: string): void {
  const excess = describeExcess(json);
  if (excess !== null) throw new InvalidFile(excess);
}
