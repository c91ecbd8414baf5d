import type { Context } from "hono";
import type { EdgeEnv } from "../env.ts";
import { refuseCreation } from "../../base/result.ts";
import { lazy } from "../../lazy.ts";
import { Group, takePlacementDue } from "../../routing/group.ts";

const loadReview = lazy(() => import("./review.ts"));

/** Begins a review after the response to a client if a replica has asked for one, which it does once a day. */
export function reviewWhenDue(c: Context<EdgeEnv>): void {
  const namespace = c.get("namespace");
  if (namespace === undefined || !takePlacementDue(c.env, namespace)) return;
  const { env, executionCtx } = c;
  const group = Group.open(env, namespace, {
    context: executionCtx,
    creator: refuseCreation,
    servedIn: c,
  });
  executionCtx.waitUntil(review(group));
}

async function review(group: Group): Promise<void> {
  const { reviewPlacement } = await loadReview();
  await reviewPlacement(group);
}
