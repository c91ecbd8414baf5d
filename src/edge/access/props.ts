/** Checks the props of a service binding. It uses no schema, because loading zod would lengthen the first request of each isolate. */
import { listFirst, quoteValue } from "../../protocol/json/quote.ts";
import { namespacePattern } from "../../protocol/limits.ts";
import { isValidPattern } from "../../protocol/namespace-set.ts";
import { Problem } from "../../base/problem.ts";
import { maxScopeItems, type Right, rights } from "../permissions/principal.ts";

/**
 * The rights of a Worker with a service binding: the `props` of the binding in its configuration.
 * Only those who may deploy that Worker can set them, so they take the place of a token. A field that is
 * left out restricts nothing, and one that is `undefined` is an error.
 */
export interface StoreProps {
  /** The only namespace. Clients need not name it. */
  readonly namespace?: string;
  /** Instead of `namespace`: several names, or prefixes such as `tenant-*`. Clients name their namespace. */
  readonly namespaces?: readonly string[];
  /** The beginning of all keys. */
  readonly prefix?: string;
  readonly can?: readonly Right[];
}

/**
 * Returns the props with their fields in a fixed order.
 *
 * @throws Problem that names an invalid field: to ignore it could grant too much.
 */
export function checkProps(props: object): StoreProps {
  const { namespace, namespaces, prefix, can, ...others } = props as Record<string, unknown>;
  const unknown = Object.keys(others);
  if (unknown.length > 0) throw invalidProps(`props: unknown field ${listFirst(unknown)}`);
  if (namespace !== undefined) checkText("namespace", namespace, oneNamespace);
  if (namespaces !== undefined) checkList("namespaces", namespaces, namespaceOrPrefix);
  if (prefix !== undefined) checkText("prefix", prefix, keyPrefix);
  if (can !== undefined) checkList("can", can, right);
  if (namespace !== undefined && namespaces !== undefined)
    throw invalidProps("namespace and namespaces exclude each other: set only one");
  // One of the two fields limits the namespaces without the other.
  const limits = (namespace ?? namespaces) === undefined ? Object.keys(props) : ["prefix", "can"];
  for (const field of limits) checkDefined(props, field);
  return { namespace, namespaces, prefix, can } as StoreProps;
}

function checkDefined(props: object, field: string): void {
  if (field in props && Reflect.get(props, field) === undefined)
    throw invalidProps(
      `${field}: must not be undefined; give it a value, or leave the field out if it should restrict nothing`,
    );
}

interface Rule {
  readonly isValid: (text: string) => boolean;
  readonly expected: string;
  readonly advice?: string;
}

/** Accepts no wildcard, because applications build this name from the input of their users. */
const oneNamespace: Rule = {
  isValid: (text) => namespacePattern.test(text),
  expected: "a valid namespace",
  advice: '; for a prefix, use namespaces: ["tenant-*"]',
};
const namespaceOrPrefix: Rule = {
  isValid: isValidPattern,
  expected: "a valid namespace, a prefix with * at its end like tenant-*, or * for all",
};
const keyPrefix: Rule = { isValid: (text) => text.isWellFormed(), expected: "well-formed Unicode" };
const right: Rule = {
  isValid: (text) => rights.includes(text as Right),
  expected: rights.map((each) => `"${each}"`).join(" or "),
};

function checkText(field: string, value: unknown, { isValid, expected, advice = "" }: Rule): void {
  if (typeof value === "string" && isValid(value)) return;
  if (value === undefined) throw invalidProps(`${field}: must be of type string, but is missing`);
  const rule = typeof value === "string" ? expected : "of type string";
  throw invalidProps(`${field}: must be ${rule}, not ${quoteValue(value)}${advice}`);
}

function checkList(field: string, value: unknown, rule: Rule): void {
  if (!Array.isArray(value))
    throw invalidProps(`${field}: must be of type array, not ${quoteValue(value)}`);
  if (value.length === 0 || value.length > maxScopeItems)
    throw invalidProps(
      `${field}: must have at least 1 item and at most ${maxScopeItems}, not ${value.length}`,
    );
  for (const [i, item] of value.entries()) checkText(`${field}.${i}`, item, rule);
}

const invalidProps = (mistake: string): Problem =>
  new Problem("misconfigured", `the props of the service binding are invalid: ${mistake}`);
