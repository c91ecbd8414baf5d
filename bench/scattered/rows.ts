/** The goals for load from many isolates, each with the scenarios that measure it. */
import type { TrafficLoad } from "../../test/world/applications.ts";
import { sum } from "../../test/world/traffic-results.ts";
import type { PhaseResult, TrafficEvent } from "../../test/world/traffic.ts";
import type { Run } from "./scenario.ts";
import { type Conditions, failure, heavySlowdown, scaled, staircase } from "./scenarios.ts";

/** A measured value and its goal. */
export interface Figure {
  readonly name: string;
  readonly value: number;
  readonly unit: "%" | "ms" | "$" | "";
  /** Null for a figure that only informs. Its highest value counts as the worst. */
  readonly goal: Goal | null;
}

type Goal = readonly ["at least" | "at most" | "below", number];

export interface Row {
  /** The name for `--only`. */
  readonly id: string;
  readonly title: string;
  /** The slowdown unless `--slowdown` sets one. */
  readonly slowdown: number;
  /** The isolates unless `--isolates` sets a number. The default is 1,000. */
  readonly isolates?: number;
  /** The seeds unless `--seeds` sets a number. The default is 1. */
  readonly seeds?: number;
  /** @param seconds the length of the measurement, if `--seconds` sets one. */
  readonly measure: (
    run: Run,
    conditions: Conditions,
    seconds?: number,
  ) => Promise<readonly Figure[]>;
}

export const figure = (
  name: string,
  value: number,
  unit: Figure["unit"],
  ...goal: Goal | []
): Figure => ({ name, value, unit, goal: goal.length === 0 ? null : goal });

/** The results of failures and overload vary so much that one seed cannot tell a regression from chance. */
const failureSeeds = 3;

const count = (value: number): string => value.toLocaleString("en-US");

/** The percentage of requests that must succeed within 1 s: with time to spare at the replicas, and with none. */
const timelyGoals = { withReserve: 99.9, saturated: 85 } as const;

const rate = (
  load: TrafficLoad,
  title: string,
  perSecond: number,
  slowdown: number,
  replicas: keyof typeof timelyGoals = "withReserve",
): Row => ({
  id: `rate-${load}${slowdown > 1 ? "-slow" : ""}`,
  title: `${count(perSecond / slowdown)} ${title}`,
  slowdown,
  measure: async (run, conditions) => {
    const phases = [
      // Batchers need some seconds to find out that they are slow.
      { perSecond: perSecond / 2, seconds: conditions.slowdown > 1 ? 3 : 1 },
      { perSecond, seconds: conditions.slowdown > 1 ? 4 : 2.5 },
      // The queue of a slow leader grows and shrinks over several seconds.
      { perSecond, seconds: conditions.slowdown > 1 ? 10 : 2 },
    ];
    const { timelyShare, dollars } = (await run(scaled(load, phases, conditions))).phases.at(-1)!;
    return [
      figure("succeed within 1 s", 100 * timelyShare, "%", "at least", timelyGoals[replicas]),
      figure("a million cost", dollars, "$", "at most", 0.6),
    ];
  },
});

const overload: Row = {
  id: "overload",
  title: "puts at three times the peak goodput, for 4 s",
  slowdown: heavySlowdown,
  seeds: failureSeeds,
  measure: async (run, conditions) => {
    const steps = (await run(staircase(conditions))).phases;
    const peak = Math.max(1, ...steps.map(({ goodput }) => goodput));
    // The scenario divides its rates by the slowdown, which the peak includes already.
    const phase = (share: number, seconds: number) => ({
      perSecond: share * peak * conditions.slowdown,
      seconds,
    });
    const scenario = scaled(
      "puts",
      [phase(0.4, 4), phase(0.4, 1), phase(3, 4), phase(0.4, 3), phase(0.4, 2)],
      conditions,
    );
    const { phases } = await run(scenario);
    const { goodput, codes, calls } = phases[2]!;
    const others = calls - (codes["ok"] ?? 0) - (codes["overloaded"] ?? 0);
    return [
      figure("goodput ÷ peak", (100 * goodput) / peak, "%", "at least", 80),
      figure(
        "errors other than `overloaded`",
        (100 * others) / Math.max(1, calls),
        "%",
        "at most",
        0,
      ),
      figure("new terms", sum(phases.map(({ newTerms }) => newTerms)), "", "at most", 0),
      figure(
        "succeed within 1 s, from 3 s after the burst",
        100 * phases[4]!.timelyShare,
        "%",
        "at least",
        99.9,
      ),
    ];
  },
};

/** No isolate knows of batchers before the jump. */
const jump = (slowdown: number): Row => ({
  id: `jump${slowdown > 1 ? "-slow" : ""}`,
  title: `a jump from ${100 / slowdown} to ${count(2000 / slowdown)} requests a second`,
  slowdown,
  seeds: failureSeeds,
  measure: async (run, conditions) => {
    const phases = [
      { perSecond: 100, seconds: 1 },
      { perSecond: 2000, seconds: slowdown > 1 ? 14 : 5 },
    ];
    const { phases: results, series } = await run(scaled("mixed", phases, conditions));
    const lastSlow = series.findLast(({ timelyShare }) => timelyShare < 0.95);
    return [
      figure(
        "time until 95 % succeed within 1 s",
        Math.max(0, (lastSlow?.startMs ?? 0) - 500),
        "ms",
        "at most",
        3000,
      ),
      figure("fail", 100 * results[1]!.failedShare, "%", "below", 1),
    ];
  },
});

const failureTitles = {
  "dead-leader": "the leader dies",
  "hanging-leader": "the leader hangs",
  "dead-batchers": "the batchers of a region die",
  deployment: "a deployment",
} as const satisfies Partial<Record<TrafficEvent, string>>;

const survival = (event: keyof typeof failureTitles, perSecond: number, slowdown: number): Row => ({
  id: `${event}-${perSecond}${slowdown > 1 ? "-slow" : ""}`,
  title: `${failureTitles[event]} at ${count(perSecond / slowdown)} requests a second`,
  slowdown,
  seeds: failureSeeds,
  measure: async (run, conditions) => {
    const phase = (await run(failure(event, perSecond, conditions))).phases.at(-1)!;
    // The successes of the other regions would hide the gap of the region whose batchers have died.
    const gapMs = event === "dead-batchers" ? (phase.gapMsByRegion.enam ?? 0) : phase.gapMs;
    return [
      figure("longest gap", gapMs, "ms", "at most", event === "hanging-leader" ? 3500 : 2000),
      figure("fail", 100 * phase.failedShare, "%", "below", 1),
    ];
  },
});

/** Runs 100 mixed requests a second with a setting of `BATCHERS`, and without batchers. */
function besideOff(
  run: Run,
  setting: string,
  conditions: Conditions,
): Promise<[PhaseResult, PhaseResult]> {
  const phases = [3, 10].map((seconds) => ({ perSecond: 100, seconds }));
  const measure = async (BATCHERS: string): Promise<PhaseResult> =>
    (await run({ ...scaled("mixed", phases, conditions), vars: { BATCHERS } })).phases.at(-1)!;
  return Promise.all([measure(setting), measure("off")]);
}

const batchersOn: Row = {
  id: "batchers-on",
  title: "100 requests a second with `BATCHERS=on`, compared with `off`",
  slowdown: 1,
  measure: async (run, conditions) => {
    const [on, off] = await besideOff(run, "on", conditions);
    return [
      figure("rise of the median", (on.p50Ms ?? NaN) - (off.p50Ms ?? NaN), "ms", "at most", 70),
    ];
  },
};

const quiet: Row = {
  id: "quiet",
  title: "100 requests a second with `BATCHERS=auto`, compared with `off`",
  slowdown: 1,
  measure: async (run, conditions) => {
    const [auto, off] = await besideOff(run, "auto", conditions);
    const rise = (name: "dollars" | "p50Ms" | "p99Ms"): number =>
      100 * ((auto[name] ?? NaN) / (off[name] ?? NaN) - 1);
    return [
      figure("rise of the price", rise("dollars"), "%", "at most", 3),
      figure("rise of the median", rise("p50Ms"), "%", "at most", 3),
      figure("rise of p99", rise("p99Ms"), "%", "at most", 3),
    ];
  },
};

export const rateRows: readonly Row[] = [
  rate("mixed", "requests a second, a tenth of them puts", 10_000, 1),
  rate("mixed", "requests a second, a tenth of them puts", 10_000, heavySlowdown, "saturated"),
  rate("puts", "puts a second", 3000, 1),
  rate("limits", "rate limits a second", 3000, 1),
  rate("cached", "cached reads a second", 20_000, 1, "saturated"),
];

export const rows: readonly Row[] = [
  ...rateRows,
  overload,
  jump(1),
  jump(heavySlowdown),
  ...(Object.keys(failureTitles) as (keyof typeof failureTitles)[]).flatMap((event) =>
    [50, 300, 600, 3000, 8000].map((perSecond) =>
      survival(event, perSecond, perSecond > 1000 ? heavySlowdown : 1),
    ),
  ),
  // A deployment does not scale with the rate: each new isolate makes its first calls directly.
  survival("deployment", 3000, 1),
  survival("deployment", 8000, 1),
  batchersOn,
  quiet,
];
