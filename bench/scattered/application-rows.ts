/** The loads of whole applications. Unlike those of rows.ts, their rates are not divided by the slowdown. */
import type { TrafficLoad } from "../../test/world/applications.ts";
import { sum } from "../../test/world/traffic-results.ts";
import type { Phase, PhaseResult } from "../../test/world/traffic.ts";
import { type Figure, figure, type Row } from "./rows.ts";
import { heavySlowdown } from "./scenarios.ts";

interface Offered {
  readonly load: TrafficLoad;
  readonly title: string;
  readonly perSecond: number;
  /** The gets a second beside the load. */
  readonly gets?: number;
}

const rowOf = (
  id: string,
  title: string,
  { load, gets = 0 }: Pick<Offered, "load" | "gets">,
  phases: readonly Phase[],
  figures: (results: readonly PhaseResult[]) => Figure[],
): Row => ({
  id: `app-${id}`,
  title: gets === 0 ? title : `${title}, with ${gets} gets`,
  slowdown: heavySlowdown,
  isolates: 500,
  measure: async (run, conditions) =>
    figures((await run({ load, gets, phases, ...conditions })).phases),
});

const succeed = (failedShare: number): number => 100 * (1 - failedShare);

const titleOf = ({ title, perSecond }: Offered, factor = 1): string =>
  `${(factor * perSecond).toLocaleString("en-US")} ${title}`;

/** The first phase lets the batchers find out that they are slow. */
const steady = (offered: Offered): Row =>
  rowOf(
    offered.load,
    titleOf(offered),
    offered,
    [4, 10].map((seconds) => ({ perSecond: offered.perSecond, seconds })),
    ([, phase]) => [
      figure("succeed", succeed(phase!.failedShare), "%", "at least", 99),
      figure("median", phase!.p50Ms ?? NaN, "ms"),
      figure("gets within 1 s", 100 * phase!.gets.timelyShare, "%", "at least", 95),
    ],
  );

const tripled = (offered: Offered): Row =>
  rowOf(
    `tripled-${offered.load}`,
    `${titleOf(offered, 3)} for 10 s`,
    { ...offered, gets: offered.gets ?? 50 },
    [
      { perSecond: offered.perSecond, seconds: 4 },
      { perSecond: 3 * offered.perSecond, seconds: 10 },
      { perSecond: offered.perSecond, seconds: 3 },
      { perSecond: offered.perSecond, seconds: 2 },
    ],
    (phases) => [
      figure("gets succeed", succeed(phases[1]!.gets.failedShare), "%", "at least", 95),
      figure("new terms", sum(phases.map(({ newTerms }) => newTerms)), "", "at most", 0),
      figure(
        "all succeed from 3 s afterwards",
        succeed(phases[3]!.failedShare),
        "%",
        "at least",
        99,
      ),
    ],
  );

const event = (id: string, title: string, load: TrafficLoad, before: Phase, after: Phase): Row =>
  rowOf(id, title, { load }, [before, after], ([, phase]) => [
    figure("longest gap", phase!.gapMs, "ms", "at most", 2000),
    figure("fail", 100 * phase!.failedShare, "%", "below", 1),
  ]);

const shop: Offered = { load: "shop", title: "operations of a shop", perSecond: 600 };
const lists: Offered = {
  load: "lists",
  title: "lists and counts of 10 keys",
  perSecond: 500,
  gets: 100,
};
const locks: Offered = { load: "locks", title: "locks", perSecond: 180, gets: 50 };

const others: readonly Offered[] = [
  { load: "sessions", title: "reads and writes of sessions", perSecond: 1000 },
  { load: "queue", title: "jobs of a queue", perSecond: 20, gets: 50 },
  { load: "transactions", title: "transactions of four puts", perSecond: 250, gets: 50 },
  { load: "long-lists", title: "lists of 1,000 keys", perSecond: 12, gets: 50 },
  { load: "large-values", title: "gets and puts of 100 KiB", perSecond: 60, gets: 50 },
];

export const steadyRows: readonly Row[] = [shop, lists, locks, ...others].map(steady);

export const applicationRows: readonly Row[] = [
  ...steadyRows,
  ...[shop, lists, locks].map(tripled),
  event(
    "deployment",
    "a deployment at 600 small requests",
    "mixed",
    { perSecond: 600, seconds: 3 },
    { perSecond: 600, seconds: 5, event: "deployment" },
  ),
  event(
    "jump",
    "a jump from 25 to 500 small requests",
    "mixed",
    { perSecond: 25, seconds: 1 },
    { perSecond: 500, seconds: 5 },
  ),
  event(
    "dead-leader",
    "the leader dies at 400 reads and writes of sessions",
    "sessions",
    { perSecond: 400, seconds: 4 },
    { perSecond: 400, seconds: 10, event: "dead-leader" },
  ),
];
