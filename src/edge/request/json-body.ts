import * as z from "zod/mini";
import { Problem } from "../../base/problem.ts";
import { readBody } from "./body.ts";
import { maxJsonValues } from "../../protocol/limits.ts";
import { listFirst, quoteValue } from "../../protocol/json/quote.ts";
import { describeExcess } from "../../protocol/json/size.ts";

/** Enough for the ids of all members. */
const maxShortBodyBytes = 1024;

/**
 * Reads a JSON body of at most 1 KiB.
 *
 * @param example a valid body, for the error.
 * @throws Problem `bad_body` for any other body, also for one that is too long.
 */
export async function readShortJsonBody<Schema extends z.ZodMiniType>(
  request: Request,
  schema: Schema,
  example: string,
): Promise<z.infer<Schema>> {
  try {
    return (await readJsonBody(request, schema, maxShortBodyBytes)).body;
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    throw new Problem("bad_body", `${error.message}; send JSON like ${example}`);
  }
}

/**
 * Reads a JSON body. Each list in the schema needs a `maxLength`, since zod keeps 350 bytes for each wrong item.
 *
 * @param advice the remedy for a body with too many values or items.
 * @returns the body, parsed and as it was sent.
 * @throws Problem `body_too_large`, or `bad_body` with the first mistake and its place.
 */
export async function readJsonBody<Schema extends z.ZodMiniType>(
  request: Request,
  schema: Schema,
  maxBytes: number,
  advice?: string,
): Promise<{ readonly body: z.infer<Schema>; readonly bytes: Uint8Array }> {
  const bytes = await readBody(request, maxBytes, () => {
    return new Problem("body_too_large", `the body exceeds the limit of ${maxBytes} bytes`);
  });
  const json = decodeBody(bytes, advice);
  const parsed = z.safeParse(schema, json);
  if (parsed.success) return { body: parsed.data, bytes };
  const issue = parsed.error.issues[0]!;
  const remedy = advice !== undefined && issue.code === "too_big" ? `: ${advice}` : "";
  throw new Problem("bad_body", describeIssue(issue, json, "the body") + remedy);
}

/**
 * Describes a mistake in JSON: the field, what it must be, and its value.
 *
 * @param json the whole input.
 * @param whole the name of the input, for mistakes that concern no single field.
 */
export function describeIssue(issue: z.core.$ZodIssue, json: unknown, whole: string): string {
  const place = issue.path.length === 0 ? whole : issue.path.map(String).join(".");
  const message = describeRule(issue);
  if (issue.code === "unrecognized_keys") return `${place}: ${message}`;
  const value = issue.path.reduce<unknown>(
    (at, name) => (at as Readonly<Record<PropertyKey, unknown>> | undefined)?.[name],
    json,
  );
  return `${place}: ${message}, ${value === undefined ? "but is missing" : `not ${quoteValue(value)}`}`;
}

function describeRule(issue: z.core.$ZodIssue): string {
  switch (issue.code) {
    case "unrecognized_keys":
      return `unknown field ${listFirst(issue.keys)}`;
    case "invalid_type":
      // A schema can have a rule of its own.
      return issue.message.startsWith("must ")
        ? issue.message
        : `must be of type ${issue.expected}`;
    case "invalid_value":
      return `must be ${issue.values.map((value) => JSON.stringify(value)).join(" or ")}`;
    case "too_small":
      return describeLimit("at least", issue.minimum, issue.origin);
    case "too_big":
      return describeLimit("at most", issue.maximum, issue.origin);
    case "invalid_union":
      return describeUnion(issue);
    case "invalid_format":
      // The schema has a message for each pattern.
      return issue.format === "regex" ? issue.message : `must be ${issue.format}`;
    default:
      return issue.message;
  }
}

function describeLimit(bound: string, limit: number | bigint, origin: string): string {
  if (origin === "string") return `must have ${bound} ${limit} characters`;
  return origin === "array" ? `must have ${bound} ${limit} items` : `must be ${bound} ${limit}`;
}

function describeUnion(issue: z.core.$ZodIssueInvalidUnion): string {
  if ("options" in issue && issue.options) return `must be one of ${issue.options.join(", ")}`;
  const errors: readonly (readonly z.core.$ZodIssue[])[] = issue.errors;
  const types = errors.flatMap(([first]) =>
    first?.code === "invalid_type" && first.path.length === 0 ? [first.expected] : [],
  );
  const areAllTypes = types.length === issue.errors.length;
  if (areAllTypes) return `must be of type ${types.join(" or ")}`;
  // The value is an object, and one of its fields is wrong.
  const inner = issue.errors
    .flat()
    .find(({ code, path }) => code === "unrecognized_keys" || path.length > 0);
  if (inner === undefined) return "must have an accepted form";
  const [field] = inner.path;
  return field === undefined
    ? `must have no ${describeRule(inner)}`
    : `its field ${String(field)} ${describeRule(inner)}`;
}

function decodeBody(bytes: Uint8Array, advice = "send less at once"): unknown {
  let excess: string | null;
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: false }).decode(bytes);
    excess = describeExcess(text, maxJsonValues);
    if (excess === null) return JSON.parse(text);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new Problem("bad_body", `the body must be JSON in UTF-8 (${reason})`);
  }
  throw new Problem("bad_body", `the body ${excess}: ${advice}`);
}
