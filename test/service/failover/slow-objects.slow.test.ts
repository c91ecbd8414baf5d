/** A stall ends with its cause, although the clients never stop sending. */
import { describe, expect, test } from "vitest";
import { runSlowMinute, type SlowMinute, slownesses } from "./slow-objects.ts";

/** The timers of the torture test. */
const shortTimers = { HEARTBEAT_MS: "100", ELECTION_MIN_MS: "400", ELECTION_MAX_MS: "800" };

async function expectRecovery(
  options: Pick<SlowMinute, "slowness"> & Partial<SlowMinute>,
): Promise<void> {
  const recovery = await runSlowMinute({ ms: 6000, clients: 6, everyMs: 2000, ...options });
  expect(recovery.problems).toEqual([]);
  expect(recovery.failedShare).toBeGreaterThan(0.8);
  expect(recovery.resumedMs).toBeLessThan(15_000);
  expect(recovery.lastFailureMs).toBeLessThan(15_000);
}

describe.each(["off", "on"])("With batchers %s, writes resume within 15 s", (BATCHERS) => {
  test("after a minute of long queues", () =>
    expectRecovery({ slowness: "threads", vars: { BATCHERS } }));

  test.each(Object.keys(slownesses) as SlowMinute["slowness"][])(
    "after a minute of the slowness '%s', with the usual and with short timers",
    { tags: "long" },
    async (slowness) => {
      await expectRecovery({ slowness, seed: 2, vars: { BATCHERS } });
      await expectRecovery({ slowness, ms: 3000, seed: 3, vars: { BATCHERS, ...shortTimers } });
    },
  );

  test("at objects that need 20 ms for a call even afterwards", { tags: "long" }, () =>
    expectRecovery({
      slowness: "refusing threads",
      clients: 12,
      everyMs: 1000,
      slowdown: 20,
      vars: { BATCHERS },
    }),
  );
});

// The puts alone nearly fill the leader's thread, but are too few for it to report load.
test.each([4, 5, 7])(
  "[W3] Writes resume at objects that need 30 ms for a call even afterwards (seed %d)",
  { tags: "long" },
  (seed) =>
    expectRecovery({
      slowness: "threads",
      ms: 1000,
      clients: 12,
      everyMs: 1000,
      slowdown: 30,
      seed,
      vars: { BATCHERS: "off" },
    }),
);
