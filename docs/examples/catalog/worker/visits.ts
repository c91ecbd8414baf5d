/**
 * Lets a cron trigger visit only the tenants that have jobs. A queue in the namespace `shared` holds pointers: jobs
 * that name a tenant, and become due when that tenant has work. The order of the writes below matters:
 * docs/guides/queues-for-tenants.md#why-no-job-is-stranded explains it.
 */
import { hasCode } from "quorumkv";
import { queue, type QueuePeek, transact, type Tx } from "quorumkv/queue";
import { z } from "zod";
import { openShared, openTenant, type Tenant } from "./store.ts";

/** The queue that a visit works on. */
export interface TenantQueue {
  drain(tenant: Tenant, signal: AbortSignal): Promise<unknown>;
  peek(tenant: Tenant): Promise<QueuePeek>;
}

const pointers = queue("webhook-pointers", z.string(), {
  timeout: "2m",
  retries: ["10s", "1m", "5m"],
});

/** This key of a tenant lists the pointers that will still visit it. */
const visitsKey = "webhooks:visits";

interface Visit {
  readonly id: string | null;
  readonly dueMs: number;
}

const readVisits = async (tx: Tx): Promise<Visit[]> =>
  (await tx.get<Visit[]>(visitsKey, "json")) ?? [];

/** Makes sure that a visit follows the commit of `tx`, after at most `delay` seconds. The namespace must exist. */
export async function planVisit(tenant: Tenant, tx: Tx, delay: number): Promise<void> {
  const visits = await readVisits(tx);
  const dueMs = Date.now() + delay * 1000;
  // A pointer that is ten minutes overdue may be lost.
  const planned = visits.filter((each) => each.dueMs > Date.now() - 600_000);
  if (planned.some((each) => each.dueMs <= dueMs)) return;
  // This write is not part of `tx`. If `tx` fails or runs again, the extra pointer is harmless.
  const id = await pointers(tenant.shared).enqueue(tenant.id, { delay });
  tx.put(visitsKey, [{ id, dueMs }, ...planned].slice(0, 10));
}

/** Runs the due jobs of each tenant whose pointer is due. */
export async function visitTenants(jobs: TenantQueue): Promise<void> {
  const allPointers = pointers(openShared());
  // A pointer must outlast any outage of its tenant.
  await allPointers.retryAll();
  await allPointers.drain(
    async (pointer, signal) => {
      try {
        await visit(openTenant(pointer.data), pointer.id, jobs, signal);
      } catch (error) {
        // The pointer of a deleted tenant is done.
        if (!hasCode(error, "namespace_not_found")) throw error;
      }
    },
    // With 20 jobs for each visit, 50 visits stay below the 10,000 subrequests of an event.
    { concurrency: 10, maxJobs: 50, maxTime: "30s" },
  );
}

async function visit(
  tenant: Tenant,
  pointerId: string,
  jobs: TenantQueue,
  signal: AbortSignal,
): Promise<void> {
  await jobs.drain(tenant, signal);
  // Write even if the list stays the same: a producer that has read it must start again.
  await transact(tenant.kv, async (tx) => {
    const others = (await readVisits(tx)).filter(({ id }) => id !== pointerId);
    tx.put(visitsKey, others);
  });
  // Look only after that write. An operator may retry a dead letter, so such a tenant gets a visit each hour.
  const { dueInSeconds, hasDead } = await jobs.peek(tenant);
  const delay = Math.min(dueInSeconds ?? Infinity, hasDead ? 3600 : Infinity);
  if (delay < Infinity) await transact(tenant.kv, (tx) => planVisit(tenant, tx, delay));
}
