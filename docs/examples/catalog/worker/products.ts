/**
 * The products of one tenant. A product, its index entry, the quota's counter and the webhook commit together.
 * Each write can tell that its change is already there, so a caller can retry it after an unknown outcome.
 */
import { collection, transact } from "quorumkv/collection";
import { type Product, type ProductList, StoredProduct } from "../common/product.ts";
import type { Settings } from "./accounts.ts";
import type { Tenant } from "./store.ts";
import { enqueueWebhook } from "./webhooks.ts";

export const products = collection("products", StoredProduct, {
  unique: { sku: (product) => product.sku },
});

/** The collection stores each record under this prefix. Its index is under "products:". */
export const productPrefix = "products/";
const countKey = "product-count";

/**
 * Creates or replaces a product. Returns the id of its webhook's job, or null if there is nothing to send.
 *
 * @throws `not_unique` if another product has the SKU, and `out_of_bounds` if the quota is used up.
 */
export function saveProduct(
  tenant: Tenant,
  settings: Settings,
  id: string,
  product: Product,
): Promise<string | null> {
  return transact(tenant.kv, async (tx) => {
    const old = await products(tx).get(id);
    if (old !== null && isSame(old, product)) return null;
    // Unlike `put`, `update` keeps the fields that a newer release has stored.
    await products(tx).update(id, () => product);
    // The store checks `max` at the commit. An increment reads nothing, so simultaneous ones do not conflict.
    if (old === null) tx.increment(countKey, 1, { max: settings.maxProducts });
    return enqueueWebhook(tenant, settings, tx, { type: "product.saved", productId: id });
  });
}

const isSame = (a: Product, b: Product): boolean =>
  a.sku === b.sku && a.name === b.name && a.priceCents === b.priceCents;

/** Returns the id of the webhook's job, or null if there is nothing to send. */
export function deleteProduct(
  tenant: Tenant,
  settings: Settings,
  id: string,
): Promise<string | null> {
  return transact(tenant.kv, async (tx) => {
    if (!(await products(tx).delete(id))) return null;
    tx.increment(countKey, -1);
    return enqueueWebhook(tenant, settings, tx, { type: "product.deleted", productId: id });
  });
}

/** Returns all products, and the revision from which a watch misses no later change. */
export async function listProducts({ kv }: Tenant): Promise<ProductList> {
  let page = await products(kv).list({ limit: 1000 });
  const list = { revision: page.revision, items: [...page.items] };
  while (page.cursor !== null) {
    page = await products(kv).list({ limit: 1000, cursor: page.cursor });
    list.items.push(...page.items);
  }
  return list;
}

/** Stores all products in the current version of the schema. Returns the failures. */
export async function rewriteProducts({ kv }: Tenant): Promise<string[]> {
  const failures: string[] = [];
  let cursor: string | null = null;
  do {
    const page = await products(kv).rewrite({ cursor, remove: ["price"] });
    for (const { id, error } of page.failed) failures.push(`${id}: ${error.message}`);
    cursor = page.cursor;
  } while (cursor !== null);
  return failures;
}
