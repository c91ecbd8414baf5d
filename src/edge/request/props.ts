import * as z from "zod/mini";
import { namespacePattern } from "../../protocol/limits.ts";
import { Problem } from "../problem.ts";
import { describeIssue } from "./json-body.ts";
import { keyPrefix, scopeFields } from "./token-body.ts";

/** Accepts no wildcard, because applications build this name from the input of their users. */
const oneNamespace = z
  .string()
  .check(z.refine((name) => namespacePattern.test(name), "must be a valid namespace"));

const propsSchema = z.strictObject({
  namespace: z.optional(oneNamespace),
  namespaces: z.optional(scopeFields.namespaces),
  prefix: z.optional(keyPrefix),
  can: z.optional(scopeFields.can),
});

/**
 * Returns the props of a service binding, with their fields in a fixed order.
 *
 * @throws Problem that names an invalid field.
 */
export function checkProps(props: unknown): z.infer<typeof propsSchema> {
  const parsed = z.safeParse(propsSchema, props);
  if (!parsed.success) {
    const issue = parsed.error.issues[0]!;
    const advice =
      issue.path[0] === "namespace" ? '; for a prefix, use namespaces: ["tenant-*"]' : "";
    throw invalidProps(describeIssue(issue, props, "props") + advice);
  }
  if (parsed.data.namespace !== undefined && parsed.data.namespaces !== undefined)
    throw invalidProps("namespace and namespaces exclude each other: set only one");
  return parsed.data;
}

const invalidProps = (mistake: string): Problem =>
  new Problem("misconfigured", `the props of the service binding are invalid: ${mistake}`);
