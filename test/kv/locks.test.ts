/** State machine: locks, with holders that have a name and others. */
import { expect, test } from "vitest";
import type { ClientCommand, Expiry } from "../../src/kv/command.ts";
import type { CommandResult } from "../../src/kv/result.ts";
import { StateMachineHarness, utf8 } from "../support/kv/state-machine-harness.ts";

type Draft = ClientCommand extends infer T
  ? T extends ClientCommand
    ? Omit<T, "requestId" | "floor">
    : never
  : never;

/** A store with the key `job`, whose lock is named `j`. */
class Locks {
  readonly harness = new StateMachineHarness();
  #requests = 0;

  run(draft: Draft, nowMs = 1000): CommandResult {
    const requestId = `r${this.#requests++}`;
    const command = { ...draft, requestId, floor: this.harness.state.sequence } as ClientCommand;
    return this.harness.apply({ type: "tick", nowMs }, command)[0]!;
  }

  acquire(holder: string | null, nowMs?: number): CommandResult {
    const content = { value: utf8("me"), contentType: null, ttlMs: 500 };
    return this.run({ type: "acquireLock", key: "job", ...content, lock: "j", holder }, nowMs);
  }

  /** Acquires the lock, and returns its token and lease. */
  hold(holder: string | null): { readonly token: number; readonly lease: string } {
    const result = this.acquire(holder);
    if (result.type !== "locked") throw new Error(`the lock is not free: ${result.type}`);
    return { token: result.revision, lease: result.lease };
  }

  release(token: number, keepsOtherKeys = false): CommandResult {
    return this.run({ type: "releaseLock", key: "job", token, lock: "j", keepsOtherKeys });
  }

  renew(token: number, { keepsOtherKeys = false, nowMs = 1000 } = {}): CommandResult {
    return this.run({ type: "renewLock", key: "job", token, keepsOtherKeys }, nowMs);
  }

  put(key: string, expiry?: Expiry): void {
    const value = { value: utf8("1"), contentType: null, ...(expiry && { expiry }) };
    expect(this.run({ type: "put", key, ...value })).toMatchObject({ type: "put" });
  }

  get leases(): readonly string[] {
    return this.harness.storage.state.leases.listByPrefix("");
  }
}

test("The release of a deleted lock names its lease, and has the state hash of release 0.4", () => {
  const locks = new Locks();
  const { token, lease } = locks.hold("ann");
  locks.run({ type: "delete", key: "job" });
  const mismatch = { type: "mismatch", current: null, revision: 2 };
  expect(locks.release(token)).toEqual({ ...mismatch, lease });
  expect(locks.harness.state.hash).toBe("2.a3a81ab000796f31");
  expect(locks.release(token)).toEqual(mismatch);
});

test("A deleted lock stays closed until its named holder has released it", () => {
  const locks = new Locks();
  const { token, lease } = locks.hold("ann");
  locks.run({ type: "delete", key: "job" });
  const closed = { type: "mismatch", current: null, revision: 2, lease };
  expect(locks.acquire("bob")).toEqual(closed);
  expect(locks.acquire(null)).toEqual(closed);
  expect(locks.renew(token)).toMatchObject({ type: "mismatch", current: null });
  expect(locks.acquire("bob")).toEqual(closed);
  expect(locks.release(token)).toMatchObject({ type: "mismatch", current: null });
  expect(locks.acquire("bob")).toMatchObject({ type: "locked" });
});

test("A deleted lock is free when the time of its named holder is over", () => {
  const locks = new Locks();
  locks.hold("ann");
  locks.run({ type: "delete", key: "job" });
  expect(locks.acquire("bob", 1499)).toMatchObject({ type: "mismatch" });
  expect(locks.acquire("bob", 1500)).toMatchObject({ type: "locked" });
});

test("An earlier holder cannot free a deleted lock", () => {
  const locks = new Locks();
  const earlier = locks.hold("ann");
  locks.release(earlier.token);
  locks.hold("ann");
  locks.run({ type: "delete", key: "job" });
  locks.release(earlier.token);
  expect(locks.acquire("bob")).toMatchObject({ type: "mismatch" });
});

test("A deleted lock of a holder without a name is free", () => {
  const locks = new Locks();
  locks.hold(null);
  locks.run({ type: "delete", key: "job" });
  expect(locks.acquire("bob")).toMatchObject({ type: "locked" });
});

test("A key whose value does not expire cannot be locked, and others can later", () => {
  const locks = new Locks();
  locks.put("job");
  const refused = { type: "refused", reason: "not_a_lock", at: null };
  expect(locks.acquire("ann")).toEqual(refused);
  locks.put("job", { type: "ttl", ttlMs: 100 });
  expect(locks.acquire("ann")).toEqual({ type: "mismatch", current: 2, revision: 2 });
  expect(locks.acquire("ann", 1100)).toMatchObject({ type: "locked" });
});

test("A release revokes the lease of the lock, and not the one of a later put", () => {
  const locks = new Locks();
  const { token } = locks.hold("ann");
  const other = locks.run({ type: "grant", ttlMs: 500 });
  if (other.type !== "lease") throw new Error("no lease");
  locks.put("job", { type: "lease", lease: other.lease });
  expect(locks.release(token)).toMatchObject({ type: "deleted" });
  expect(locks.leases).toEqual([other.lease]);
});

test("The revision of a later put is no token for a release", () => {
  const locks = new Locks();
  const { lease } = locks.hold("ann");
  locks.put("job", { type: "lease", lease });
  expect(locks.release(2)).toEqual({ type: "mismatch", current: 2, revision: 2 });
  expect(locks.leases).toEqual([lease]);
});

test.each(["ann", null])("Other keys of the lease of a lock stay if required (%s)", (holder) => {
  const locks = new Locks();
  const { token, lease } = locks.hold(holder);
  locks.put("other", { type: "lease", lease });
  expect(locks.renew(token, { keepsOtherKeys: true })).toMatchObject({ type: "mismatch" });
  expect(locks.renew(token)).toMatchObject({ type: "lease" });
  expect(locks.release(token, true)).toMatchObject({ type: "deleted" });
  expect(locks.harness.row("other")).not.toBeNull();
  // Others can have the lock, although the lease is alive.
  expect(locks.acquire("bob")).toMatchObject({ type: "locked" });
  locks.run({ type: "delete", key: "job" });
  expect(locks.acquire("eve")).toMatchObject({ type: "mismatch", current: null });
  const again = new Locks();
  const held = again.hold(holder);
  again.put("other", { type: "lease", lease: held.lease });
  again.release(held.token);
  expect(again.harness.row("other")).toBeNull();
});

test("A lock is renewed for its full time, unless its key was put again", () => {
  const locks = new Locks();
  const { token, lease } = locks.hold("ann");
  const renewed = { type: "lease", lease, ttlMs: 500, expiresMs: 1900 };
  expect(locks.renew(token, { nowMs: 1400 })).toEqual(renewed);
  locks.put("job", { type: "lease", lease });
  expect(locks.renew(token, { nowMs: 1400 })).toMatchObject({ type: "mismatch", current: 2 });
});
