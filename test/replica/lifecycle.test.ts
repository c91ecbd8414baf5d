import { describe, expect, test } from "vitest";
import { type BootEvent, decideBoot } from "../../src/replica/lifecycle.ts";
import { DriverHarness } from "../support/replica/driver-harness.ts";

const batch = (facts = {}): BootEvent => ({
  type: "batch",
  canServeLocally: false,
  hasInterruptedWrite: false,
  isLeader: false,
  ...facts,
});
const peer = (hasMessages: boolean, hasQuiesceFlag: boolean): BootEvent => ({
  type: "peer",
  hasMessages,
  hasQuiesceFlag,
});
const alarm = (facts = {}): BootEvent => ({
  type: "alarm",
  isOnlyForSlowTasks: false,
  isForExpiry: false,
  isLeader: false,
  ...facts,
});

/** The event, and the decisions of a passive instance that may and may not write. */
const table = [
  ["a local read", batch({ canServeLocally: true }), "bootIfGroupIsActive", "serve"],
  [
    "a local read at the leader",
    batch({ canServeLocally: true, isLeader: true }),
    "bootIfGroupIsActive",
    "serve",
  ],
  [
    "a local read after an interrupted write",
    batch({ canServeLocally: true, hasInterruptedWrite: true }),
    "boot",
    "serve",
  ],
  ["a write at the leader", batch({ isLeader: true }), "bootQuiescent", "refuse"],
  ["a write at a follower", batch(), "boot", "refuse"],
  ["a greeting", peer(false, false), "serve", "refuse"],
  ["a quiescent write", peer(true, true), "bootQuiescent", "refuse"],
  ["a heartbeat", peer(true, false), "boot", "refuse"],
  ["an alarm for a slow task", alarm({ isOnlyForSlowTasks: true }), "serve", "refuse"],
  ["an alarm for a follower's watch", alarm({ isForExpiry: true }), "serve", "refuse"],
  [
    "an alarm for a leader's watch",
    alarm({ isForExpiry: true, isLeader: true }),
    "bootQuiescent",
    "refuse",
  ],
  ["an early alarm of a leader", alarm({ isLeader: true }), "bootQuiescent", "refuse"],
  ["an alarm for a timer", alarm(), "boot", "refuse"],
] as const;

describe("The decision to boot", () => {
  test.each(table)("for %s", (_, event, ifWritable, ifReadOnly) => {
    for (const phase of ["loaded", "replayed"] as const) {
      expect(decideBoot({ phase, mayWrite: true }, event)).toBe(ifWritable);
      expect(decideBoot({ phase, mayWrite: false }, event)).toBe(ifReadOnly);
    }
    for (const phase of ["running", "stopped"] as const)
      expect(decideBoot({ phase, mayWrite: true }, event)).toBe("serve");
  });
});

describe("The phase", () => {
  test("only advances", () => {
    const { driver } = new DriverHarness();
    const phases = [
      () => {},
      () => driver.replay(),
      () => driver.boot(),
      () => driver.replay(),
      () => driver.stop(),
      () => driver.boot(),
    ].map((event) => (event(), driver.phase));
    expect(phases).toEqual(["loaded", "replayed", "running", "running", "stopped", "stopped"]);
  });
});
