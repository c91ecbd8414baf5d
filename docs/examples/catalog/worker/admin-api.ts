/** The routes for the operator, below /admin/tenants/TENANT. They need the secret ADMIN_TOKEN. */
import { Hono } from "hono";
import { HTTPException } from "hono/http-exception";
import { readSettings, replaceKey, saveSettings, Settings, sha256, TenantId } from "./accounts.ts";
import { bearerToken, parse, parseBody } from "./http.ts";
import { rewriteProducts } from "./products.ts";
import { createNamespace, openTenant, type Tenant } from "./store.ts";

type AdminEnv = { Bindings: Env; Variables: { tenant: Tenant } };

export const adminApi = new Hono<AdminEnv>().basePath("/admin/tenants/:tenant");

adminApi.use(async (c, next) => {
  // A Preview inherits no secrets. Without this one, it admits nobody.
  const [token, secret] = [bearerToken(c), c.env.ADMIN_TOKEN];
  if (!token || !secret || (await sha256(token)) !== (await sha256(secret)))
    throw new HTTPException(401, { message: "wrong admin token" });
  c.set("tenant", openTenant(parse(TenantId, c.req.param("tenant")), c.req.raw));
  await next();
});

// Creates a tenant, or changes its settings. The namespace comes first, so each account has one.
adminApi.put("/", async (c) => {
  const { id, shared } = c.var.tenant;
  const settings = await parseBody(Settings, c);
  await createNamespace(id, c.req.raw);
  await saveSettings(shared, id, settings);
  return c.json(settings);
});

adminApi.post("/key", async (c) => {
  const apiKey = await replaceKey(c.var.tenant.shared, c.var.tenant.id);
  return apiKey === null ? c.notFound() : c.json({ apiKey });
});

// Call this for each tenant after a change of the schema, once the old code has stopped.
// Do not call it after a rollback: it fails for products with fields of newer releases.
adminApi.post("/rewrite", async (c) => {
  const { tenant } = c.var;
  if ((await readSettings(tenant.shared, tenant.id)) === null) return c.notFound();
  return c.json({ failures: await rewriteProducts(tenant) });
});
