import type { Region } from "../../src/base/regions.ts";
import { type Network, leaderRegion, replicaRegions } from "./network.ts";
import type { Store } from "./store.ts";

export interface Scenario {
  readonly title: string;
  /** Scenarios with puts measure latency, and those with increments measure failures. Half of the calls are gets. */
  readonly write: "put" | "increment";
  /** The measured time in a full run. */
  readonly seconds: number;
  /** The calls of all clients to all namespaces. */
  readonly perSecond: number;
  /** With "new" or "sleeping", each call has a namespace of its own, which does not exist yet or is asleep. */
  readonly namespaces: number | "new" | "sleeping";
  readonly timeoutMs: number;
  readonly clientRegions: readonly Region[];
  /** True if each call of quorumkv has a client and an isolate that know nothing of its namespace. */
  readonly isAlwaysNew?: boolean;
  /** Begins with the measurement, and lasts to its end. */
  readonly fault?: (network: Network, stores: readonly Store[]) => void;
}

const usual = {
  write: "increment",
  seconds: 30,
  perSecond: 12,
  namespaces: 1,
  timeoutMs: 2000,
  clientRegions: replicaRegions,
} as const;

const freezeLeader: Scenario["fault"] = (_, stores) =>
  stores.forEach((store) => store.freezeLeader());

const firstPuts = {
  ...usual,
  write: "put",
  clientRegions: ["enam", "weur", "apac"],
  isAlwaysNew: true,
} as const;

/** With the time to start each scenario and create its namespaces, a full run must stay below 9 minutes. */
export const scenarios: Readonly<Record<string, Scenario>> = {
  busy: { ...usual, title: "12 calls a second", write: "put", seconds: 35 },
  // A group sleeps between its calls. Many groups give enough samples in a short time.
  rare: {
    ...usual,
    title: "a call every 5 s",
    write: "put",
    seconds: 40,
    perSecond: 6,
    namespaces: 30,
  },
  first: {
    ...firstPuts,
    title: "a call every 5 s, each from a new isolate",
    seconds: 25,
    perSecond: 6,
    namespaces: 30,
  },
  new: {
    ...firstPuts,
    title: `first call to a new namespace, ${leaderRegion} frozen`,
    perSecond: 3,
    namespaces: "new",
    fault: freezeLeader,
  },
  sleeping: {
    ...firstPuts,
    title: `first call to a sleeping namespace, ${leaderRegion} frozen`,
    perSecond: 3,
    namespaces: "sleeping",
    fault: freezeLeader,
  },
  kill: {
    ...usual,
    title: "leader killed",
    fault: (_, stores) => stores.forEach((store) => store.killLeader()),
  },
  freeze: { ...usual, title: "leader frozen", fault: freezeLeader },
  slow: {
    ...usual,
    title: `links of ${leaderRegion} 0.7 s slow`,
    fault: (network) => (network.slow = { region: leaderRegion, extraMs: 700 }),
  },
  cut: {
    ...usual,
    title: `link ${leaderRegion}–wnam cut`,
    fault: (network) => (network.cut = [leaderRegion, "wnam"]),
  },
  distant: {
    ...usual,
    title: "no fault, clients in oc, timeout 500 ms",
    seconds: 15,
    timeoutMs: 500,
    clientRegions: ["oc", "oc", "oc"],
  },
};
