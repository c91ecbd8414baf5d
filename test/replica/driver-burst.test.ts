/** An overloaded leader still sends its heartbeats on time. */
import { expect, test } from "vitest";
import { executeBatch } from "../support/replica/active-member.ts";
import { DriverHarness, put } from "../support/replica/driver-harness.ts";

const heartbeatMs = 50;

/**
 * A leader that receives a call with 256 puts every 10 ms for two seconds, and the longest silence
 * towards each follower.
 */
async function besieged(
  maxInFlightEntries: number,
  answer: (bench: DriverHarness, ms: number) => void,
) {
  const bench = new DriverHarness({ maxInFlightEntries });
  await bench.lead();
  const heardMs = new Map([
    ["2", 0],
    ["3", 0],
  ]);
  let silentMs = 0;
  for (let ms = 0; ms < 2000; ms += 10) {
    bench.nowMs += 10;
    void executeBatch(
      bench.driver,
      Array.from({ length: 256 }, (_, i) => put(`k${i}`, `${ms}-${i}`)),
    );
    for (const { to } of bench.sent.splice(0)) heardMs.set(to, ms);
    silentMs = Math.max(silentMs, ...[...heardMs.values()].map((heard) => ms - heard));
    answer(bench, ms);
    await bench.settle();
  }
  return { silentMs, role: bench.driver.raft.role, term: bench.driver.raft.term };
}

test("an overloaded leader sends every heartbeat on time, and keeps its leadership", async () => {
  const answered = await besieged(2, (bench, ms) => {
    if (ms % 100 === 0) bench.accept("2", bench.driver.raft.log.last.index);
  });
  expect(answered).toMatchObject({ role: "leader", term: 1 });
  expect(answered.silentMs).toBeLessThanOrEqual(heartbeatMs);
});

test("an overloaded leader steps down when no quorum responds", async () => {
  const { role } = await besieged(2, () => {});
  expect(role).not.toBe("leader");
});
