import type { Context } from "hono";
import type { EdgeEnv } from "../env.ts";
import { refuseCreation, ReplicaGroupClient } from "../../routing/calls/client.ts";
import { connectionsOf } from "../../routing/calls/connections.ts";
import { findKnownGroup } from "../../routing/known/known-group.ts";
import { lazy } from "../../lazy.ts";

const loadReview = lazy(() => import("./review.ts"));

/** Begins a review after the response to a client if a replica has asked for one, which it does once a day. */
export function reviewWhenDue(c: Context<EdgeEnv>): void {
  const namespace = c.get("namespace");
  const known = namespace === undefined ? null : findKnownGroup(c.env, namespace);
  if (known?.takePlacementDue() !== true) return;
  const { env, executionCtx } = c;
  const group = new ReplicaGroupClient(env, namespace!, {
    context: executionCtx,
    creator: refuseCreation,
    connections: connectionsOf(c),
  });
  executionCtx.waitUntil(review(group));
}

async function review(group: ReplicaGroupClient): Promise<void> {
  const { reviewPlacement } = await loadReview();
  await reviewPlacement(group);
}
