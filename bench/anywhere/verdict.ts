/**
 * Decides whether `npm run bench -- anywhere --check` passes.
 *
 * Any change of the code draws other jitter, which makes a few seeds worse and about as many better. A regression makes many more
 * seeds worse than better. Small losses could still add up over several releases, so each figure also has a wide limit, as a backstop.
 */
import { isDeepStrictEqual } from "node:util";
import type { Outcome } from "../../test/world/anywhere/first-request.ts";
import { isQuiet, type Situation } from "../../test/world/anywhere/situation.ts";

export type Outcomes = readonly Outcome[];
type Selector = (situation: Situation) => boolean;

/** The outcomes of one situation in two builds. */
type Pair = readonly [own: Outcome, other: Outcome];

/** A smaller difference between two response times counts as none. */
const minDifferenceMs = 100;

export const select = (outcomes: Outcomes, has: Selector): Outcomes =>
  outcomes.filter(({ situation }) => has(situation));

const meanOf = (outcomes: Outcomes, field: keyof Outcome): number =>
  outcomes.reduce((sum, each) => sum + Number(each[field]), 0) / Math.max(1, outcomes.length);

export const percentOf = (outcomes: Outcomes, field: keyof Outcome): number =>
  100 * meanOf(outcomes, field);

const isLone: Selector = ({ parallel }) => parallel === "1";
const hasFault: Selector = (each) => isLone(each) && each.fault !== "none";

/** The backstop is the highest share of misses, in %. It is about two standard errors above the measured share. */
export const classes: readonly { title: string; has: Selector; backstop: number }[] = [
  { title: "without a fault", has: (each) => isLone(each) && !hasFault(each), backstop: 2.7 },
  { title: "during a fault", has: hasFault, backstop: 6.6 },
  {
    title: "during a fault, existing tenant",
    has: (each) => hasFault(each) && each.tenant !== "new",
    backstop: 2.3,
  },
  {
    title: "during a fault, new tenant",
    has: (each) => hasFault(each) && each.tenant === "new",
    backstop: 30,
  },
  { title: "with 2 to 10 calls at once", has: (each) => !isLone(each), backstop: 13 },
];

/** The price of a lone call without a fault. */
export function pricesOf(outcomes: Outcomes) {
  const quiet = select(outcomes, (each) => isLone(each) && isQuiet(each));
  return [
    { title: "billed calls without a fault", value: meanOf(quiet, "calls"), backstop: 12.42 },
    {
      title: "% with another leader without a fault",
      value: percentOf(quiet, "isMoved"),
      backstop: 1,
    },
  ];
}

/** Pairs the situations that both builds have run. */
export function pairsOf(outcomes: Outcomes, others: Outcomes): Pair[] {
  const bySeed = new Map(others.map((each) => [each.situation.seed, each]));
  return outcomes.flatMap((own): Pair[] => {
    const other = bySeed.get(own.situation.seed);
    return other && isDeepStrictEqual(own.situation, other.situation) ? [[own, other]] : [];
  });
}

/** A miss is worse than any response in time, and two misses are equal. */
const isWorse = (one: Outcome, other: Outcome): boolean =>
  !other.isMissed && (one.isMissed || one.ms - other.ms >= minDifferenceMs);

/**
 * Returns the worse and the better seeds. `maxExcess` is the allowed difference of their numbers. Chance explains two standard
 * deviations of as many coin tosses: 8 worse and 2 better seeds pass, but 9 and 1 fail.
 */
function changeOf(title: string, pairs: readonly Pair[]) {
  const worse = pairs.flatMap(([own, other]) => (isWorse(own, other) ? own.situation.seed : []));
  const better = pairs.flatMap(([own, other]) => (isWorse(other, own) ? own.situation.seed : []));
  const byChance = 2 * Math.sqrt(worse.length + better.length);
  return { title, worse, better, maxExcess: Math.floor(byChance) };
}

export const changesOf = (pairs: readonly Pair[]) =>
  classes.map(({ title, has }) =>
    changeOf(
      title,
      pairs.filter(([own]) => has(own.situation)),
    ),
  );

/** Returns a line for each class that has become worse than in the other build. */
export function regressionsIn(outcomes: Outcomes, others: Outcomes): string[] {
  const pairs = pairsOf(outcomes, others);
  const lines = changesOf(pairs)
    .filter(({ worse, better, maxExcess }) => worse.length - better.length > maxExcess)
    .map(
      ({ title, worse, better }) =>
        `Regression ${title}: ${worse.length} seeds are worse, and ${better.length} better. Worse: ${worse.join()}`,
    );
  if (pairs.length < outcomes.length)
    lines.push(`The other build has run only ${pairs.length} of the ${outcomes.length} situations`);
  return lines;
}

/** Returns a line for each figure that is above its backstop. */
export function exceededBackstops(outcomes: Outcomes): string[] {
  const shares = classes.map(({ title, has, backstop }) => ({
    title: `% missed ${title}`,
    value: percentOf(select(outcomes, has), "isMissed"),
    backstop,
  }));
  return [...shares, ...pricesOf(outcomes)]
    .filter(({ value, backstop }) => value > backstop)
    .map(({ title, value, backstop }) => `${value.toFixed(2)} ${title}: the limit is ${backstop}`);
}
