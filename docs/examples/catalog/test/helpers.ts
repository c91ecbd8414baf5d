/** Calls the Worker as its operator and its tenants do. The store has three real replicas. */
import { env, exports } from "cloudflare:workers";
import { expect } from "vitest";
import type { Product, ProductList } from "../common/product.ts";
import type { Settings } from "../worker/accounts.ts";

export function send(
  token: string,
  method: string,
  path: string,
  body?: unknown,
): Promise<Response> {
  const init = {
    method,
    headers: { Authorization: `Bearer ${token}` },
    body: JSON.stringify(body),
  };
  return exports.default.fetch(`http://localhost${path}`, init);
}

export const sendAsAdmin = (method: string, path: string, body?: unknown): Promise<Response> =>
  send(env.ADMIN_TOKEN, method, `/admin/tenants/${path}`, body);

export interface TestTenant {
  readonly id: string;
  readonly apiKey: string;
  send(method: string, path: string, body?: unknown): Promise<Response>;
  /** Saves a product whose SKU is its id, unless `fields` has another. Returns the HTTP status. */
  save(id: string, fields?: Partial<Product>): Promise<number>;
  list(): Promise<ProductList>;
}

/** Creates a tenant with a new namespace, so that tests do not share data. */
export async function createTenant(settings: Partial<Settings> = {}): Promise<TestTenant> {
  const id = crypto.randomUUID();
  const created = await sendAsAdmin("PUT", id, { maxProducts: 10, webhookUrl: null, ...settings });
  expect(created.status, await created.text()).toBe(200);
  const { apiKey } = await (await sendAsAdmin("POST", `${id}/key`)).json<{ apiKey: string }>();
  const tenant: TestTenant = {
    id,
    apiKey,
    send: (method, path, body) => send(apiKey, method, `/api/${id}/${path}`, body),
    async save(productId, fields) {
      const product = { sku: productId, name: "Mug", priceCents: 900, ...fields };
      return (await tenant.send("PUT", `products/${productId}`, product)).status;
    },
    list: async () => (await tenant.send("GET", "products")).json<ProductList>(),
  };
  return tenant;
}
