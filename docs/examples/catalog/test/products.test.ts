import { collection } from "quorumkv/collection";
import { expect, test } from "vitest";
import { z } from "zod";
import { openTenant } from "../worker/store.ts";
import { createTenant, sendAsAdmin } from "./helpers.ts";

test("only one of several simultaneous products gets a SKU", async () => {
  const tenant = await createTenant();
  const skus = ["mug", "Mug", "MUG"];
  const statuses = await Promise.all(skus.map((sku, i) => tenant.save(`p${i}`, { sku })));
  expect(statuses.toSorted((a, b) => a - b)).toEqual([200, 409, 409]);

  const found = await tenant.send("GET", "skus/mug");
  expect(await found.json()).toMatchObject({ id: `p${statuses.indexOf(200)}` });
});

test("simultaneous requests cannot exceed the quota", async () => {
  const tenant = await createTenant({ maxProducts: 3 });
  const statuses = await Promise.all(Array.from({ length: 8 }, (_, i) => tenant.save(`p${i}`)));
  expect(statuses.toSorted((a, b) => a - b)).toEqual([200, 200, 200, 403, 403, 403, 403, 403]);
  expect((await tenant.list()).items).toHaveLength(3);
});

test("a retry or an edit uses no quota, and a deletion frees it once", async () => {
  const tenant = await createTenant({ maxProducts: 1 });
  expect(await tenant.save("mug")).toBe(200);
  expect(await tenant.save("mug")).toBe(200);
  expect(await tenant.save("mug", { priceCents: 1200 })).toBe(200);

  expect((await tenant.send("DELETE", "products/mug")).status).toBe(204);
  expect((await tenant.send("DELETE", "products/mug")).status).toBe(204);
  expect([await tenant.save("cup"), await tenant.save("jug")]).toEqual([200, 403]);
});

test("an invalid request gets an error that names the mistake", async () => {
  const tenant = await createTenant();
  const errorOf = async (method: string, path: string, body?: unknown): Promise<string> => {
    const response = await tenant.send(method, path, body);
    return `${response.status} ${(await response.json<{ error: string }>()).error}`;
  };
  const product = { sku: "a b", name: "Mug", priceCents: 9.5 };
  expect(await errorOf("PUT", "products/a", product)).toMatch(/^400 sku: .*; priceCents: /);
  expect(await errorOf("PUT", "products/a")).toBe("400 the body must be JSON");
  expect(await errorOf("PUT", "products/a", "x".repeat(5000))).toMatch(/^413 /);
  expect(await errorOf("GET", "products/a.b")).toMatch(/^400 a product id /);
  expect(await errorOf("GET", "events?from=soon")).toMatch(/^400 from: /);
});

test("products of version 1 keep their price, before and after the rewrite", async () => {
  const tenant = await createTenant();
  const { kv } = openTenant(tenant.id);
  const ProductV1 = z.object({ sku: z.string(), name: z.string(), price: z.number() });
  const productsV1 = collection("products", ProductV1, {
    unique: { sku: ({ sku }) => sku },
  });
  await productsV1(kv).put("mug", { sku: "MUG", name: "Mug", price: 19.99 });

  const converted = { sku: "MUG", name: "Mug", priceCents: 1999 };
  expect((await tenant.list()).items).toEqual([{ id: "mug", value: converted }]);
  expect(await tenant.save("cup", { sku: "MUG" })).toBe(409);

  const rewrite = await sendAsAdmin("POST", `${tenant.id}/rewrite`);
  expect(await rewrite.json()).toEqual({ failures: [] });
  expect(await kv.get("products/mug", "json")).toEqual(converted);
});
