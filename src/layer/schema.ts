/** Converts between values and stored JSON, with any validator that implements Standard Schema (standardschema.dev). */
import { QuorumKVError } from "../client/index.ts";
import { badParameter } from "./options.ts";

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

type Checked<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly Issue[] };

/** A validator of Zod, Valibot, ArkType or another library. */
export interface Schema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly validate: (value: unknown) => Checked<Output> | Promise<Checked<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

export const anyJson: Schema = { "~standard": { validate: (value) => ({ value }) } };

/** The most issues that the message of an error names. */
const maxNamedIssues = 5;

export function checkSchema(schema: Schema<unknown, unknown>): void {
  if (typeof schema?.["~standard"]?.validate === "function") return;
  throw badParameter("the schema must implement Standard Schema, as Zod, Valibot and ArkType do");
}

async function validate<Output>(
  schema: Schema<unknown, Output>,
  code: "invalid_value" | "invalid_record",
  key: string,
  value: unknown,
): Promise<Output> {
  const result = await schema["~standard"].validate(value);
  if (!result.issues) return result.value;
  const issues = Array.from(result.issues, ({ message, path = [] }) => ({
    message,
    path: Array.from(path, (part) => (typeof part === "object" ? part.key : part)),
  }));
  const named = issues
    .slice(0, maxNamedIssues)
    .map(
      ({ message, path }) => (path.length > 0 ? `${path.map(String).join(".")}: ` : "") + message,
    );
  const message = `"${key}" does not match its schema: ${named.join("; ")}`;
  throw new QuorumKVError(message, { code }, { key, issues });
}

/** Returns undefined for text that is not JSON. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** @throws QuorumKVError `invalid_record` */
export async function decode<Output>(
  schema: Schema<unknown, Output>,
  key: string,
  text: string,
): Promise<Output> {
  const json = parseJson(text);
  if (json !== undefined) return validate(schema, "invalid_record", key, json);
  throw new QuorumKVError(`"${key}" is not JSON`, { code: "invalid_record" }, { key, issues: [] });
}

export interface Encoded<Output> {
  /** The value as a read returns it. */
  readonly value: Output;
  readonly text: string;
}

/**
 * Refuses a value that a read would not return as it is, so that the write fails, and not each read.
 *
 * @throws QuorumKVError `invalid_value` or `bad_value`
 */
export async function encode<Output>(
  schema: Schema<unknown, Output>,
  key: string,
  given: unknown,
): Promise<Encoded<Output>> {
  // A schema whose fields are all optional would accept a promise as an empty object.
  if (given instanceof Promise)
    throw badParameter(
      `the value for "${key}" is a promise: await it, and use no async function in update or rewrite`,
    );
  const text = stringify(await validate(schema, "invalid_value", key, given));
  const value = text === undefined ? null : await readsAs(schema, text, text);
  if (value) return value;
  const message = `the schema of "${key}" must accept its own output after JSON.stringify, and leave it unchanged`;
  throw new QuorumKVError(message, { code: "bad_value" });
}

/**
 * Adds the fields of the stored JSON that the schema has dropped. They may belong to newer code that runs beside
 * this code during a deployment.
 *
 * @param known the stored value after the schema, as JSON.
 */
export async function withUnknownFields<Output>(
  schema: Schema<unknown, Output>,
  encoded: Encoded<Output>,
  stored: string,
  known: string,
): Promise<Encoded<Output>> {
  const merged = merge(JSON.parse(encoded.text), JSON.parse(stored), JSON.parse(known));
  // A schema that migrates an old field would read that field again, instead of the new value.
  return (await readsAs(schema, JSON.stringify(merged), encoded.text)) ?? encoded;
}

function merge(next: unknown, stored: unknown, known: unknown): unknown {
  if (!isObject(next) || !isObject(stored) || !isObject(known)) return next;
  return Object.fromEntries([
    ...Object.entries(stored).filter(([name]) => !Object.hasOwn(known, name)),
    ...Object.entries(next).map(([name, part]) => [name, merge(part, stored[name], known[name])]),
  ]);
}

const isObject = (json: unknown): json is Record<string, unknown> =>
  typeof json === "object" && json !== null && !Array.isArray(json);

/** Returns null unless the schema reads the text as the expected JSON. */
async function readsAs<Output>(
  schema: Schema<unknown, Output>,
  text: string,
  expected: string,
): Promise<Encoded<Output> | null> {
  const result = await schema["~standard"].validate(JSON.parse(text));
  return !result.issues && stringify(result.value) === expected
    ? { value: result.value, text }
    : null;
}

/** Returns undefined for a value that JSON cannot hold. `JSON.stringify` would store a Map or a Set as `{}`. */
function stringify(value: unknown): string | undefined {
  let isLost = false;
  const text = JSON.stringify(value, (_name, part: unknown) => {
    const isNumber = typeof part === "number";
    isLost ||= part instanceof Map || part instanceof Set || typeof part === "bigint";
    isLost ||= isNumber && !Number.isFinite(part);
    return isLost ? null : part;
  });
  return isLost ? undefined : text;
}
