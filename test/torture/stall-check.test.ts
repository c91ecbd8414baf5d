/** Torture run: the check that a healthy majority acknowledges writes, in virtual time. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { pause } from "./pause.ts";
import { type ClusterHealth, StallCheck } from "./stall-check.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Starts a check of a cluster that is healthy, except for `health`. */
function start(health: Partial<ClusterHealth> = {}): StallCheck {
  const healthy: ClusterHealth = {
    isResponsive: async () => true,
    hasMajorityWithout: async () => true,
    describe: async () => "no leader",
  };
  const check = new StallCheck({ ...healthy, ...health }, () => {});
  void check.run(() => false);
  return check;
}

const pass = (seconds: number): Promise<unknown> => vi.advanceTimersByTimeAsync(seconds * 1000);

/** Starts to wait for a write. Returns a function that tells whether the wait has ended. */
function waitForWrite(check: StallCheck, down: string): () => boolean {
  let hasEnded = false;
  void check.waitForWrite(down).then(() => (hasEnded = true));
  return () => hasEnded;
}

test("15 s without a write are a violation", async () => {
  const check = start();
  await pass(14.9);
  expect(check.violation).toBeNull();
  await pass(0.2);
  expect(check.violation).toBe("a healthy majority has acknowledged no write for 15 s: no leader");
});

test("Each write restarts the time", async () => {
  const check = start();
  for (let n = 0; n < 5; n++) {
    await pass(14.5);
    check.noteWrite(1);
  }
  expect([check.violation, check.longestStallMs]).toEqual([null, 14_000]);
});

test("The time before and during a fault does not count after it", async () => {
  const check = start();
  await pass(10);
  void check.excuse(() => pause(60_000));
  await pass(60 + 14.5);
  expect(check.violation).toBeNull();
  await pass(1);
  expect(check.violation).not.toBeNull();
});

test("A machine that is slow twice a second causes no violation, and the wait for a write ends", async () => {
  let probes = 0;
  const check = start({ isResponsive: async () => ++probes % 5 > 0 });
  const hasEnded = waitForWrite(check, "1");
  await pass(120);
  expect([check.violation, hasEnded()]).toEqual([null, true]);
});

test("A machine that is slow now and then does not hide a stall", async () => {
  let probes = 0;
  const check = start({ isResponsive: async () => ++probes % 30 > 0 });
  await pass(30);
  expect(check.violation).not.toBeNull();
});

test("The loss of a minority excuses no stall", async () => {
  const check = start({ isResponsive: async (down) => down === "1" });
  const hasEnded = waitForWrite(check, "1");
  await pass(16);
  expect([check.violation, hasEnded()]).toEqual([expect.any(String), true]);
});

test("An outage ends with a write that began during it", async () => {
  const check = start();
  const hasEnded = waitForWrite(check, "1");
  await pass(1);
  check.noteWrite(2000);
  await pass(1);
  expect(hasEnded()).toBe(false);
  check.noteWrite(500);
  await pass(1);
  expect(hasEnded()).toBe(true);
});

test("An outage ends at once if the others have no majority", async () => {
  const hasEnded = waitForWrite(start({ hasMajorityWithout: async () => false }), "1");
  await pass(0);
  expect(hasEnded()).toBe(true);
});
