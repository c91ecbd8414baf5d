/** Torture run: the timing of the faults. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Random } from "../../src/raft/random.ts";
import type { TortureCluster } from "./cluster.ts";
import type { Fault } from "./faults.ts";
import { pause } from "./pause.ts";
import { type FaultPlan, TortureNemesis } from "./nemesis.ts";
import { RequestGate } from "./request-gate.ts";
import { type ClusterHealth, StallCheck } from "./stall-check.ts";

let stalls: StallCheck;

beforeEach(() => {
  vi.useFakeTimers();
  stalls = new StallCheck({} as ClusterHealth, () => {});
});

afterEach(() => void vi.useRealTimers());

function createNemesis(plan: FaultPlan): TortureNemesis {
  const cluster = { ids: ["1"], leader: () => Promise.resolve(null) } as unknown as TortureCluster;
  return new TortureNemesis(cluster, new RequestGate(), stalls, new Random(1), plan, () => {});
}

test("faults overlap, except those that need a cluster without others", async () => {
  const running: string[] = [];
  const seen = new Set<string>();
  const fault = (name: string, isAlone: boolean): Fault => ({
    name,
    isAlone,
    async strike() {
      stalls.noteWrite(0);
      running.push(name);
      seen.add(running.toSorted().join(" "));
      await pause(10);
      running.splice(running.indexOf(name), 1);
    },
  });
  const plan = {
    faults: [fault("alone", true), fault("other", false)],
    atOnce: 3,
    lastMs: [0, 0],
    restMs: [0, 5],
  } as const;
  const nemesis = createNemesis(plan);
  await Promise.all([
    nemesis.run(() => seen.has("other other") && (nemesis.counts.get("alone") ?? 0) >= 5),
    vi.runAllTimersAsync(),
  ]);
  expect([...seen].filter((names) => names.includes("alone"))).toEqual(["alone"]);
});

test("after 3 s without a write, the next fault waits for one", async () => {
  const faults = [{ name: "fault", strike: () => pause(2000) }];
  const nemesis = createNemesis({ faults, atOnce: 1, lastMs: [0, 0], restMs: [0, 0] });
  void nemesis.run(() => false);
  await vi.advanceTimersByTimeAsync(20_000);
  expect(nemesis.counts.get("fault")).toBe(2);
  stalls.noteWrite(0);
  await vi.advanceTimersByTimeAsync(100);
  expect(nemesis.counts.get("fault")).toBe(3);
});
