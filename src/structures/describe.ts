/** Turns whatever a callback has thrown into text. */
import { isError } from "./kinds.ts";

const maxErrors = 6;
const maxLength = 1000;

/** Includes the causes. They share `maxLength`, so that a long message does not push them out. */
export function describe(thrown: unknown): string {
  const errors = new Set([thrown]);
  const texts: string[] = [];
  for (const error of errors) {
    if (texts.length === maxErrors) break;
    try {
      const { cause, errors: parts } = isError(error) ? (error as AggregateError) : {};
      for (const next of [cause, parts].flat()) if (next !== undefined) errors.add(next);
      texts.push(textOf(error));
    } catch {
      // Getters and `toString` can throw too.
      texts.push("an error without a text");
    }
  }
  return texts.map((text) => text.slice(0, maxLength / texts.length)).join("; caused by ");
}

function textOf(error: unknown): string {
  if (error instanceof Response) return `a response with status ${error.status}`;
  const isData = typeof error === "object" && !isError(error);
  return (isData ? JSON.stringify(error) : undefined) ?? String(error);
}
