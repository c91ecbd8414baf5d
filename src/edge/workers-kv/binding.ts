import { type Context, Hono, type Next } from "hono";
import { authenticateBinding, isOpen } from "../access/authenticate.ts";
import { unauthorized } from "../access/check-token.ts";
import { hasProps } from "../access/binding.ts";
import { limitRate } from "../access/rate-limit.ts";
import { explainOutage } from "../../routing/group.ts";
import { effectsOf } from "../../base/effects.ts";
import type { EdgeEnv } from "../env.ts";
import { Problem, problemKinds } from "../../base/problem.ts";
import { discardBody } from "../request/body.ts";
import { deleteValue, getList, getValue, postBulkGet, putValue } from "./binding-calls.ts";

/**
 * Creates the service behind a `KVNamespace` of workerd. The `props` of the binding name the namespace, and
 * take the place of a token.
 */
export function createNamespaceService(): Hono<EdgeEnv> {
  // Keys are decoded once, by the handlers.
  const app = new Hono<EdgeEnv>({ getPath: ({ url }) => new URL(url).pathname });
  app.use(authenticateCaller, limitRate);
  app.get("/", getList).post("/bulk/get", postBulkGet);
  app.get("/*", getValue).put("/*", putValue).delete("/*", deleteValue);
  app.notFound(() => respondWithError(405, "Method Not Allowed"));
  app.onError(async (thrown, c) => {
    const { req } = c;
    const error = explainOutage(thrown, c.env, c.get("startMs"));
    // Without this, workerd reports a lost connection instead of an early response.
    await discardBody(req.raw);
    if (error instanceof Problem) {
      return respondWithError(problemKinds[error.code].status, effectsOf(c).correct(error).message);
    }
    console.error(`${req.method} of a KVNamespace: ${error.stack ?? error.message}`);
    return respondWithError(500, "Internal Server Error");
  });
  return app;
}

function authenticateCaller(c: Context<EdgeEnv>, next: Next): Promise<void> {
  c.set("startMs", Date.now());
  c.set("basePath", "");
  if (!hasProps(c.executionCtx) && !isOpen(c.env)) {
    throw unauthorized("this store has access control, so the binding needs props");
  }
  return authenticateBinding(c, next);
}

/** The caller gets the status text as the message of its error. It can contain only printable ASCII. */
const respondWithError = (status: number, message: string): Response =>
  new Response(null, { status, statusText: message.replaceAll(/[^ -~]/g, "?") });
