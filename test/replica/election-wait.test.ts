/** Client requests that reach a replica during its election. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { asTerm } from "../../src/raft/types.ts";
import { executeBatch } from "../support/replica/active-member.ts";
import { get, DriverHarness, put } from "../support/replica/driver-harness.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] }));
afterEach(() => void vi.useRealTimers());

test("They are executed as soon as the replica leads", async () => {
  const bench = new DriverHarness();
  bench.driver.campaign(true);
  const results = executeBatch(bench.driver, [put("a"), get()]);
  await bench.settle();
  const vote = { from: "2", to: "1", term: asTerm(1), granted: true } as const;
  bench.driver.receiveResponse([{ type: "requestVoteResponse", ...vote }]);
  await bench.settle();
  bench.accept("2", 1);
  await bench.settle();
  bench.accept("2", 2, 9);
  expect((await results).map(({ type }) => type)).toEqual(["put", "value"]);
  expect(vi.getTimerCount()).toBe(0);
});

test("They are refused without an effect if the election takes long", async () => {
  const bench = new DriverHarness({ config: { electionMinMs: 150 } });
  bench.driver.campaign();
  const results = executeBatch(bench.driver, [put("a"), get()]);
  await vi.advanceTimersByTimeAsync(74);
  const refusal = { type: "notLeader", leader: null };
  expect(await Promise.race([results, Promise.resolve("waiting")])).toBe("waiting");
  await vi.advanceTimersByTimeAsync(1);
  expect(await results).toEqual([refusal, refusal]);
});

test("They are refused at once if another replica wins", async () => {
  const bench = new DriverHarness();
  bench.driver.campaign();
  const results = executeBatch(bench.driver, [get()]);
  await bench.settle();
  bench.depose(1);
  expect(await results).toEqual([{ type: "notLeader", leader: "2" }]);
  expect(vi.getTimerCount()).toBe(0);
});
