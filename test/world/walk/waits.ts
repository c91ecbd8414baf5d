/** Shows in a trace why the edge sends, or does not send, the next attempt of a request. */
import { AsyncLocalStorage } from "node:async_hooks";
import type { Step } from "../../../src/edge/group/attempts/next-attempt.ts";
import { AttemptSchedule } from "../../../src/edge/group/attempts/schedule.ts";

const tracers = new AsyncLocalStorage<(line: string) => void>();

/** Passes `trace` a line for each hedge of a request, and whenever the reason for waiting changes. */
export const traceWaits = <T>(trace: (line: string) => void, request: () => T): T =>
  tracers.run(trace, request);

// oxlint-disable-next-line unbound-method -- It is called with its object below.
const { stepsOf } = AttemptSchedule.prototype;

AttemptSchedule.prototype.stepsOf = function* (target, ...rest): Generator<Step, never> {
  const trace = tracers.getStore();
  const name = "batcher" in target ? "its batcher" : `replica ${target.replica}`;
  const steps = stepsOf.call(this, target, ...rest);
  let last = steps.next().value;
  // Most attempts end within their first wait, so it is shown only once it is over.
  yield last;
  trace?.(`has waited ${Math.round(last.waitMs!)} ms for ${name} (reason: ${last.reason})`);
  for (;;) {
    const step = steps.next().value;
    const { hedge, waitMs, reason } = step;
    if (hedge !== undefined) trace?.(`hedges to replica ${hedge.leader} via ${hedge.via}`);
    else if (waitMs === null) trace?.(`stops waiting for ${name} (reason: ${reason})`);
    else if (reason !== last.reason) trace?.(`waits for ${name} (reason: ${reason})`);
    yield (last = step);
  }
};
