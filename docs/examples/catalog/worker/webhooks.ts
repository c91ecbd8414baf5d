/** Each tenant has a queue of webhooks in its own namespace, so that a webhook commits together with its change. */
import type { QuorumKV } from "quorumkv";
import {
  type Handler,
  queue,
  type TenantScheduler,
  tenantScheduler,
  type Tx,
} from "quorumkv/queue";
import { z } from "zod";
import { readSettings, type Settings } from "./accounts.ts";
import { openShared, openTenant, type Tenant } from "./store.ts";

/** A retry can arrive after a later webhook. So a webhook names the product, and the receiver reads its current state. */
const Webhook = z.object({
  type: z.enum(["product.saved", "product.deleted"]),
  productId: z.string(),
});
type Webhook = z.infer<typeof Webhook>;

export const webhooks = queue("webhooks", Webhook, {
  // `waitUntil` ends 30 s after the response.
  timeout: "20s",
  retries: ["1m", "10m", "1h"],
});

/** Notes in `shared` which tenants have webhooks, so that the cron trigger visits no others. */
function scheduler(shared: QuorumKV): TenantScheduler<Webhook, Webhook> {
  return tenantScheduler(webhooks, {
    shared,
    pointers: "webhook-pointers",
    open: (id) => openTenant(id).kv,
  });
}

/** Returns the id of the job, or null if the tenant wants no webhooks. */
export async function enqueueWebhook(
  tenant: Tenant,
  { webhookUrl }: Settings,
  tx: Tx,
  webhook: Webhook,
): Promise<string | null> {
  if (webhookUrl === null) return null;
  return scheduler(tenant.shared).enqueue(tenant.id, tx, webhook);
}

/** Makes the first attempt at once. If it fails or is interrupted, `retryWebhooks` takes over. */
export async function sendWebhook(tenant: Tenant, jobId: string | null): Promise<void> {
  if (jobId !== null) await webhooks(tenant.kv).run(jobId, deliver(tenant));
}

/** Sends the webhooks of all tenants that are due. */
export async function retryWebhooks(): Promise<void> {
  await scheduler(openShared()).drain(
    (job, signal, id) => deliver(openTenant(id))(job, signal),
    // These limits keep an event below its 10,000 subrequests.
    { maxVisits: 50, perVisit: { maxJobs: 20 } },
  );
}

function deliver(tenant: Tenant): Handler<Webhook> {
  return async (job, signal) => {
    // Each attempt reads the address, so the operator can correct it while webhooks wait.
    const settings = await readSettings(tenant.shared, tenant.id);
    if (!settings?.webhookUrl) return;
    const response = await fetch(settings.webhookUrl, {
      method: "POST",
      // A job can run twice. By this header, the receiver recognizes a duplicate.
      headers: { "Content-Type": "application/json", "Idempotency-Key": job.id },
      body: JSON.stringify({ tenant: tenant.id, ...job.data }),
      // A redirect would let the receiver choose another address.
      redirect: "manual",
      signal,
    });
    await response.body?.cancel();
    if (!response.ok) throw new Error(`the receiver responded with ${response.status}`);
  };
}
