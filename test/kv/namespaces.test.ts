import { describe, expect, test } from "vitest";
import type { ClientCommand } from "../../src/kv/command.ts";
import type { CommandResult } from "../../src/kv/result.ts";
import { isDeleted } from "../../src/kv/state-machine.ts";
import { StateMachineHarness, utf8 } from "../support/kv/state-machine-harness.ts";

type Draft = ClientCommand extends infer C
  ? C extends unknown
    ? Omit<C, "requestId" | "floor">
    : never
  : never;

/** Applies commands at one time, with the newest floor. */
class NamespaceHarness extends StateMachineHarness {
  nowMs = 1000;
  #count = 0;

  execute(draft: Draft, floor = this.state.sequence, requestId = `r${this.#count++}`) {
    return this.apply(
      { type: "tick", nowMs: this.nowMs },
      {
        ...draft,
        requestId,
        floor,
      },
    )[0]!;
  }

  get exists(): boolean {
    return !isDeleted(this.state);
  }
}

const put = (key: string): Draft => ({ type: "put", key, value: utf8(key), contentType: null });
const deletion: Draft = { type: "deleteNamespace" };
const creation: Draft = { type: "createNamespace" };
const grant: Draft = { type: "grant", ttlMs: 5000 };
const leaseOf = (result: CommandResult): string => (result.type === "lease" ? result.lease : "");

function withData(): NamespaceHarness {
  const harness = new NamespaceHarness();
  harness.execute({ type: "retain", keepMs: 60_000 });
  harness.execute(put("a"));
  harness.execute(put("a"));
  const lease = leaseOf(harness.execute(grant));
  harness.execute({ ...put("leased"), expiry: { type: "lease", lease } } as Draft);
  harness.execute({ type: "stage", upload: "u", part: 0, data: utf8("part") });
  harness.execute({ type: "beginPiece", restore: "monday", piece: 1, session: "s" });
  return harness;
}

describe("A deletion of a namespace", () => {
  test("removes all data at one revision, and needs no time of its own later", () => {
    const harness = withData();
    const { revision } = harness.state;
    const result = harness.execute(deletion);
    expect(result).toEqual({ type: "namespaceDeleted", deleted: true, revision: revision + 1 });
    const { storage, machine, state } = harness;
    expect(state).toMatchObject({ revision: revision + 1, retention: null });
    expect(storage.state.table.count({ from: "", to: null }, 9)).toBe(0);
    expect(storage.state.leases.count()).toBe(0);
    expect(storage.state.uploads.get("u")).toBeNull();
    expect(storage.state.history.listAfter(0, 9)).toEqual([]);
    expect(storage.state.restores.get()).toBeNull();
    expect([machine.nextExpiryMs, machine.needsTick]).toEqual([null, false]);
  });

  test("is remembered after a restart, and changes nothing when it is repeated", () => {
    const harness = withData();
    const { revision } = harness.execute(deletion) as { readonly revision: number };
    harness.restart();
    expect(harness.exists).toBe(false);
    const repeated = harness.execute(deletion);
    expect(repeated).toEqual({ type: "namespaceDeleted", deleted: false, revision });
    harness.execute({ type: "delete", key: "a" });
    harness.execute({ type: "retain", keepMs: null });
    expect([harness.exists, harness.state.revision]).toEqual([false, revision]);
  });

  test("outlives a rebuild of the group", () => {
    const harness = withData();
    harness.execute(deletion);
    harness.apply({ type: "advance", revision: 100_000_000_000_000 });
    expect(harness.exists).toBe(false);
    harness.execute(put("a"));
    expect(harness.exists).toBe(true);
  });

  test("makes delayed and repeated writes from before it expire", () => {
    const harness = withData();
    const { sequence } = harness.state;
    harness.execute(put("b"), sequence, "repeated");
    const floor = harness.state.sequence;
    harness.execute(deletion, floor, "deletion");
    expect(harness.execute(put("b"), sequence, "repeated")).toEqual({ type: "expired" });
    expect(harness.execute(put("c"), floor, "delayed")).toEqual({ type: "expired" });
    expect(harness.execute(deletion, floor, "deletion")).toMatchObject({ deleted: true });
    expect(harness.exists).toBe(false);
    harness.execute(put("a"));
    harness.restart();
    expect(harness.execute(put("b"), sequence, "repeated")).toEqual({ type: "expired" });
    expect(harness.execute(deletion, floor, "delayed deletion")).toEqual({ type: "expired" });
    expect(harness.row("a")).not.toBeNull();
  });

  test("forgets idempotency keys, even those that an open export keeps", () => {
    for (const isExporting of [false, true]) {
      const harness = new NamespaceHarness();
      const named = { ...put("a"), idempotency: { name: "n", fingerprint: "f" } } as Draft;
      harness.execute(named);
      expect(harness.execute(named).type).toBe("replayed");
      if (isExporting) harness.storage.state.openExport(harness.state);
      harness.execute(deletion);
      expect(harness.execute(named)).toMatchObject({ type: "put", created: true });
      expect(harness.execute(named).type).toBe("replayed");
    }
  });
});

describe("A deleted namespace exists again", () => {
  test("after an explicit creation, which changes nothing when it is repeated", () => {
    const harness = withData();
    expect(harness.execute(creation)).toMatchObject({ type: "namespaceCreated", created: false });
    const { revision } = harness.execute(deletion) as { readonly revision: number };
    const created = { type: "namespaceCreated", created: true, revision: revision + 1 };
    expect(harness.execute(creation)).toEqual(created);
    expect(harness.execute(creation)).toEqual({ ...created, created: false });
    expect(harness.exists).toBe(true);
  });

  test.each<[string, Draft]>([
    ["put", put("a")],
    ["lease", grant],
    ["lock", { type: "lock", key: "a", value: utf8(""), contentType: null, ttlMs: 1000 }],
    ["part of a large value", { type: "stage", upload: "u", part: 0, data: utf8("") }],
    ["history", { type: "retain", keepMs: 1000 }],
    ["restore", { type: "beginPiece", restore: "monday", piece: 1, session: "s" }],
  ])("after a %s, at the next revision", (_, draft) => {
    const harness = withData();
    harness.execute(deletion);
    const { revision } = harness.state;
    harness.execute(draft);
    expect([harness.exists, harness.state.revision]).toEqual([true, revision + 1]);
    harness.restart();
    expect([harness.exists, harness.state.revision]).toEqual([true, revision + 1]);
  });

  test("with revisions, leases and keys that are not those of the deleted one", () => {
    const harness = withData();
    const { modRevision } = harness.row("a")!;
    const lease = harness.row("leased")!.lease!;
    harness.execute(deletion);
    for (const key of ["a", "leased"]) harness.execute(put(key));
    const condition = { type: "revision", revision: modRevision } as const;
    expect(harness.execute({ type: "delete", key: "a", condition }).type).toBe("mismatch");
    expect(leaseOf(harness.execute(grant))).not.toBe(lease);
    expect(harness.execute({ type: "revoke", lease })).toMatchObject({ reason: "no_lease" });
    harness.nowMs += 10_000_000;
    harness.execute({ type: "delete", key: "none" });
    expect(harness.storage.state.table.count({ from: "", to: null }, 9)).toBe(2);
  });
});
