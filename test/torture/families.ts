import { batcherFaults } from "./batcher-faults.ts";
import type { BatcherMode } from "./cluster.ts";
import { depositions } from "./depositions.ts";
import {
  type Fault,
  faultsFor,
  killOne,
  lossyLinks,
  majorityAlone,
  minorityAlone,
  rareRequests,
  slowOne,
  stopOne,
} from "./faults.ts";
import type { FaultPlan } from "./nemesis.ts";
import { outages } from "./outages.ts";

/** Faults of one kind each, and one family with all of them. */
export const families = {
  simple: { faults: [] },
  unreliable: { faults: [lossyLinks] },
  crash: { faults: [killOne] },
  slow: { faults: [slowOne] },
  partition: { faults: [majorityAlone, minorityAlone] },
  deposed: { faults: depositions },
  outage: { faults: outages },
  batchers: { faults: [...batcherFaults, killOne, lossyLinks], atOnce: 2 },
  advanced: { faults: [lossyLinks, killOne, majorityAlone, minorityAlone, stopOne], atOnce: 2 },
} as const satisfies Record<string, { faults: readonly Fault[]; atOnce?: number }>;

export type Family = keyof typeof families;

export const familyNames = Object.keys(families) as readonly Family[];

/** The order of the faults of a family. */
export function faultPlanOf(family: Family): FaultPlan {
  const { faults, atOnce = 1 }: { faults: readonly Fault[]; atOnce?: number } = families[family];
  return { faults, atOnce, lastMs: [500, 4000], restMs: [200, 2000] };
}

/** All faults, up to two at a time. */
export function fullPlan(replicas: number, batchers: BatcherMode): FaultPlan {
  const repeated = [1, 2, 3].flatMap(() => depositions.concat(rareRequests));
  return {
    faults: [
      ...faultsFor(replicas),
      ...(replicas === 1 ? [] : [...repeated, ...outages]),
      ...(batchers === "off" ? [] : [1, 2, 3].flatMap(() => batcherFaults)),
    ],
    atOnce: 2,
    lastMs: [300, 2500],
    restMs: [200, 2500],
  };
}
