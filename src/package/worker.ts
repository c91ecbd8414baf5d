import { withCode } from "../lazy.ts";
import { protect, protectOnUse } from "../edge/protection.ts";
import type { ReplicaEnv } from "../replica/replica.ts";
import { loadEdge } from "../roles/load-edge.ts";
import worker from "../worker.ts";

export type { StoreProps } from "../edge/access/props.ts";
export type { ReplicaEnv as StoreEnv } from "../replica/replica.ts";
export { default, Replica, Store, WorkersKV } from "../worker.ts";

/** The default export of a Worker that is never open: without its root token, it serves only `Store` and `WorkersKV` with props. */
export const protectedWorker = protectOnUse({
  fetch: (request, env, context) =>
    withCode(
      loadEdge,
      (edge) => edge.refuseIfOpen(request, env) ?? edge.serve(request, env, context),
    ),
  scheduled: worker.scheduled,
} satisfies ExportedHandler<ReplicaEnv>);

/** The part of an `ExecutionContext` that frameworks such as Hono also declare. Pass the runtime's own object. */
type StoreContext = Pick<ExecutionContext, "waitUntil" | "passThroughOnException">;

export interface StoreApp {
  /** Pass the environment and context of your Worker. */
  fetch(request: Request, env: ReplicaEnv, context: StoreContext): Response | Promise<Response>;
}

export interface StoreAppOptions {
  /** The path of your Worker below which the API is, such as `/kv`. Default: the whole Worker. */
  readonly basePath?: string;
  /**
   * True to refuse all requests while the secret `KV_ROOT_TOKEN` is missing, as in a new Preview. `Store` and `WorkersKV` then
   * refuse bindings without props too. If it is false or left out, the store is then open. `undefined` counts as true.
   */
  readonly requireToken?: boolean;
}

/** Creates the HTTP API, to serve it from your own Worker. Call it at the top level of a module. */
export function createApp(options: StoreAppOptions = {}): StoreApp {
  const { basePath = "" } = options;
  const requireToken = "requireToken" in options && (options.requireToken ?? true);
  if (!/^(?:\/[\w.~-]+)*$/.test(basePath)) {
    throw new Error(
      `basePath must have a slash before each part and none at the end, like /kv, not ${JSON.stringify(basePath)}`,
    );
  }
  if (requireToken) protect();
  return {
    fetch: (request, env, context) =>
      withCode(
        loadEdge,
        (edge) =>
          (requireToken ? edge.refuseIfOpen(request, env) : null) ??
          edge.serveHttp(basePath, request, env, context as ExecutionContext),
      ),
  };
}
