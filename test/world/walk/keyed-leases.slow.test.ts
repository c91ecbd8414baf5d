/** A walk with many retries of locks and leases, and with puts at named replicas. Otherwise only the seeds above 100 have them. */
import { expect, test } from "vitest";
import { Walk } from "./walk.ts";

const plan = {
  isSparse: false,
  leaseWeight: 100,
  keyedLeasePercent: 70,
  namedReplicaPercent: 50,
  ttls: [1000, 2000, 5000, 15_000],
  largePercent: 0,
};

const events = [
  "replayed locks",
  "retries that found their lock gone",
  "renewals with an id",
  "puts at a named replica",
];

test("In a walk, a retry reports a lock or renews a lease only while it is held", async () => {
  let missing = events;
  // Chance decides which events a walk has.
  for (let seed = 1; seed <= 4 && missing.length > 0; seed++) {
    const { findings, counts } = await new Walk(seed, null, "auto", plan).run();
    expect(findings).toEqual([]);
    missing = missing.filter((event) => !(counts[event]! > 0));
  }
  expect(missing).toEqual([]);
}, 120_000);
