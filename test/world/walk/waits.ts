/** Shows in a trace when the edge sends a hedge, and when it stops waiting for an attempt. */
import { AsyncLocalStorage } from "node:async_hooks";
import { AttemptSchedule } from "../../../src/routing/attempts/schedule.ts";

const tracers = new AsyncLocalStorage<(line: string) => void>();

export const traceWaits = <T>(trace: (line: string) => void, request: () => T): T =>
  tracers.run(trace, request);

// oxlint-disable-next-line unbound-method -- It is called with its object below.
const { follow } = AttemptSchedule.prototype;

AttemptSchedule.prototype.follow = async function (route, attempt) {
  const [trace, { target }, sentMs] = [tracers.getStore(), route, Date.now()];
  const name = target.kind === "batcher" ? "its batcher" : `replica ${target.replica}`;
  const sendHedge: typeof attempt.sendHedge = (hedge, signal) => {
    if (hedge.kind === "hedge") trace?.(`hedges to replica ${hedge.replica} via ${hedge.via}`);
    return attempt.sendHedge(hedge, signal);
  };
  const next = await follow.call(this, route, { ...attempt, sendHedge });
  if (next !== null) trace?.(`stops waiting for ${name} after ${Date.now() - sentMs} ms: ${next}`);
  return next;
};
