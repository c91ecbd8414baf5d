/** Names a wrong REPLICA_SECRET as the cause of failed calls to separate Workers. */
import type { EdgeBindings } from "../../base/bindings.ts";

export const secretAdvice = "all Workers need the same REPLICA_SECRET";

/** The last refusal that any namespace has met, by the binding of the replicas, as in known-group.ts. */
const lastRefusals = new WeakMap<object, { readonly id: string; readonly atMs: number }>();

/** Records that the Worker of a replica has responded with 401. */
export function noteRefusedSecret(env: EdgeBindings, id: string): void {
  lastRefusals.set(env.REPLICA ?? env, { id, atMs: Date.now() });
}

/** Describes the cause if another Worker has refused the secret of this isolate since a time. */
export function refusedSecretSince(env: EdgeBindings, sinceMs: number): string | null {
  const last = lastRefusals.get(env.REPLICA ?? env);
  if (last === undefined || last.atMs < sinceMs) return null;
  return `the Worker of replica ${last.id} has refused this Worker's secret (${secretAdvice})`;
}
