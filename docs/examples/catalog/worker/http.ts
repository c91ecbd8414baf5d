/** Reads requests, and turns errors into responses of the form `{ "error": "…" }`. */
import type { Context } from "hono";
import { HTTPException } from "hono/http-exception";
import { hasCode, QuorumKVError } from "quorumkv";
import type { z } from "zod";

/** @throws 400, with a message that names each invalid field. */
export function parse<T>(schema: z.ZodType<T>, input: unknown): T {
  const result = schema.safeParse(input);
  if (result.success) return result.data;
  const issues = result.error.issues.map(({ path, message }) => [...path, message].join(": "));
  throw new HTTPException(400, { message: issues.join("; ") });
}

export async function parseBody<T>(schema: z.ZodType<T>, c: Context): Promise<T> {
  const body: unknown = await c.req.json().catch(() => {
    throw new HTTPException(400, { message: "the body must be JSON" });
  });
  return parse(schema, body);
}

export function bearerToken(c: Context): string | undefined {
  return /^Bearer (\S+)$/i.exec(c.req.header("Authorization") ?? "")?.[1];
}

export function respondToError(error: Error, c: Context): Response {
  if (error instanceof HTTPException) return c.json({ error: error.message }, error.status);
  if (hasCode(error, "not_unique")) return c.json({ error: "another product has this SKU" }, 409);
  if (hasCode(error, "out_of_bounds"))
    return c.json({ error: "the quota of products is used up" }, 403);
  console.error(error);
  // The client has retried until its timeout. Fail closed: an outage is neither a wrong key nor an empty catalog.
  if (error instanceof QuorumKVError && error.retryable) {
    const message = "the store is unavailable; send the same request again";
    return c.json({ error: message }, 503, { "Retry-After": "5" });
  }
  return c.json({ error: "internal error" }, 500);
}
