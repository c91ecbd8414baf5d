/** Simulator: the model of the store against the state machine, on all pairs of commands. */
import { expect, test } from "vitest";
import type { Command, Expiry, TransactionOperation } from "../../src/kv/command.ts";
import type { Condition } from "../../src/kv/condition.ts";
import { allKeys, prefixRange } from "../../src/kv/key-range.ts";
import { Random } from "../../src/raft/random.ts";
import { utf8 } from "../support/kv/state-machine-harness.ts";
import { ModelComparison } from "./model-comparison.ts";

/** A command without its request id and floor. */
type CommandDraft = { readonly type: Command["type"] } & Readonly<Record<string, unknown>>;

const acquire = (key: string, holder: string | null): CommandDraft => ({
  type: "acquireLock",
  key,
  value: utf8("you"),
  contentType: null,
  ttlMs: 600,
  lock: key,
  holder,
});

/** The state before every pair: keys with and without expiry, leases, and a lock. */
const before: readonly CommandDraft[] = [
  { type: "tick", nowMs: 1000 },
  { type: "put", key: "a", value: utf8("1"), contentType: "text/plain", metadata: "{}" },
  { type: "put", key: "a/b", value: utf8("x"), contentType: null },
  {
    type: "put",
    key: "brief",
    value: utf8("7"),
    contentType: null,
    expiry: { type: "at", expiresMs: 2000 },
  },
  { type: "grant", ttlMs: 1500 },
  {
    type: "put",
    key: "leased",
    value: utf8("2"),
    contentType: null,
    expiry: { type: "lease", lease: "4" },
  },
  { type: "lock", key: "lock", value: utf8("me"), contentType: null, ttlMs: 900 },
  acquire("named", "x"),
];

const put = (key: string, value: string, more: object = {}): CommandDraft => ({
  type: "put",
  key,
  value: utf8(value),
  contentType: null,
  ...more,
});

const putOf = (expiry: Expiry): CommandDraft => put("a", "9", { expiry });

const transaction = (then: readonly TransactionOperation[], more: object = {}): CommandDraft => ({
  type: "transaction",
  if: [],
  then,
  else: [],
  ...more,
});

const conditions: readonly Condition[] = [
  { type: "revision", revision: 1 },
  { type: "created", revision: 1 },
  { type: "exists" },
  { type: "absent" },
  { type: "value", value: utf8("1") },
];

const named = (name: string, fingerprint: string) => ({ idempotency: { name, fingerprint } });

/** One command of each type, and variants with another outcome. */
const drafts: readonly CommandDraft[] = [
  put("a", "2"),
  put("new", "3"),
  put("a", "4", named("n", "f")),
  put("a", "4", named("n", "g")),
  ...conditions.map((condition) => put("a", "5", { condition })),
  ...conditions.map((condition) => ({ type: "delete", key: "a", condition }) as const),
  putOf({ type: "ttl", ttlMs: 500 }),
  putOf({ type: "at", expiresMs: 900 }),
  putOf({ type: "lease", lease: "4" }),
  putOf({ type: "lease", lease: "77" }),
  { type: "delete", key: "a" },
  { type: "delete", key: "leased" },
  { type: "delete", key: "none" },
  { type: "deleteRange", range: allKeys, limit: 2 },
  { type: "deleteRange", range: prefixRange("a"), limit: 1000 },
  transaction([
    { type: "get", key: "a" },
    { type: "increment", key: "a", by: 3 },
  ]),
  transaction([{ type: "increment", key: "a/b", by: 1 }]),
  transaction([
    { type: "delete", key: "a" },
    { type: "increment", key: "a/b", by: 1 },
  ]),
  transaction([{ type: "increment", key: "a", by: Number.MAX_SAFE_INTEGER }]),
  transaction([{ type: "limitedIncrement", key: "a", by: -2, min: 0 }]),
  transaction([{ type: "limitedIncrement", key: "brief", by: 1, min: 8, max: 8, ttlMs: 300 }]),
  transaction([{ type: "limitedIncrement", key: "none", by: 1, max: 1, ttlMs: 300 }]),
  transaction([{ type: "get", key: "a" }], {
    if: [{ key: "none", condition: { type: "exists" } }],
    else: [{ type: "limitedIncrement", key: "a", by: 1, max: 1 }],
  }),
  ...["a", "brief", "leased", "named", "none"].flatMap((key) => [
    transaction([{ type: "touch", key }]),
    transaction([{ type: "touch", key, expiry: { type: "ttl", ttlMs: 500 } }]),
  ]),
  transaction([{ type: "touch", key: "a", expiry: { type: "lease", lease: "4" } }]),
  transaction([{ type: "touch", key: "none", expiry: { type: "lease", lease: "77" } }]),
  transaction([{ type: "deleteRange", range: prefixRange("a") }], named("n", "f")),
  transaction([{ type: "put", key: "leased", value: utf8("3"), contentType: null }], {
    if: [{ key: "a", condition: { type: "exists" } }],
    else: [{ type: "get", key: "brief" }],
  }),
  { type: "grant", ttlMs: 700 },
  { type: "keepAlive", lease: "4" },
  { type: "keepAlive", lease: "6" },
  { type: "revoke", lease: "4" },
  { type: "revoke", lease: "6" },
  { type: "lock", key: "lock", value: utf8("you"), contentType: null, ttlMs: 600 },
  { type: "lock", key: "a", value: utf8("you"), contentType: null, ttlMs: 600 },
  { type: "lock", key: "free", value: utf8("you"), contentType: null, ttlMs: 600 },
  ...["lock", "a", "brief", "leased", "free"].flatMap((key) =>
    [null, "x"].map((holder) => acquire(key, holder)),
  ),
  ...["lock", "named"].flatMap((key) =>
    [5, 6].flatMap((token) =>
      [true, false].flatMap((keepsOtherKeys) => [
        { type: "renewLock", key, token, keepsOtherKeys } as const,
        { type: "releaseLock", key, token, lock: key, keepsOtherKeys } as const,
      ]),
    ),
  ),
  acquire("named", "y"),
  put("named", "2"),
  putOf({ type: "lease", lease: "named.x.6" }),
  { type: "delete", key: "named" },
  { type: "unlock", key: "lock", token: 5 },
  { type: "unlock", key: "lock", token: 6 },
  { type: "unlock", key: "a", token: 1 },
  { type: "tick", nowMs: 1500 },
  { type: "tick", nowMs: 2500 },
  { type: "tick", nowMs: 1500, keys: ["a", "brief", "leased"] },
  { type: "tick", nowMs: 2500, leaseGraceMs: 300 },
  { type: "tick", nowMs: 2500, leaseGraceMs: 1e9 },
  { type: "advance", revision: 50 },
  { type: "createNamespace" },
  { type: "deleteNamespace" },
];

/** The commands have the floor of a client that has seen the newest result. */
function commandFactory(pair: ModelComparison): (draft: CommandDraft) => Command {
  let count = 0;
  return (draft) => {
    const isOfClient = draft.type !== "tick" && draft.type !== "advance";
    const command = isOfClient
      ? { ...draft, requestId: `r${++count}`, floor: pair.sequence }
      : draft;
    return command as unknown as Command;
  };
}

/** Applies two commands in one entry or in two, then repeats both, and finally lets time pass. */
function run(first: CommandDraft, second: CommandDraft, isOneEntry: boolean): void {
  const pair = new ModelComparison();
  const ask = commandFactory(pair);
  pair.apply(before.map(ask));
  const both: Command[] = [];
  for (const drafted of isOneEntry ? [[first, second]] : [[first], [second]]) {
    const entry = drafted.map(ask);
    both.push(...entry);
    pair.apply(entry);
  }
  pair.apply(both);
  pair.apply([{ type: "tick", nowMs: 10_000 }]);
}

test.each([
  ["in one entry", true],
  ["in two entries", false],
])("every pair of commands %s has the results of the model", (_, isOneEntry) => {
  for (const first of drafts) for (const second of drafts) run(first, second, isOneEntry);
});

const counts = (imported: number) => ({ imported, leased: 0, expired: 1 });
const staged = (session: string, key: string, expiresMs?: number): CommandDraft => ({
  type: "stageKeys",
  session,
  keys: [{ key, value: utf8(session), contentType: null, ...(expiresMs && { expiresMs }) }],
  progress: { lines: 2, digest: key },
});

const stagedWithLease = (session: string, key: string, id: string): CommandDraft => ({
  type: "stageKeys",
  session,
  keys: [{ key, value: utf8(session), contentType: null, lease: { id, ttlMs: 900 } }],
  progress: { lines: 3, digest: key },
});

/** Steps of two restores, which mostly fit together, and commands between them. */
const restoreSteps: readonly CommandDraft[] = [
  ...["monday", "tuesday"].flatMap((restore) =>
    [1, 1, 2, 2, 3].map((piece) => ({ type: "beginPiece", restore, piece, session: "s" }) as const),
  ),
  { type: "beginPiece", restore: "monday", piece: 1, session: "t" },
  ...[1, 1, 2, 2].map(
    (piece) => ({ type: "openPiece", restore: "monday", piece, session: "s" }) as const,
  ),
  stagedWithLease("s", "a", "4"),
  stagedWithLease("s", "b", "9"),
  { type: "grant", ttlMs: 700, hasDatedId: true },
  { type: "keepAlive", lease: "9" },
  staged("s", "a"),
  staged("s", "b", 1100),
  staged("t", "c"),
  ...[null, null, null, 2, 4, 6].map(
    (total) => ({ type: "endPiece", session: "s", counts: counts(1), total }) as const,
  ),
  { type: "endPiece", session: "t", counts: counts(0), total: 1 },
  { type: "discardRestore", session: "s" },
  { type: "advance", revision: 150_000_000_000 },
  put("a", "2"),
  { type: "delete", key: "b" },
  { type: "deleteNamespace" },
  { type: "tick", nowMs: 1200 },
  { type: "tick", nowMs: 2_000_000 },
];

test("restores in any order of their steps have the results of the model", () => {
  const random = new Random(1);
  const seen = new Set<string>();
  for (let walk = 0; walk < 1000; walk++) {
    const pair = new ModelComparison();
    const ask = commandFactory(pair);
    pair.apply(before.map(ask));
    for (let entry = 0; entry < 12; entry++) {
      const drawn = Array.from({ length: random.between(1, 3) }, () => {
        return ask(restoreSteps[random.between(0, restoreSteps.length - 1)]!);
      });
      for (const { type } of pair.apply(drawn)) seen.add(type);
    }
  }
  for (const type of ["keysReplaced", "restoreFinished", "wrongCount", "wrongPiece"]) {
    expect(seen).toContain(type);
  }
});

test("the initial state is as described", () => {
  const pair = new ModelComparison();
  const results = pair.apply(before.map(commandFactory(pair)));
  const types = ["put", "put", "put", "lease", "put", "locked", "locked"];
  expect(results.map(({ type }) => type)).toEqual(types);
  expect([...pair.model.holdings.leases.keys()]).toEqual(["4", "6", "named.x.6"]);
});

test("the marker of a released lock outlasts a second release after its lease was revoked", () => {
  const comparison = new ModelComparison();
  const lease = "a.x.1";
  const release = { type: "releaseLock", key: "a", token: 1, lock: "a", keepsOtherKeys: true };
  const attach = put("b", "1", { expiry: { type: "lease", lease } });
  const steps = [acquire("a", "x"), attach, release, { type: "revoke", lease }, release];
  comparison.apply([{ type: "tick", nowMs: 1000 }]);
  for (const [n, draft] of steps.entries())
    comparison.apply([{ ...draft, requestId: `r${n}`, floor: 0 } as Command]);
  expect([...comparison.model.holdings.leases.keys()]).toEqual([`${lease}.`]);
});
