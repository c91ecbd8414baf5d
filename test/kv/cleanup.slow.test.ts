import { expect, test, vi } from "vitest";
import type { ClientCommand } from "../../src/kv/command.ts";
import { StateMachineHarness } from "../support/kv/state-machine-harness.ts";

const hourMs = 3_600_000;
const startMs = 1_000_000;

/** A state machine whose entries all begin with a tick. */
class CleanupHarness extends StateMachineHarness {
  nowMs = startMs;

  tickAt(nowMs: number, ...commands: ClientCommand[]): void {
    this.nowMs = nowMs;
    this.apply({ type: "tick", nowMs }, ...commands);
  }

  retain(keepMs: number | null): void {
    const { sequence: floor } = this.state;
    this.tickAt(this.nowMs, { type: "retain", keepMs, requestId: `retain ${floor}`, floor });
  }

  /** Writes one key several times. */
  put(times: number): void {
    this.tickAt(this.nowMs, ...Array.from({ length: times }, () => this.command("put a 1")));
  }

  putIdempotently(name: string): void {
    const idempotency = { name, fingerprint: "f" };
    this.tickAt(this.nowMs, { ...this.command("put a 1"), idempotency });
  }

  /** Applies ticks while one is due. Returns their number. */
  tickWhileDue(): number {
    let ticks = 0;
    for (; ticks < 20 && (this.machine.nextExpiryMs ?? Infinity) <= this.nowMs; ticks++)
      this.tickAt(this.nowMs);
    return ticks;
  }
}

test.each([
  [1000, 2000],
  [24 * hourMs, 27 * hourMs],
])("A history of %i ms needs a tick %i ms after a replacement", (keepMs, dueMs) => {
  const harness = new CleanupHarness();
  const { machine } = harness;
  harness.retain(keepMs);
  harness.put(1);
  expect(machine.nextExpiryMs).toBeNull();
  harness.put(1);
  expect(machine.nextExpiryMs).toBe(startMs + dueMs);
  expect(machine.nextGarbageMs).toBe(startMs + keepMs);
  expect([machine.nextKeyExpiryMs, machine.nextTtlExpiryMs]).toEqual([null, null]);
  harness.tickAt(startMs + dueMs);
  expect(machine.nextExpiryMs).toBeNull();
});

test.each([null, 1000])("Ticks are due at once after the retention time becomes %s", (keepMs) => {
  const harness = new CleanupHarness();
  harness.retain(hourMs);
  harness.put(4000);
  harness.tickAt(startMs + 1000);
  harness.retain(keepMs);
  expect(harness.tickWhileDue()).toBe(3);
  expect(harness.storage.state.history.listAfter(0, 1)).toEqual([]);
  expect(harness.machine.nextExpiryMs).toBeNull();
});

test("A revision with more rows than a tick deletes causes no loop of ticks", () => {
  const harness = new CleanupHarness();
  harness.retain(hourMs);
  harness.put(1);
  const { history, table } = harness.storage.state;
  for (let i = 0; i < 1600; i++)
    history.add({ key: `k${i}`, row: table.get("a")!, untilRevision: 1, untilMs: startMs });
  harness.retain(null);
  expect(harness.tickWhileDue()).toBe(1);
});

test("Records of idempotency keys need a tick every three hours until they are deleted", () => {
  const harness = new CleanupHarness();
  const { machine } = harness;
  harness.put(1);
  expect(machine.nextExpiryMs).toBeNull();
  harness.putIdempotently("first");
  expect(machine.nextExpiryMs).toBe(startMs + 27 * hourMs);
  expect(machine.nextGarbageMs).toBe(startMs + 24 * hourMs);
  harness.tickAt(startMs + 27 * hourMs);
  expect([machine.nextExpiryMs, machine.nextGarbageMs]).toEqual([startMs + 30 * hourMs, null]);
  harness.storage.state.idempotencyRecords.deleteUpTo(1);
  harness.tickAt(startMs + 30 * hourMs);
  expect(machine.nextExpiryMs).toBeNull();
});

test("A replica that has deleted its expired records needs no tick after a refresh", () => {
  const harness = new CleanupHarness();
  harness.putIdempotently("first");
  harness.tickAt(startMs + 27 * hourMs);
  expect(harness.machine.nextExpiryMs).not.toBeNull();
  harness.storage.state.idempotencyRecords.deleteUpTo(1);
  harness.machine.refreshCleanup();
  expect(harness.machine.nextExpiryMs).toBeNull();
});

test("The deletion of the namespace leaves nothing to clean up", () => {
  const harness = new CleanupHarness();
  harness.retain(hourMs);
  harness.put(2);
  harness.putIdempotently("first");
  expect(harness.machine.nextExpiryMs).not.toBeNull();
  harness.apply({ type: "deleteNamespace", requestId: "d", floor: harness.state.sequence });
  expect(harness.machine.nextExpiryMs).toBeNull();
});

test("The time of the next cleanup is known without a read after each entry", () => {
  const harness = new CleanupHarness();
  harness.retain(hourMs);
  harness.put(2);
  harness.putIdempotently("first");
  const { nextExpiryMs } = harness.machine;
  harness.tickAt(startMs + 5, harness.command("put a 2"));
  const { history, idempotencyRecords } = harness.storage.state;
  const spies = [vi.spyOn(history, "listAfter"), vi.spyOn(idempotencyRecords, "oldest")];
  expect(harness.machine.nextExpiryMs).toBe(nextExpiryMs);
  for (const spy of spies) expect(spy).not.toHaveBeenCalled();
});
