import type { Context } from "hono";
import { toJsonLine } from "../../protocol/json/text.ts";
import { eventStreamType, formatEvent } from "../../protocol/watch/messages.ts";
import type { EdgeEnv } from "../env.ts";
import {
  type HeaderMap,
  Problem,
  type ProblemCode,
  problemKinds,
  retryAfter,
} from "../../base/problem.ts";
import { acceptsByName } from "../request/headers.ts";
import { isWatchPath } from "../request/target.ts";
import { commonHeaders } from "./headers.ts";

/** The headers of every response to a watch. Intermediaries must not hold events back. */
export const watchHeaders = (c: Context<EdgeEnv>, contentType: string): HeaderMap => ({
  ...commonHeaders(c),
  "Content-Type": contentType,
  "Cache-Control": "no-store, no-transform",
  // nginx buffers responses otherwise.
  "X-Accel-Buffering": "no",
});

/** True if a request is that of an `EventSource` for a watch. Also needed if it never gets there. */
export const isFromEventSource = (c: Context<EdgeEnv>): boolean =>
  isWatchPath(c.req.path) &&
  c.req.query("wait") === undefined &&
  acceptsByName(c.req.raw.headers, "text/event-stream");

/** Errors that a page has to handle: the same request will never succeed. */
const reportedCodes: ReadonlySet<ProblemCode> = new Set(["compacted", "future_revision"]);

/**
 * The interval in which a page that ignores a reported error repeats its request, in ms.
 */
const reportedRetryMs = 30_000;

/**
 * Responds to an `EventSource` whose watch has failed. Any status but 200 would end it for good, and
 * hide the reason from the page (HTML standard, 9.2.3). So a transient error ends the stream at once
 * and makes the browser reconnect, and an error that the page has to handle is sent as an event.
 * Returns null for errors of the request itself, which keep their status.
 */
export function toEventStream(error: unknown, c: Context<EdgeEnv>): Response | null {
  if (!(error instanceof Problem)) return null;
  const { code } = error;
  const problem = error.describe(c.req.path, c.get("basePath"));
  if (reportedCodes.has(code)) {
    const event = formatEvent(code, null, toJsonLine({ ...problem, type: code }));
    return respond(c, `retry: ${reportedRetryMs}\n\n${event}`);
  }
  if (!problemKinds[code].retryable) return null;
  const retryMs = Number(error.headers["Retry-After"] ?? retryAfter(code)) * 1000;
  // Browsers ignore the comment, which is for people who read the stream.
  return respond(c, `retry: ${retryMs}\n: ${JSON.stringify(problem)}\n\n`);
}

const respond = (c: Context<EdgeEnv>, text: string): Response =>
  new Response(text, { headers: watchHeaders(c, eventStreamType) });
