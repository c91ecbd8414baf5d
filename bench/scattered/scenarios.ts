/**
 * The scenarios of the rows. Their rates hold for objects that need 1 ms for a call. A slowdown
 * divides the rates, so that the objects are equally full and the run needs fewer requests.
 */
import type { TrafficLoad } from "../../test/world/applications.ts";
import type { Phase, TrafficEvent } from "../../test/world/traffic.ts";
import type { Scenario } from "./scenario.ts";

export interface Conditions {
  readonly slowdown: number;
  readonly isolates: number;
  readonly seed: number;
}

export const scaled = (
  load: TrafficLoad,
  phases: readonly Phase[],
  conditions: Conditions,
): Scenario => ({
  load,
  phases: phases.map((phase) => ({ ...phase, perSecond: phase.perSecond / conditions.slowdown })),
  stepMs: 500,
  ...conditions,
});

/** The rates of `staircase`. Batchers are in use from the first one on, also with the heavy slowdown. */
const stairs = [800, 1600, 3000, 4500, 6000];

/** The default slowdown of the scenarios with many requests. */
export const heavySlowdown = 4;

/** Raises the rate of puts every two seconds. */
export const staircase = (conditions: Conditions): Scenario =>
  scaled(
    "puts",
    stairs.map((perSecond) => ({ perSecond, seconds: 2 })),
    conditions,
  );

/** Mixed traffic, whose last phase begins with the event. */
export const failure = (event: TrafficEvent, perSecond: number, conditions: Conditions): Scenario =>
  scaled(
    "mixed",
    [
      { perSecond, seconds: conditions.slowdown > 1 ? 5 : 1.5 },
      { perSecond, seconds: 4, event },
    ],
    conditions,
  );
