/** The driver: backlogs of expired keys and of old history, which take many ticks. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { ClientCommand } from "../../../src/kv/command.ts";
import { allKeys } from "../../../src/kv/key-range.ts";
import { DriverHarness, get, promiseState, put } from "../../support/replica/driver-harness.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] }));
afterEach(() => void vi.useRealTimers());

const hourMs = 3_600_000;

/** The only replica of its group. */
class Bench extends DriverHarness {
  #requests = 0;

  static async start(): Promise<Bench> {
    const bench = new Bench({ voters: ["1"] });
    bench.driver.campaign();
    await bench.settle();
    return bench;
  }

  get keys(): number {
    return this.storage.state.table.count(allKeys, 9999);
  }

  get entries(): number {
    return this.driver.raft.log.last.index;
  }

  /** Writes a key several times, or several keys. */
  async putMany(count: number, fields: (i: number) => object): Promise<void> {
    const commands = Array.from({ length: count }, (_, i) => this.#named(put("a"), fields(i)));
    await this.driver.writes.write(commands);
  }

  async retain(keepMs: number | null): Promise<void> {
    await this.driver.writes.write([
      this.#named({ type: "retain", keepMs, requestId: "", floor: 0 }),
    ]);
  }

  /** Fires the alarm, late by some time. */
  async ring(lateMs = 0): Promise<void> {
    this.nowMs = Math.max(this.nowMs, this.driver.nextDeadlineMs!) + lateMs;
    this.driver.checkDeadlines();
    await this.settle();
  }

  /** Lets the pauses between ticks end. */
  async pass(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += 10) {
      this.nowMs += 10;
      vi.advanceTimersByTime(10);
      await this.settle();
    }
  }

  #named(command: ClientCommand, fields: object = {}): ClientCommand {
    return { ...command, ...fields, requestId: `r${this.#requests++}` };
  }
}

describe("While 2,000 keys expire at once,", () => {
  async function expiring(): Promise<Bench> {
    const bench = await Bench.start();
    await bench.putMany(2000, (i) => ({ key: `k${i}`, expiry: { type: "ttl", ttlMs: 1000 } }));
    await bench.ring();
    return bench;
  }

  test("requests for other keys are served between the ticks", async () => {
    const bench = await expiring();
    const { reads, writes } = bench.driver;
    expect(bench.keys).toBe(2000 - 256);
    expect(await promiseState(writes.write([put("b")]))).toMatchObject([{ type: "put" }]);
    const read = reads.readLinearizable([get("b"), get("k999")]);
    expect(await promiseState(read)).toMatchObject([{ type: "value" }, { type: "absent" }]);
    expect(bench.keys).toBeGreaterThan(1000);
    await bench.pass(100);
    expect(bench.keys).toBe(1);
  });

  test("reads of ranges share their ticks, and see no expired key", async () => {
    const bench = await expiring();
    const before = bench.entries;
    const counts = Array.from({ length: 20 }, () =>
      bench.driver.reads.readLinearizable([{ type: "count", range: allKeys }]),
    );
    await bench.pass(10);
    expect(bench.keys).toBe(2000 - 2 * 256);
    await bench.pass(100);
    for (const count of counts) expect(await promiseState(count)).toMatchObject([{ count: 0 }]);
    expect(bench.entries - before).toBe(7);
  });

  test("the alarm stays set, so that a new instance continues after a crash", async () => {
    const bench = await expiring();
    expect(bench.driver.nextDeadlineMs).toBe(bench.nowMs + 10_000);
    await bench.pass(100);
    expect(bench.takeTrace().at(-1)).toBe("arm never");
  });

  test("a replica that stops proposes no further tick", async () => {
    const bench = await expiring();
    bench.driver.stop();
    await bench.pass(100);
    expect([bench.keys, vi.getTimerCount()]).toEqual([2000 - 256, 0]);
  });
});

describe("A history", () => {
  test.each([null, 1000])("is deleted in slices after its time becomes %s", async (keepMs) => {
    const bench = await Bench.start();
    const { history } = bench.storage.state;
    await bench.retain(hourMs);
    await bench.putMany(4000, () => ({}));
    // The deletion must not wait for the end of this export, or repeat until then.
    bench.storage.state.openExport(bench.driver.machine.state);
    bench.nowMs += 1000;
    await bench.retain(keepMs);
    const before = bench.entries;
    expect(bench.driver.nextDeadlineMs).toBeLessThanOrEqual(bench.nowMs);
    await bench.ring();
    expect(history.listAfter(bench.driver.machine.state.retention!.gone, 9999)).toHaveLength(2499);
    await bench.pass(100);
    expect([bench.entries - before, bench.driver.nextDeadlineMs]).toEqual([3, null]);
  });

  test("whose cleanup is overdue costs a read no entry", async () => {
    const bench = await Bench.start();
    await bench.retain(1000);
    await bench.putMany(2, () => ({}));
    bench.nowMs += hourMs;
    const before = bench.entries;
    const read = bench.driver.reads.readLinearizable([{ type: "count", range: allKeys }]);
    expect(await promiseState(read)).toMatchObject([{ count: 1 }]);
    expect(bench.entries).toBe(before);
  });

  test("whose cleanup is late prolongs no lease", async () => {
    const bench = await Bench.start();
    await bench.retain(1000);
    await bench.putMany(2, () => ({}));
    const grant = { type: "grant", ttlMs: hourMs, requestId: "lease", floor: 0 } as const;
    await bench.driver.writes.write([grant]);
    const { leases } = bench.storage.state;
    const expiresMs = leases.nextExpiryMs();
    await bench.ring(600_000);
    expect(bench.driver.machine.nextCleanupMs).toBeNull();
    expect(leases.nextExpiryMs()).toBe(expiresMs);
  });
});

test("Records of idempotency keys get one tick, after which the storage deletes them", async () => {
  const bench = await Bench.start();
  await bench.putMany(1, () => ({ idempotency: { name: "first", fingerprint: "f" } }));
  const before = bench.entries;
  await bench.ring();
  expect(bench.driver.machine.state.nowMs).toBe(1000 + 27 * hourMs);
  bench.storage.state.idempotencyRecords.deleteUpTo(1);
  await bench.ring();
  expect([bench.entries - before, bench.driver.nextDeadlineMs]).toEqual([1, null]);
});
