import { quoteValue } from "../../protocol/json/quote.ts";
import { Problem, type ProblemCode } from "../../base/problem.ts";

/**
 * The error for an invalid value.
 *
 * @param name the parameter, header or field.
 * @param accepted the values accepted instead, to follow "must be".
 */
export const invalidValue = (
  code: ProblemCode,
  name: string,
  value: unknown,
  accepted: string,
): Problem => new Problem(code, `${name} must be ${accepted}, not ${quoteValue(value)}`);
