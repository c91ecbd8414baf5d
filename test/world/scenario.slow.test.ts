/** The runner of scenarios itself. Tests of the store's availability are in test/service/failover. */
import { expect, test } from "vitest";
import { plainWorker } from "../../bench/scattered/plain-object.ts";
import { runScenario, type Scenario } from "./scenario.ts";
import type { World } from "./world.ts";

const short: Scenario = { perSecond: 1, seconds: 20, isolates: 3 };

test.each(["increment", "collection-put", "transact", "lock", "job"] as const)(
  "Without a fault, no %s fails",
  async (write) => {
    const result = await runScenario({ ...short, write, writeShare: 1, timeout: "5s" });
    expect(result).toMatchObject({
      early: { failures: [] },
      late: { failures: [] },
      newTerms: 0,
      errors: [],
    });
    expect(result.late.writeMs.p50).toBeGreaterThan(70);
    expect(result.jobMs.p50 > 0).toBe(write === "job");
  },
);

test.each(["100", "-100"])("A run fails if its counter is set to %s", async (body) => {
  const onFault = (world: World): void => void world.succeed("enam", "PUT", "/keys/n", { body });
  await expect(runScenario({ ...short, seconds: 2, onFault })).rejects.toThrow(/shop has applied/);
});

test("Each call of a new tenant has a namespace of its own", async () => {
  const { calls, early } = await runScenario({ ...short, seconds: 5, hasNewTenants: true });
  expect(calls.length).toBeGreaterThan(1);
  expect(calls.map(({ namespace }) => namespace)).toEqual(calls.map((_, i) => `new-${i}`));
  expect(early.failures).toEqual([]);
});

test("A run fails if the counter of a new tenant is wrong", async () => {
  const onFault = (world: World): void =>
    void world.succeed("enam", "PUT", "/v1/ns/new-0/keys/n", { body: "-100" });
  await expect(runScenario({ ...short, seconds: 5, hasNewTenants: true, onFault })).rejects.toThrow(
    /new-0 has applied/,
  );
});

test("A run fails if a degradation meets no call", async () => {
  const faults = [{ from: "oc", to: "enam", kind: "loss", degree: 1 }] as const;
  await expect(runScenario({ ...short, seconds: 2, faults })).rejects.toThrow(/met no call/);
});

test("Each tenant has a plain object, whose calls fail only while its fault lasts", async () => {
  let names: string[] = [];
  const { early, late, billedPerCall } = await runScenario({
    ...short,
    tenants: 2,
    worker: plainWorker,
    faults: [{ region: "enam", kind: "silent", toSeconds: 15 }],
    onFault: (world) => (names = [...world.objects.keys()]),
  });
  expect(names).toEqual(["shop/1", "shop-1/1"]);
  expect(early.failedShare).toBeGreaterThan(0.8);
  expect(late).toMatchObject({ failures: [], count: expect.toSatisfy((count) => count > 0) });
  expect(billedPerCall).toBeLessThan(1);
});
