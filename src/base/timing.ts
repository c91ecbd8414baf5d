/** Records where the time of a request goes, for `Server-Timing` and the trace. */
import type { Context } from "hono";

/** The first check of an access token, the search for the leader with any creation of the namespace, and the attempts of a write. */
export type Phase = "token" | "search" | "commit";

interface Time {
  /** The total of the periods that have ended, in ms. */
  ms: number;
  /** The number of steps that run now. Concurrent steps, as of an upload, count once. */
  running: number;
  sinceMs: number;
}

export class RequestTiming {
  /** The number of times that the edge has sent the request, or one of its parts, to a replica or a batcher. */
  attempts = 0;
  readonly #times: Partial<Record<Phase, Time>> = {};

  /** Adds the time of a step that has just begun to a phase, and returns that step. A step that fails counts until the response. */
  measure<Step>(phase: Phase, step: Step): Step {
    const time = (this.#times[phase] ??= { ms: 0, running: 0, sinceMs: 0 });
    if (time.running++ === 0) time.sinceMs = Date.now();
    const end = (): void => {
      if (--time.running === 0) time.ms += Date.now() - time.sinceMs;
    };
    Promise.resolve(step).then(end, () => {});
    return step;
  }

  /** Returns the phases that have taken time so far, each with its ms. */
  phases(): (readonly [name: string, ms: number])[] {
    return Object.entries(this.#times)
      .map(
        ([name, { ms, running, sinceMs }]) =>
          [name, running > 0 ? ms + Date.now() - sinceMs : ms] as const,
      )
      .filter(([, ms]) => ms > 0);
  }
}

/** Returns the timing of a request. */
export function timingOf(c: Context): RequestTiming {
  let timing = c.get("timing") as RequestTiming | undefined;
  if (timing === undefined) c.set("timing", (timing = new RequestTiming()));
  return timing;
}
