/**
 * Keeps one instance for each Durable Object. When Cloudflare's Vite plugin has reloaded the class, it constructs a new
 * instance with the same state, and leaves the old one running. Both would append to the same log.
 */
import { deploymentReset } from "../../protocol/platform-errors.ts";

/** A flag on the state, because a reload also renews the variables of this module. */
const hasInstance = Symbol.for("quorumkv.hasInstance");

/** Restarts the object if it has an instance already. Its callers retry, as after a deployment. */
export function ensureOnlyInstance(ctx: DurableObjectState): void {
  if (hasInstance in ctx) ctx.abort(`Durable Object ${deploymentReset}`);
  Object.assign(ctx, { [hasInstance]: true });
}
