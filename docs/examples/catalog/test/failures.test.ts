import { env, exports } from "cloudflare:workers";
import { faultsOf } from "quorumkv/faults";
import { afterEach, expect, test } from "vitest";
import { namespaceOf } from "../worker/store.ts";
import { createTenant } from "./helpers.ts";

const faults = faultsOf(exports.Store);
const { CLIENT_TIMEOUT } = env;

async function endOutage(): Promise<void> {
  Object.assign(env, { CLIENT_TIMEOUT });
  await faults.reset();
}
afterEach(endOutage);

test("the quota stays exact, and no product is lost, when the leader crashes", async () => {
  const tenant = await createTenant({ maxProducts: 5 });
  const leader = await faults.leader(namespaceOf(tenant.id));
  const ids = ["a", "b", "c", "d", "e", "f", "g", "h"];

  // The leader crashes after it has acknowledged one write, while others are on their way.
  const before = ids.slice(0, 4).map((id) => tenant.save(id));
  await Promise.race(before);
  await faults.kill(leader);
  const statuses = await Promise.all([...before, ...ids.slice(4).map((id) => tenant.save(id))]);

  expect(statuses.toSorted((a, b) => a - b)).toEqual([200, 200, 200, 200, 200, 403, 403, 403]);
  const acknowledged = ids.filter((_, i) => statuses[i] === 200);
  expect((await tenant.list()).items.map(({ id }) => id)).toEqual(acknowledged);
  expect(await faults.leader(namespaceOf(tenant.id))).not.toBe(leader);
});

test("a watch from the revision of a list misses no change, also after the leader has crashed", async () => {
  const tenant = await createTenant();
  await tenant.save("listed");
  const { revision } = await tenant.list();
  await tenant.save("before-crash");
  await faults.kill(await faults.leader(namespaceOf(tenant.id)));
  await tenant.save("after-crash");

  const events = await tenant.send("GET", `events?from=${revision}`);
  let text = "";
  for await (const chunk of events.body!.pipeThrough(new TextDecoderStream())) {
    text += chunk;
    if (text.includes("products/after-crash")) break;
  }
  const keys = text.match(/(?<="key":")[^"]+/g);
  expect(keys).toEqual(["products/before-crash", "products/after-crash"]);
});

test("without a majority, a request gets 503, and its retry succeeds after the outage", async () => {
  const tenant = await createTenant({ maxProducts: 1 });
  await faults.kill("1");
  await faults.kill("2");
  Object.assign(env, { CLIENT_TIMEOUT: "1s" });
  expect(await tenant.save("mug")).toBe(503);

  await endOutage();
  expect(await tenant.save("mug")).toBe(200);
});
