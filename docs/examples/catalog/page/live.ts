/** Keeps a copy of a tenant's products: loads the list, and follows a watch from the list's revision. */
import { type Product, type ProductList, StoredProduct } from "../common/product.ts";
import { ApiError, send, urlOf } from "./api.ts";

export interface View {
  showProducts(products: ReadonlyMap<string, Product>): void;
  showStatus(status: "live" | "reconnecting"): void;
}

/** The data of a watch's event. A deletion has no value. */
interface Change {
  readonly key: string;
  readonly value?: string;
}

/** Updates the view, also across outages. Returns when the Worker refuses the tenant or its API key. */
export async function followProducts(tenant: string, view: View): Promise<void> {
  for (;;) {
    try {
      const list = (await (await send(tenant, "products")).json()) as ProductList;
      await watch(tenant, list, view);
    } catch (error) {
      if (error instanceof ApiError && [400, 401].includes(error.status)) return;
      console.error(error);
    }
    view.showStatus("reconnecting");
    // The random part keeps all open pages from returning at the same moment.
    await new Promise((resolve) => setTimeout(resolve, 1000 + Math.random() * 4000));
  }
}

/** Applies each change to the list. Resolves when the watch cannot continue, and the list must be loaded again. */
function watch(tenant: string, { items, revision }: ProductList, view: View): Promise<void> {
  const products = new Map(items.map(({ id, value }) => [id, value]));
  view.showProducts(products);

  const source = new EventSource(urlOf(tenant, `events?from=${revision}`));
  const { promise, resolve } = Promise.withResolvers<void>();

  source.addEventListener("put", ({ data }) => {
    const { key, value } = JSON.parse(data) as Change;
    // A watch sends the stored JSON, which can have an older version of the schema. It can also omit the value.
    const product = StoredProduct.safeParse(JSON.parse(value ?? "null"));
    if (!product.success) return resolve();
    products.set(idOf(key), product.data);
    view.showProducts(products);
  });
  source.addEventListener("delete", ({ data }) => {
    products.delete(idOf((JSON.parse(data) as Change).key));
    view.showProducts(products);
  });
  // The store no longer knows the changes since that revision, for example after a restore.
  source.addEventListener("compacted", () => resolve());
  source.addEventListener("future_revision", () => resolve());

  source.addEventListener("open", () => view.showStatus("live"));
  source.addEventListener("error", () => {
    // An EventSource reconnects by itself, except after a status other than 200.
    if (source.readyState === EventSource.CLOSED) resolve();
    else view.showStatus("reconnecting");
  });
  return promise.finally(() => source.close());
}

const idOf = (key: string): string => decodeURIComponent(key.slice("products/".length));
