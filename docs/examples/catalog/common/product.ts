/** The schema of a product, for the Worker and the page. */
import { z } from "zod";

export const ProductId = z
  .string()
  .regex(/^[\w-]{1,64}$/, "a product id has 1 to 64 letters, digits, _ or -");

/** Upper case makes "mug-1" and "MUG-1" one value of the unique index. */
export const Sku = z
  .string()
  .regex(/^[a-z\d-]{1,32}$/i, "a SKU has 1 to 32 letters, digits or -")
  .toUpperCase();

export const Product = z.object({
  sku: Sku,
  name: z.string().trim().min(1).max(100),
  priceCents: z.int().min(0),
});
export type Product = z.infer<typeof Product>;

/** Version 1 of the application stored `price` in dollars, such as 19.99. */
const ProductV1 = Product.omit({ priceCents: true })
  .extend({ price: z.number().min(0) })
  .transform(({ price, ...rest }): Product => ({ ...rest, priceCents: Math.round(price * 100) }));

/**
 * Accepts both versions, and returns the current one. A default for `priceCents` would lose the old prices.
 * Keep `ProductV1` for as long as you might restore a backup that has such records.
 */
export const StoredProduct = z.union([Product, ProductV1]);

/** The response of `GET /api/TENANT/products`. */
export interface ProductList {
  readonly revision: number;
  readonly items: readonly { readonly id: string; readonly value: Product }[];
}
