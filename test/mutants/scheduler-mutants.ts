import type { PlatformMutant } from "./platform-mutants.ts";

const caughtBy = "test/structures/tenant-queues.slow.test.ts";

/** Each one strands a job of a tenant, or lets one tenant delay the others. */
export const schedulerMutants: readonly PlatformMutant[] = [
  {
    name: "visit-skips-unchanged-list",
    what: "a producer lists a pointer whose visit has ended",
    in: "TenantScheduler.#endVisit",
    find: "tx.put(this.#listKey, others);",
    replace: "if (others.length < visits.length) tx.put(this.#listKey, others);",
    caughtBy,
    named: "at any point of its producer",
  },
  {
    name: "visit-looks-before-it-writes",
    what: "a visit misses a job that commits just before the write of the list",
    in: "TenantScheduler.#endVisit",
    find: "await runAttempts(kv, noLimits, async (tx) => {",
    replace:
      "const early = await new Queue(kv, this.#settings).peek(); if (await runAttempts(kv, noLimits, async (tx) => { tx.put(this.#listKey, ((await tx.get(this.#listKey, 'json')) ?? []).filter((each) => each.id !== id)); return early.dueInSeconds === null; })) return; await runAttempts(kv, noLimits, async (tx) => {",
    caughtBy,
    named: "by a producer at any point",
  },
  {
    name: "new-tenant-looks-deleted",
    what: "a visit drops the pointer of a tenant whose first job is about to commit",
    in: "TenantScheduler.#plan",
    find: "visits === null",
    replace: "false",
    caughtBy,
    named: "a new tenant from a deleted one",
  },
  {
    name: "burst-multiplies-pointers",
    what: "each producer of a burst writes its own pointer",
    in: "TenantScheduler.#plan",
    find: "JSON.stringify(origin)",
    replace: "crypto.randomUUID()",
    caughtBy,
    named: "share their pointers",
  },
  {
    name: "tenant-takes-every-visit",
    what: "each pointer of a slow tenant waits for its jobs",
    in: "TenantScheduler.#leavesToAnother",
    find: "each.dueMs <= Date.now()",
    replace: "false",
    caughtBy,
    named: "after ever shorter delays",
  },
  {
    name: "extra-visit-skips-write",
    what: "a producer lists a pointer that has left its jobs to another one",
    in: "TenantScheduler.#leavesToAnother",
    find: "!tx.isRetry",
    replace: "false",
    caughtBy,
    named: "restarts its producer",
  },
  {
    name: "visit-trusts-lost-pointer",
    what: "a visit leaves its jobs to a pointer that does not exist",
    in: "TenantScheduler.#leavesToAnother",
    find: "await this.#hasPointer(due.id)",
    replace: "true",
    caughtBy,
    named: "leaves no jobs to a lost pointer",
  },
];
