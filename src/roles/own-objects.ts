// Import the whole module: older runtimes lack `exports`, so a named import would fail at the start.
import * as workers from "cloudflare:workers";
import type { ReplicaEnv } from "../replica/replica.ts";

/**
 * The environment of a Worker, which needs no binding `REPLICA` if it exports the class `Replica`. Without `object`,
 * TypeScript would refuse an environment that has none of the settings.
 */
export type WorkerEnv = Partial<ReplicaEnv> & object;

/** Each is created once, because the edge caches its settings by the identity of the environment. */
const completed = new WeakMap<WorkerEnv, ReplicaEnv>();

/**
 * Replaces a missing binding `REPLICA` with the objects of the Worker's own class `Replica`. In a Preview, those belong
 * to the Preview. If there are none, the edge explains the mistake.
 */
export function withOwnObjects(env: WorkerEnv): ReplicaEnv {
  if ("REPLICA" in env) return env as ReplicaEnv;
  return completed.getOrInsertComputed(env, () => {
    const REPLICA = (workers.exports as { readonly Replica?: object } | undefined)?.Replica;
    // A class that the configuration does not declare as a Durable Object is exported too, but has no objects.
    return (REPLICA && "idFromName" in REPLICA ? { ...env, REPLICA } : env) as ReplicaEnv;
  });
}
