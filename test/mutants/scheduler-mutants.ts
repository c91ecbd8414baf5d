import type { PlatformMutant } from "./platform-mutants.ts";

const caughtBy = "test/structures/tenant-queues.slow.test.ts";

/** Each one strands a job of a tenant, brings a deleted tenant back, or lets one tenant delay the others. */
export const schedulerMutants: readonly PlatformMutant[] = [
  {
    name: "visit-skips-unchanged-list",
    what: "a producer lists a pointer whose visit has ended",
    in: "TenantScheduler.#endVisit",
    find: "await this.#changeList(kv, noLimits, unlist)",
    replace:
      "!((await kv.get(this.#listKey)) ?? '').includes(id) || (await this.#changeList(kv, noLimits, unlist))",
    caughtBy,
    named: "at any point of its producer",
  },
  {
    name: "visit-looks-before-it-writes",
    what: "a visit misses a job that commits just before the write of the list",
    in: "TenantScheduler.#endVisit",
    find: "await this.#changeList(kv, noLimits, unlist)",
    replace:
      "await new Queue(kv, this.#settings).peek().then(async (early) => (await this.#changeList(kv, noLimits, unlist)) && early.dueInSeconds !== null)",
    caughtBy,
    named: "by a producer at any point",
  },
  {
    name: "new-tenant-looks-deleted",
    what: "a visit drops the pointer of a tenant whose first job is about to commit",
    in: "TenantScheduler.enqueue",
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
    find: "each.dueMs <= nowMs",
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
  {
    name: "visit-creates-deleted-tenant",
    what: "the write of the list creates a tenant that was deleted just before",
    in: "TenantScheduler.#changeList",
    find: "tx.require({ key: key.name, exists: true });",
    replace: "",
    caughtBy,
    named: "at any point of planVisit without a list",
  },
  {
    name: "missing-namespace-sets-clock",
    what: "a client keeps the time 0 of a namespace that did not exist yet",
    in: "StoreClock.refresh",
    find: "if (expires === 60) return;",
    replace: "",
    caughtBy,
    named: "before its namespace exists",
  },
];
