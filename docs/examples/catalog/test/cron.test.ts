import { createExecutionContext, createScheduledController } from "cloudflare:test";
import { env, exports } from "cloudflare:workers";
import { faultsOf } from "quorumkv/faults";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import worker from "../worker/index.ts";
import { namespaceOf, openTenant } from "../worker/store.ts";
import { webhooks } from "../worker/webhooks.ts";
import { createTenant, type TestTenant } from "./helpers.ts";

// The replicas run in this isolate, so they see the fake clock too. A namespace's time never goes back, and all
// tests use `shared`, so the clock stays fake for the whole file.
vi.useFakeTimers({ toFake: ["Date"], shouldAdvanceTime: true });

const faults = faultsOf(exports.Store);
afterEach(() => faults.reset());

/** Stands in for the tenants' servers, so no webhook leaves the test. */
const receiver = vi.spyOn(globalThis, "fetch");
const webhookUrl = "https://receiver.example/hooks";

function respondWith(status: number): void {
  receiver.mockReset().mockImplementation(async () => new Response(null, { status }));
}
beforeEach(() => respondWith(500));

function runCron(cron: string): Promise<void> {
  return worker.scheduled(createScheduledController({ cron }), env, createExecutionContext());
}

/** Skips a pause. The queue adds up to a quarter to each pause, so skip more than its length. */
async function runCronAfter(minutes: number): Promise<void> {
  vi.setSystemTime(Date.now() + minutes * 60_000);
  await runCron("* * * * *");
}

const queueOf = ({ id }: TestTenant) => webhooks(openTenant(id).kv);

/** Returns a tenant whose webhook has failed once. */
async function createTenantWithFailedWebhook(): Promise<TestTenant> {
  const tenant = await createTenant({ webhookUrl });
  await tenant.save("mug");
  await expect.poll(() => queueOf(tenant).stats()).toMatchObject({ lastFailure: { attempt: 1 } });
  return tenant;
}

test("a change sends one webhook at once, and a retry or a refused change sends none", async () => {
  respondWith(200);
  const tenant = await createTenant({ webhookUrl, maxProducts: 1 });
  const statuses = [await tenant.save("mug"), await tenant.save("mug"), await tenant.save("cup")];
  expect(statuses).toEqual([200, 200, 403]);

  await expect.poll(() => queueOf(tenant).peek()).toMatchObject({ dueInSeconds: null });
  const body = JSON.stringify({ tenant: tenant.id, type: "product.saved", productId: "mug" });
  expect(receiver).toHaveBeenCalledExactlyOnceWith(webhookUrl, expect.objectContaining({ body }));
});

test("the cron trigger retries the webhooks of several tenants, after a leader has crashed", async () => {
  const tenants = [await createTenantWithFailedWebhook(), await createTenantWithFailedWebhook()];
  const idempotencyKeys = (): Set<string | null> =>
    new Set(
      receiver.mock.calls.map(([, init]) => new Headers(init?.headers).get("Idempotency-Key")),
    );
  const firstKeys = idempotencyKeys();

  respondWith(200);
  await faults.kill(await faults.leader(namespaceOf(tenants[0].id)));
  await runCronAfter(2);

  expect(receiver).toHaveBeenCalledTimes(2);
  expect(idempotencyKeys()).toEqual(firstKeys);
  for (const tenant of tenants)
    expect(await queueOf(tenant).peek()).toEqual({ dueInSeconds: null, hasDead: false });
});

test("a webhook that fails four times becomes a dead letter, which the operator can retry", async () => {
  const queue = queueOf(await createTenantWithFailedWebhook());
  for (const minutes of [2, 15, 90]) await runCronAfter(minutes);
  expect(receiver).toHaveBeenCalledTimes(4);
  expect(await queue.stats()).toMatchObject({ dead: 1 });

  respondWith(200);
  await queue.retryAll();
  await runCronAfter(61);
  expect(receiver).toHaveBeenCalledTimes(1);
  expect(await queue.peek()).toEqual({ dueInSeconds: null, hasDead: false });
});

test("the daily trigger backs up the accounts and each tenant", async () => {
  const tenant = await createTenant();
  await tenant.save("mug");
  await runCron("0 3 * * *");

  const files = (await env.BACKUPS!.list()).objects.map(({ key }) => key);
  for (const namespace of ["shared", namespaceOf(tenant.id)])
    expect(files).toContainEqual(expect.stringContaining(`${namespace}/`));
});
