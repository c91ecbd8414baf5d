import { exports } from "cloudflare:workers";
import { expect, test } from "vitest";
import { products } from "../worker/products.ts";
import { namespaceOf, openTenant } from "../worker/store.ts";
import { createTenant, send, sendAsAdmin } from "./helpers.ts";

test("each tenant has its own products, SKUs and quota", async () => {
  const ann = await createTenant({ maxProducts: 1 });
  const bob = await createTenant({ maxProducts: 1 });
  expect(await ann.save("a", { sku: "MUG" })).toBe(200);
  expect(await bob.save("b", { sku: "MUG" })).toBe(200);
  expect((await bob.list()).items.map(({ id }) => id)).toEqual(["b"]);
});

test("an API key opens no other tenant, no admin route and not the store", async () => {
  const [ann, bob] = [await createTenant(), await createTenant()];
  const settings = { maxProducts: 1000, webhookUrl: null };
  const responses = [
    await send(ann.apiKey, "GET", `/api/${bob.id}/products`),
    await send(ann.apiKey, "GET", `/api/${bob.id}/events?from=0`),
    await send(ann.apiKey, "GET", "/api/nobody/products"),
    await send("", "GET", `/api/${ann.id}/products`),
    await send(ann.apiKey, "PUT", `/admin/tenants/${ann.id}`, settings),
    await send(ann.apiKey, "GET", `/kv/v1/ns/${namespaceOf(ann.id)}/keys`),
  ];
  expect(responses.map(({ status }) => status)).toEqual([401, 401, 401, 401, 401, 401]);
});

test("the store denies a tenant's client the namespace of another tenant", async () => {
  const [ann, bob] = [await createTenant(), await createTenant()];
  const stray = openTenant(ann.id).kv.namespace(namespaceOf(bob.id));
  await expect(stray.get("products/mug")).rejects.toMatchObject({ status: 403 });
});

test("the cookie of a login session works until the API key is replaced", async () => {
  const tenant = await createTenant();
  const session = await tenant.send("PUT", "session");
  const headers = { Cookie: session.headers.get("Set-Cookie")!.split(";")[0] };
  const url = `http://localhost/api/${tenant.id}/products`;
  expect((await exports.default.fetch(url, { headers })).status).toBe(200);

  await sendAsAdmin("POST", `${tenant.id}/key`);
  expect((await exports.default.fetch(url, { headers })).status).toBe(401);
});

test("an open watch delivers changes until the API key is replaced", async () => {
  const tenant = await createTenant();
  const response = await tenant.send("GET", "events?from=0");
  await tenant.save("mug");
  let events = "";
  for await (const text of response.body!.pipeThrough(new TextDecoderStream())) {
    events += text;
    expect(events).not.toContain("products/secret");
    if (!text.includes("products/mug")) continue;
    await sendAsAdmin("POST", `${tenant.id}/key`);
    const secret = { sku: "SECRET", name: "Secret", priceCents: 1 };
    await products(openTenant(tenant.id).kv).put("secret", secret);
  }
  expect(events).toContain("products/mug");
});

test("invalid input is the visitor's error", async () => {
  const tenant = await createTenant();
  const long = "x".repeat(3000);
  const paths = [`products/${long}`, "products/%E0", `skus/${long}`, "events?from=-1", "events"];
  for (const path of paths) expect((await tenant.send("GET", path)).status, path).toBe(400);
  const headers = { Authorization: `Bearer ${tenant.apiKey}`, "Last-Event-ID": "-1" };
  const url = `http://localhost/api/${tenant.id}/events?from=0`;
  expect((await exports.default.fetch(url, { headers })).status).toBe(400);
});
