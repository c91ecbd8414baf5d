import type { FileOption } from "../../files/formats.ts";
import { InvalidFile } from "../../files/invalid-file.ts";
import { Problem } from "../../base/problem.ts";
import type { ParameterName } from "../request/parameters.ts";

/** Adds the place of a mistake in the file to its error. */
export const withPlace = (error: unknown, place: string): unknown =>
  error instanceof Problem ? new Problem(error.code, `${place}: ${error.message}`, error) : error;

/** Returns a mistake in a file as the error of a request. */
export function toProblem(error: unknown): unknown {
  if (!(error instanceof InvalidFile)) return error;
  const { message, options, columns } = error;
  if (options.length === 0) return new Problem("bad_body", message);
  const parameters = options.map((option) => parametersOfOptions[option]);
  const detail = `${message} (${parameters.map((name) => `?${name}=`).join(", ")})`;
  return new Problem("bad_body", detail, { extra: { parameters, columns } });
}

const parametersOfOptions = {
  format: "format",
  encoding: "encoding",
  keyColumn: "key_column",
  valueColumn: "value_column",
  wholeRow: "whole_row",
  otherColumns: "other_columns",
} as const satisfies Record<FileOption, ParameterName>;
