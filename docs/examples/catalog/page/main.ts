/** The forms and the table. Text from users goes only into `textContent`, so it is never read as HTML. */
import type { Product } from "../common/product.ts";
import { send } from "./api.ts";
import { followProducts } from "./live.ts";

const element = (id: string): HTMLElement => document.getElementById(id)!;
const dollars = new Intl.NumberFormat("en-US", { style: "currency", currency: "USD" });
const tenant = new URLSearchParams(location.search).get("tenant") ?? "";

/** Runs an action of the user, and shows its error. */
function attempt(action: () => Promise<unknown>): void {
  element("error").textContent = "";
  action().catch((error: unknown) => {
    element("error").textContent = error instanceof Error ? error.message : String(error);
  });
}

function onSubmit(id: string, action: (fields: Record<string, string>) => Promise<void>): void {
  const form = element(id) as HTMLFormElement;
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    attempt(async () => {
      await action(Object.fromEntries(new FormData(form)) as Record<string, string>);
      form.reset();
    });
  });
}

function createRow(id: string, { sku, name, priceCents }: Product): HTMLTableRowElement {
  const row = document.createElement("tr");
  for (const text of [sku, name, dollars.format(priceCents / 100)])
    row.insertCell().textContent = text;
  const button = row.insertCell().appendChild(document.createElement("button"));
  button.textContent = "Delete";
  button.addEventListener("click", () =>
    attempt(() => send(tenant, `products/${id}`, { method: "DELETE" })),
  );
  return row;
}

onSubmit("sign-in", async (fields) => {
  const headers = { Authorization: `Bearer ${fields.apiKey}` };
  await send(fields.tenant, "session", { method: "PUT", headers });
  location.assign(`?tenant=${encodeURIComponent(fields.tenant)}`);
});

// The form does not change the table: the watch does, in this page as in all others.
onSubmit("add", async ({ sku, name, price }) => {
  const product: Product = { sku, name, priceCents: Math.round(Number(price) * 100) };
  // The SKU is unique, so submitting again after an outage cannot add the product twice.
  const id = crypto.randomUUID();
  await send(tenant, `products/${id}`, { method: "PUT", body: JSON.stringify(product) });
});

if (tenant !== "") {
  await followProducts(tenant, {
    showProducts(products) {
      const sorted = [...products].toSorted(([, a], [, b]) => a.sku.localeCompare(b.sku));
      element("products").replaceChildren(...sorted.map(([id, each]) => createRow(id, each)));
    },
    showStatus(status) {
      element("status").textContent = `${tenant}: ${status}`;
      element("catalog").hidden = false;
    },
  });
}
element("catalog").hidden = true;
element("sign-in").hidden = false;
