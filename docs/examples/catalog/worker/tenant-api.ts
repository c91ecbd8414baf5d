/** The routes for tenants, below /api/TENANT. */
import { Hono } from "hono";
import { getCookie, setCookie } from "hono/cookie";
import { HTTPException } from "hono/http-exception";
import { z } from "zod";
import { Product, ProductId, Sku } from "../common/product.ts";
import { authenticate, type Settings, TenantId } from "./accounts.ts";
import { bearerToken, parse, parseBody } from "./http.ts";
import { deleteProduct, listProducts, productPrefix, products, saveProduct } from "./products.ts";
import { forwardWatch, openShared, openTenant, type Tenant } from "./store.ts";
import { sendWebhook } from "./webhooks.ts";

type Variables = { tenant: Tenant; settings: Settings; apiKey: string };

const Revision = z
  .string()
  .regex(/^\d{1,15}$/)
  .transform(Number);
const WatchQuery = z.object({ from: Revision });

export const tenantApi = new Hono<{ Variables: Variables }>().basePath("/api/:tenant");

// The key is checked in `shared`, so a made-up tenant id never reaches a namespace of that name.
tenantApi.use(async (c, next) => {
  const id = parse(TenantId, c.req.param("tenant"));
  const apiKey = bearerToken(c) ?? getCookie(c, "apiKey");
  const settings = apiKey && (await authenticate(openShared(c.req.raw), id, apiKey));
  if (!settings) throw new HTTPException(401, { message: "wrong tenant or API key" });
  c.set("tenant", openTenant(id, c.req.raw));
  c.set("settings", settings);
  c.set("apiKey", apiKey);
  await next();
});

// An EventSource cannot send the header Authorization, so the page exchanges it for a cookie.
// Pages of other origins cannot use the cookie: each write is a PUT or DELETE, which needs CORS.
tenantApi.put("/session", (c) => {
  setCookie(c, "apiKey", c.var.apiKey, {
    path: `/api/${c.var.tenant.id}`,
    httpOnly: true,
    sameSite: "Strict",
    secure: new URL(c.req.url).protocol === "https:",
  });
  return c.body(null, 204);
});

tenantApi.get("/products", async (c) => c.json(await listProducts(c.var.tenant)));

tenantApi.get("/events", async (c) => {
  const { tenant, apiKey } = c.var;
  const { from } = parse(WatchQuery, c.req.query());
  const watch = await forwardWatch(tenant.id, { prefix: productPrefix, from }, c.req.raw);
  // A watch can stay open for days, so each chunk checks the API key again.
  // If the stream ends here, the page reconnects, and gets 401 or 503.
  const guard = new TransformStream({
    async transform(chunk, stream) {
      const settings = await authenticate(tenant.shared, tenant.id, apiKey).catch(() => null);
      if (settings === null) stream.terminate();
      else stream.enqueue(chunk);
    },
  });
  return new Response(watch.body?.pipeThrough(guard), watch);
});

tenantApi.get("/products/:id", async (c) => {
  const product = await products(c.var.tenant.kv).get(parse(ProductId, c.req.param("id")));
  return product === null ? c.notFound() : c.json(product);
});

tenantApi.get("/skus/:sku", async (c) => {
  const found = await products(c.var.tenant.kv).find("sku", parse(Sku, c.req.param("sku")));
  return found === null ? c.notFound() : c.json(found);
});

// The caller chooses the id, so a retry after a 503 cannot create a second product.
tenantApi.put("/products/:id", async (c) => {
  const { tenant, settings } = c.var;
  const id = parse(ProductId, c.req.param("id"));
  const product = await parseBody(Product, c);
  const jobId = await saveProduct(tenant, settings, id, product);
  c.executionCtx.waitUntil(sendWebhook(tenant, jobId));
  return c.json(product);
});

tenantApi.delete("/products/:id", async (c) => {
  const { tenant, settings } = c.var;
  const jobId = await deleteProduct(tenant, settings, parse(ProductId, c.req.param("id")));
  c.executionCtx.waitUntil(sendWebhook(tenant, jobId));
  return c.body(null, 204);
});
