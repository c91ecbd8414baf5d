/** Groups that take the steps of choosePlacement, for many mixtures of clients. */
import { describe, expect, test } from "vitest";
import { regions, roundTripMs } from "../../../src/base/regions.ts";
import {
  choosePlacement,
  type ClientRequests,
  type Clients,
  meanMs,
  type PlacedMember,
  type PlacementStep,
  type RoundTrips,
} from "../../../src/edge/placement/choose.ts";
import { homeRegions } from "../../../src/base/first-regions.ts";
import { Random } from "../../../src/raft/random.ts";

/** The most steps that a group may need. */
const maxSteps = 5;

class Group {
  readonly steps: PlacementStep[] = [];
  #members: readonly (PlacedMember & { readonly newUntil: number })[];
  #leader = "1";

  constructor(placement: readonly string[]) {
    this.#members = placement.map((region, i) => ({ id: String(i + 1), region, newUntil: 0 }));
  }

  /** The region of the leader first. */
  get placement(): readonly string[] {
    const isLeader = ({ id }: PlacedMember) => id === this.#leader;
    return [
      ...this.#members.filter(isLeader),
      ...this.#members.filter((member) => !isLeader(member)),
    ].map(({ region }) => region);
  }

  get replacements(): number {
    return this.steps.filter(({ type }) => type === "replace").length;
  }

  /** Takes a step if there is one, and returns it. */
  step(clients: Clients, day = 0): PlacementStep | null {
    const members = this.#members.map((member) => ({ ...member, isNew: day < member.newUntil }));
    const step = choosePlacement(members, this.#leader, clients);
    if (step === null) return null;
    this.steps.push(step);
    if (step.type === "lead") {
      this.#leader = step.id;
    } else {
      const others = this.#members.filter(({ id }) => id !== step.id);
      const id = String(this.steps.length + 10);
      this.#members = [...others, { id, region: step.region, newUntil: day + 7 }];
      this.#leader = this.#members.find(({ region }) => region === step.leaderRegion)!.id;
    }
    return step;
  }

  follow(clients: Clients): this {
    while (this.step(clients) !== null) expect(this.steps.length).toBeLessThanOrEqual(maxSteps);
    return this;
  }
}

const random = new Random(1);

/** Clients with as many writes as linearizable reads. */
const clientsIn = (...from: readonly string[]): Clients =>
  new Map(from.map((region) => [region, { writes: 1, reads: 1, nearReads: 0 }]));

/** Up to six regions with any numbers of requests. Half of them also have reads at weaker levels. */
const randomClients = (): Clients =>
  new Map(
    Array.from({ length: random.between(1, 6) }, () => [
      regions[random.between(0, regions.length - 1)]!,
      {
        writes: random.between(0, 100),
        reads: random.between(1, 100),
        nearReads: random.between(0, 1) * random.between(0, 300),
      },
    ]),
  );

const vary = (value: number, percent: number): number =>
  (value * random.between(100 - percent, 100 + percent)) / 100;

/** The same clients with counts that are up to 10 % lower or higher. */
const withNoise = (clients: Clients): Clients =>
  new Map(
    [...clients].map(([region, { writes, reads, nearReads }]) => [
      region,
      { writes: vary(writes, 10), reads: vary(reads, 10), nearReads: vary(nearReads, 10) },
    ]),
  );

function combinations<Item>(size: number, [first, ...rest]: readonly Item[]): Item[][] {
  if (size === 0) return [[]];
  if (first === undefined) return [];
  return [
    ...combinations(size - 1, rest).map((set) => ([first] as Item[]).concat(set)),
    ...combinations(size, rest),
  ];
}

/** All sets of regions with all leaders. */
const placementsOf = (size: number): readonly (readonly string[])[] =>
  combinations(size, homeRegions).flatMap((set) =>
    set.map((leader) => [leader, ...set.filter((region) => region !== leader)]),
  );

const usual = ["wnam", "enam", "weur"];

const mixtures = [
  ...regions.map((region) => clientsIn(region)),
  ...Array.from({ length: 110 }, randomClients),
];

test.each([3, 5])(
  "%i replicas get to the best regions, and no step makes requests slower",
  (size) => {
    const start = [...usual, "eeur", "apac-ne"].slice(0, size);
    const placements = placementsOf(size);
    let far = 0;
    for (const clients of mixtures) {
      const group = new Group(start);
      let ms = meanMs(start, clients);
      for (let step = group.step(clients); step !== null; step = group.step(clients)) {
        expect(step.nowMs).toBeCloseTo(ms);
        expect(step.thenMs).toBeLessThanOrEqual(ms);
        expect(meanMs(group.placement, clients)).toBeCloseTo(step.thenMs);
        expect(group.steps.length).toBeLessThanOrEqual(maxSteps);
        ms = step.thenMs;
      }
      expect(new Set(group.placement).size).toBe(size);
      const best = Math.min(...placements.map((placement) => meanMs(placement, clients)));
      if (ms > 1.1 * best && ms > best + 5) far++;
    }
    expect(far / mixtures.length).toBeLessThanOrEqual(0.01);
  },
);

test("With counts that vary by 10 %, no group returns to a placement that it has left", () => {
  for (const clients of mixtures) {
    const group = new Group(usual);
    const left = new Set<string>();
    for (let review = 0; review < 10; review++) {
      const before = group.placement.toSorted().join();
      if (group.step(withNoise(clients))?.type !== "replace") continue;
      left.add(before);
      expect(left).not.toContain(group.placement.toSorted().join());
    }
  }
});

test("Hardly any group gets slower if the true round trips differ by up to 30 %", () => {
  const changes = mixtures.flatMap((clients) => {
    const factors = new Map<string, number>();
    const trueTripMs: RoundTrips = (from, to) => {
      const pair = [from, to].toSorted().join();
      const factor = factors.get(pair) ?? vary(1, 30);
      factors.set(pair, factor);
      return factor * roundTripMs(from, to);
    };
    const { placement, steps } = new Group(usual).follow(clients);
    if (steps.length === 0) return [];
    return [meanMs(placement, clients, trueTripMs) / meanMs(usual, clients, trueTripMs)];
  });
  expect(changes.filter((change) => change > 1).length).toBeLessThanOrEqual(changes.length / 50);
});

describe("In 90 days in which clients sleep at night", () => {
  const hoursFromUtc = new Map([
    ["wnam", -8],
    ["enam", -5],
    ["weur", 1],
    ["eeur", 2],
    ["apac-se", 8],
    ["apac", 8],
    ["apac-ne", 9],
    ["oc", 10],
  ]);

  /** Requests in an hour: most at 14:00, few at night, half as many on two days a week. */
  function activity(region: string, hour: number): number {
    const local = hour + 24 + hoursFromUtc.get(region)!;
    const isFree = Math.floor(local / 24) % 7 >= 5;
    const day = Math.max(0, Math.cos((((local % 24) - 14) / 12) * Math.PI));
    return (0.05 + day) * (isFree ? 0.5 : 1);
  }

  const requestsOf = (count: number): ClientRequests => ({
    writes: count,
    reads: 2 * count,
    nearReads: 0,
  });

  test.each([
    { weur: 1, "apac-ne": 1 },
    { weur: 1, "apac-se": 1 },
    { enam: 1, "apac-ne": 1 },
    { wnam: 2, enam: 4, weur: 4, eeur: 2, "apac-se": 3, apac: 2, "apac-ne": 2, oc: 1 },
  ])("the replicas do not follow the sun: %o", (shares) => {
    const group = new Group(usual);
    const sums = new Map<string, number>();
    for (let day = 0; day < 90; day++) {
      for (const [region, share] of Object.entries(shares)) {
        const hours = Array.from({ length: 24 }, (_, i) => activity(region, day * 24 + i));
        const count = share * hours.reduce((a, b) => a + b);
        sums.set(region, 0.9 * (sums.get(region) ?? 0) + count);
      }
      const clients = new Map([...sums].map(([region, sum]) => [region, requestsOf(sum)]));
      if (day > 0) group.step(withNoise(clients), day);
    }
    expect(group.replacements).toBeLessThanOrEqual(3);
  });
});

test.each([
  [["weur", "eeur"], "eeur, enam, weur", 165, 36],
  [["apac-ne"], "apac-se, weur, apac-ne", 181, 79],
  [["apac-se", "apac", "apac-ne"], "apac-se, weur, apac-ne", 203, 76],
  [["oc"], "apac-se, weur, oc", 213, 103],
  [["wnam", "enam"], "wnam, enam, weur", 81, 81],
])("Clients in %o get replicas in %s", (from, placement, beforeMs, afterMs) => {
  const clients = clientsIn(...from);
  const group = new Group(usual).follow(clients);
  expect(group.placement.join(", ")).toBe(placement);
  expect(Math.round(meanMs(usual, clients))).toBe(beforeMs);
  expect(Math.round(meanMs(group.placement, clients))).toBe(afterMs);
});

test("Nothing changes without clients", () => {
  expect(new Group(usual).step(new Map())).toBeNull();
});
