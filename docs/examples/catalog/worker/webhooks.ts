/** Each tenant has a queue of webhooks in its own namespace, so that a webhook commits together with its change. */
import { type Handler, queue, type Tx } from "quorumkv/queue";
import { z } from "zod";
import { readSettings, type Settings } from "./accounts.ts";
import type { Tenant } from "./store.ts";
import { planVisit, visitTenants } from "./visits.ts";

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

/** Returns the id of the job, or null if the tenant wants no webhooks. */
export async function enqueueWebhook(
  tenant: Tenant,
  { webhookUrl }: Settings,
  tx: Tx,
  webhook: Webhook,
): Promise<string | null> {
  if (webhookUrl === null) return null;
  await planVisit(tenant, tx, 0);
  return webhooks(tx).enqueue(webhook);
}

/** Makes the first attempt at once. If it fails or is interrupted, `retryWebhooks` takes over. */
export async function sendWebhook(tenant: Tenant, jobId: string | null): Promise<void> {
  if (jobId !== null) await webhooks(tenant.kv).run(jobId, deliver(tenant));
}

/** Sends the webhooks of all tenants that are due. */
export function retryWebhooks(): Promise<void> {
  return visitTenants({
    drain: (tenant, signal) =>
      webhooks(tenant.kv).drain(deliver(tenant), { maxJobs: 20, maxTime: "20s", signal }),
    peek: (tenant) => webhooks(tenant.kv).peek(),
  });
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
