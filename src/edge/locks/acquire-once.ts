/**
 * Keeps a late copy of a request from acquiring a lock (docs/internals/edge-rules.md, O8).
 *
 * The attempts of a request cannot share the result of one command, as those of other writes do: an attempt releases its
 * grant if its client has disconnected. So each attempt has commands of its own, and a retry ends the request before it responds.
 */
import { Deadline } from "../../base/deadline.ts";
import { withEffect } from "../../base/effects.ts";
import { Problem } from "../../base/problem.ts";
import { asFirstAttempt, isFloorRefusal } from "../request/retry.ts";
import { acquireLock, type LockDraft, type LockOptions } from "./acquire.ts";
import type { Group } from "../../routing/group.ts";

/** No lease has this id, so the replicas record the refusal `no_lease`, which an acquisition never gets by itself. */
const end = { type: "keepAlive", lease: "ended" } as const;

/** @throws Problem `lock_held` with the outcome `unknown` if the request has ended, or its floor has expired. */
export async function acquireOnce(
  group: Group,
  draft: LockDraft,
  options: LockOptions,
): ReturnType<typeof acquireLock> {
  const { retry, timeoutMs } = options;
  const isRetry = retry.floor !== undefined;
  const acquired = await acquireLock(group, draft, options).catch((error: unknown) => {
    throw isRetry && isFloorRefusal(error) ? ended() : error;
  });
  const { result } = acquired.outcome;
  if (result.type === "refused" && result.reason === "no_lease") throw ended();
  if (!isRetry) return acquired;
  const deadline = new Deadline(timeoutMs);
  await group
    .execute({ ...end, ...asFirstAttempt(retry) }, { deadline })
    .catch((error: unknown) => {
      if (isFloorRefusal(error)) return;
      if (!(error instanceof Problem)) throw error;
      throw withEffect(error, "the request may have acquired the lock", "unknown");
    });
  return acquired;
}

const ended = (): Problem =>
  new Problem(
    "lock_held",
    "this request has ended, and may have acquired the lock before; send a new request with the same KV-Lock-Id and a new KV-Request-Id",
    { outcome: "unknown" },
  );
