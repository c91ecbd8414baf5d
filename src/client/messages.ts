/**
 * Replaces the names of the HTTP API in the store's error messages by those that the caller has written. Each function
 * returns any other message unchanged, and no decision depends on its result.
 */

/** An operation or a condition, as the client has built it. */
type Step = Readonly<Record<string, unknown>>;

/** The lists in the body of a transaction. */
type Steps = Partial<Record<"if" | "then" | "else", readonly object[] | undefined>>;

const toCamelCase = (name: string): string =>
  name.toLowerCase().replaceAll(/[-_](.)/g, (_, letter: string) => letter.toUpperCase());

/** An error about a parameter or a header has its name before any text of the user. */
const wireName =
  /(?<=^|^consistency=bounded requires )(max_staleness|stale_if_error|Content-Type|Idempotency-Key)(?= must| requires|:)/;

/** Names the options that the client sends under another name, and drops the example of a request's body. */
export const withOptionNames = (message: string): string =>
  message.replace(wireName, toCamelCase).replace(/; send JSON like .*/, "");

export const withWaitOption = (message: string): string =>
  message.replace(/wait=(\w+)/, '{ wait: "$1" }');

export const withPageSize = (message: string): string => message.replace(/^limit /, "pageSize ");

/** Turns a place in the body of a transaction, like `then.0.max`, into the call that has added it. */
export function withCallNames(message: string, body: Steps): string {
  const [, list, index, field, rule] =
    /^(if|then|else)(?:\.(\d+)\.([\w.]+))?: (.*)/s.exec(message) ?? [];
  const steps = body[list as keyof Steps];
  if (!steps) return message;
  if (!field) {
    const limit = /at most \d+/.exec(rule!)?.[0];
    const kind = list === "if" ? "conditions" : "operations";
    return `a transaction can have ${limit} ${kind}, not ${steps.length}: split it, or store the data as one value`;
  }
  const step = steps[Number(index)] as Step;
  const method = toCamelCase((step["op"] as string | undefined) ?? "check");
  const given = step[field];
  // JSON has turned NaN and Infinity into null.
  const found = typeof given === "number" ? rule!.replace(/null$/, `${given}`) : rule;
  return `${toCamelCase(field)} of ${method}(${JSON.stringify(step["key"] ?? step["prefix"])}): ${found}`;
}
