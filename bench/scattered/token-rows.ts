/** The goals for access tokens and idle watchers, each with the scenarios that measure it. */
import type { TrafficLoad } from "../../test/world/applications.ts";
import { type IntervalResult, sum } from "../../test/world/traffic-results.ts";
import { revocationMs } from "../../test/world/traffic-tokens.ts";
import type { PhaseResult, TrafficEvent, TrafficResult } from "../../test/world/traffic.ts";
import { type Figure, figure, type Row } from "./rows.ts";
import { scaled } from "./scenarios.ts";

const failedPercent = (phases: readonly IntervalResult[]): number =>
  (100 * sum(phases.map(({ failedShare, calls }) => failedShare * calls))) /
  sum(phases.map(({ calls }) => calls));

const busiestOfRegistry = ({ registry }: IntervalResult): number =>
  Math.max(0, ...Object.values(registry).map(({ callsPerSecond }) => callsPerSecond));

/** Failures count in all phases, and the other figures in the last one. */
function registryFigures({ phases, series, revocations }: TrafficResult): Figure[] {
  const last = phases.at(-1)!;
  // A token that was never accepted proves nothing.
  const times = revocations.map((each) => (each.accepted > 0 ? each.acceptedUntilMs : NaN));
  return [
    figure("fail", failedPercent(phases), "%", "at most", 0),
    figure("a revoked token works for", Math.max(...times), "ms", "at most", revocationMs),
    figure("p50", last.p50Ms ?? NaN, "ms"),
    figure("p99", last.p99Ms ?? NaN, "ms"),
    figure(
      "calls a second at the busiest registry object",
      Math.round(busiestOfRegistry(last)),
      "",
    ),
    figure("in its busiest second", Math.round(Math.max(...series.map(busiestOfRegistry))), ""),
  ];
}

/** The rates before the measurement. In these 11 s, five of six isolates get their first request. */
const ramp = [
  { perSecond: 500, seconds: 3 },
  { perSecond: 1000, seconds: 3 },
  { perSecond: 2000, seconds: 3 },
  { perSecond: 3500, seconds: 2 },
];
const rampSeconds = sum(ramp.map(({ seconds }) => seconds));

interface Crowd {
  readonly tokens: number;
  readonly revoked: number;
  /** Happens after the ramp. */
  readonly event?: TrafficEvent;
}

/** A slowdown divides the isolates and the tokens as well as the rates. */
const crowd = (id: string, title: string, { tokens, revoked, event }: Crowd): Row => ({
  id: `registry-${id}`,
  title,
  slowdown: 1,
  isolates: 10_000,
  measure: async (run, conditions, seconds = 12) => {
    const scale = (count: number): number => Math.ceil(count / conditions.slowdown);
    const result = await run({
      ...scaled("mixed", [...ramp, { perSecond: 5000, seconds, event }], conditions),
      isolates: scale(conditions.isolates),
      namespaces: 50,
      access: {
        tokens: scale(tokens),
        revoked: scale(revoked),
        revocationSeconds: [-4, -1, 1].map((offset) => rampSeconds + offset),
      },
      isWarm: false,
      stepMs: 1000,
    });
    return registryFigures(result);
  },
});

const longList: Row = {
  id: "registry-quiet",
  title: "5 requests a second from 300 isolates, with 20,000 revoked tokens",
  slowdown: 1,
  isolates: 300,
  measure: async (run, conditions, seconds = 120) =>
    registryFigures(
      await run({
        load: "mixed",
        phases: [{ perSecond: 5, seconds }],
        access: { tokens: 1, revoked: 20_000, revocationSeconds: [3, Math.max(3, seconds / 2)] },
        isWarm: false,
        ...conditions,
      }),
    ),
};

export const registryRows: readonly Row[] = [
  crowd("one-token", "5,000 requests a second from 10,000 isolates, with one scoped token", {
    tokens: 1,
    revoked: 0,
  }),
  crowd(
    "many-tokens",
    "5,000 requests a second from 10,000 isolates, with 10,000 scoped tokens and 100,000 revoked ones, while the registry's leader dies",
    { tokens: 10_000, revoked: 100_000, event: "dead-registry-leader" },
  ),
  longList,
];

const check = (load: TrafficLoad, title: string): Row => ({
  id: `check-${load}`,
  title: `one ${title} a second from 30 isolates: a scoped token, compared with the root token`,
  slowdown: 1,
  isolates: 30,
  measure: async (run, conditions, seconds = 600) => {
    const measure = async (tokens: number): Promise<PhaseResult> => {
      const phases = [{ perSecond: 1, seconds }];
      return (await run({ load, phases, access: { tokens, revoked: 10 }, ...conditions }))
        .phases[0]!;
    };
    const [root, scoped] = await Promise.all([measure(0), measure(1)]);
    return [
      // Most requests need a check of their own, for which the manual states about $0.30.
      figure("rise of the price", scoped.dollars - root.dollars, "$", "at most", 0.35),
      figure(
        "rise of the median",
        (scoped.p50Ms ?? NaN) - (root.p50Ms ?? NaN),
        "ms",
        "at most",
        25,
      ),
      figure("price with the root token", root.dollars, "$"),
      figure("median with the root token", root.p50Ms ?? NaN, "ms"),
    ];
  },
});

const idleWatchers = (kind: "scoped" | "root"): Row => ({
  id: `watchers-${kind}`,
  title: `1,000 idle watchers in 300 isolates, with ${kind === "root" ? "the root" : "a scoped"} token`,
  slowdown: 1,
  isolates: 300,
  // Without token checks, the price is that of the checks of H5, of which the rarest comes every ten minutes.
  measure: async (run, conditions, seconds = kind === "root" ? 600 : 120) => {
    const { phases, lostWatchers } = await run({
      load: "gets",
      phases: [{ perSecond: 0, seconds }],
      watchers: 1000,
      access: { tokens: kind === "root" ? 0 : 1, revoked: 10 },
      // An isolate with an open stream keeps running.
      lifetimeSeconds: 1e9,
      isWarm: false,
      ...conditions,
    });
    return [
      figure("a month costs", phases[0]!.objectDollarsAMonth, "$", "at most", 15),
      figure("streams that end", lostWatchers, "", "at most", 0),
    ];
  },
});

export const tokenPriceRows: readonly Row[] = [
  check("gets", "get"),
  check("cached-gets", "cached get"),
  check("puts", "put"),
  idleWatchers("scoped"),
  idleWatchers("root"),
];
