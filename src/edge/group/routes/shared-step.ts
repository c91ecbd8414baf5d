/**
 * Lets one request of an isolate ask for the leader, or create the namespace, while the others wait (docs/internals/raft-rules.md, W10).
 *
 * These steps take several calls. Requests that arrive through a binding share six connections, so the writes of a `Promise.all`
 * would wait behind hundreds of such calls. The waiting requests get no result from the step: they only read what the isolate has
 * learned from it. If its request is cancelled, its pulse stops, and one of them takes the step.
 */
import type { RequestProgress } from "../attempts/progress.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { announceNews, isStillOpen } from "../calls/news.ts";
import { Pulse } from "../calls/pulse.ts";
import { perGroup } from "../known/known-group.ts";

/** A step without a beat for this long counts as cancelled, in ms. A mistake only causes further calls. */
const cancelledMs = 200;

interface RunningStep {
  readonly pulse: Pulse;
  hasWaiters: boolean;
}

const stepsOf = perGroup(() => new Map<string, RunningStep>());

interface Step<T> {
  readonly name: "question" | "creation";
  readonly take: () => Promise<T>;
  /** Returns the result after another request has taken the step, or the time is over; undefined if this one must take it too. */
  readonly afterWait: () => T | undefined;
}

export async function shareStep<T>(
  group: ReplicaGroupClient,
  progress: RequestProgress,
  { name, take, afterWait }: Step<T>,
): Promise<T> {
  if (!group.canBatch) return take();
  const steps = stepsOf(group.known);
  for (let other = steps.get(name); other !== undefined; other = steps.get(name)) {
    const pulseLeftMs = cancelledMs - Math.abs(Date.now() - other.pulse.lastBeatMs);
    if (pulseLeftMs <= 0) break;
    other.hasWaiters = true;
    await isStillOpen(
      group,
      new Promise(() => {}),
      Math.min(pulseLeftMs, progress.deadline.leftMs),
    );
    const result = steps.get(name) === other && progress.hasTime() ? undefined : afterWait();
    if (result !== undefined) return result;
  }
  const taking = take();
  const own = { pulse: new Pulse(taking), hasWaiters: false };
  steps.set(name, own);
  return taking.finally(() => {
    if (steps.get(name) === own) steps.delete(name);
    if (own.hasWaiters) announceNews(group);
  });
}
