import type { Context } from "hono";
import type { EdgeEnv } from "../env.ts";
import type { HeaderMap } from "../../base/problem.ts";
import { commonHeaders } from "../response/headers.ts";

/** Builds a successful response in the form of Cloudflare's API. */
export function respond(c: Context<EdgeEnv>, result: unknown, info?: object): Response {
  const body = { success: true, errors: [], messages: [], result, result_info: info };
  return new Response(`${JSON.stringify(body)}\n`, { headers: headersOf(c) });
}

/** Builds the same response for values that can be large. */
export function respondWithValues(
  c: Context<EdgeEnv>,
  values: Iterable<readonly [key: string, value: unknown]>,
): Response {
  const before = '{"success":true,"errors":[],"messages":[],"result":{"values":';
  return new Response(toJsonStream(values, before, "}}\n"), { headers: headersOf(c) });
}

const headersOf = (c: Context<EdgeEnv>): HeaderMap => ({
  ...commonHeaders(c),
  "Content-Type": "application/json",
});

/**
 * Formats an object as JSON, in pieces. As one text, large values would be in the memory of the Worker
 * several times.
 */
export function toJsonStream(
  entries: Iterable<readonly [name: string, value: unknown]>,
  before = "",
  after = "",
): ReadableStream<Uint8Array> {
  const encoder = new TextEncoder();
  const pieces = [encoder.encode(`${before}{`)];
  for (const [name, value] of entries) {
    const separator = pieces.length === 1 ? "" : ",";
    pieces.push(encoder.encode(`${separator}${JSON.stringify(name)}:${JSON.stringify(value)}`));
  }
  pieces.push(encoder.encode(`}${after}`));
  return new ReadableStream({
    pull(controller) {
      controller.enqueue(pieces.shift());
      if (pieces.length === 0) controller.close();
    },
  });
}
