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

test("In a walk, a retry reports a lock or renews a lease only while it is held", async () => {
  const { findings, counts } = await new Walk(1, null, "auto", plan).run();
  expect(findings).toEqual([]);
  expect(counts["replayed locks"]).toBeGreaterThan(0);
  expect(counts["retries that found their lock gone"]).toBeGreaterThan(0);
  expect(counts["renewals with an id"]).toBeGreaterThan(0);
  expect(counts["puts at a named replica"]).toBeGreaterThan(0);
}, 120_000);
