/** The form of docs/examples/catalog, with the function that its Worker calls, in simulated time. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { z } from "zod";
import { collection, transact } from "../../src/structures/collection.ts";
import { codeOf, type Store, withStore } from "../structures/store.ts";
import { run, toProgram } from "../support/manual/run-examples.ts";

const read = (name: string): string =>
  readFileSync(join(import.meta.dirname, "../../docs/examples/catalog", name), "utf8").replaceAll(
    /^export /gm,
    "",
  );

const worker = await toProgram([
  read("common/product.ts"),
  read("worker/products.ts"),
  "return saveProduct;",
]);
const page = await toProgram([read("page/main.ts")]);

type Save = (id: string, product: unknown) => Promise<unknown>;

async function startWorker({ kv }: Store): Promise<Save> {
  const saveProduct = (await run(worker, {
    z,
    collection,
    transact,
    enqueueWebhook: () => null,
  })) as (...values: unknown[]) => Promise<unknown>;
  return (id, product) => saveProduct({ kv }, { maxProducts: 9 }, id, product);
}

/** Returns a function that submits the form, and returns the error that the page then shows. */
async function openPage(
  store: Store,
): Promise<(sku: string, options?: { losesResponse: true }) => Promise<string>> {
  const save = await startWorker(store);
  const error = { textContent: "" };
  let submit: (event: object) => void;
  let fields: object;
  let losesResponse = false;
  const form = {
    addEventListener: (_: string, listener: typeof submit) => (submit = listener),
    reset() {},
  };
  const elements: Record<string, object> = { error, add: form };
  await run(page, {
    document: { getElementById: (id: string) => elements[id] ?? { addEventListener() {} } },
    location: { search: "" },
    FormData: function () {
      return Object.entries(fields);
    },
    async send(_: string, path: string, { body }: { body: string }) {
      const code = await codeOf(save(path.slice("products/".length), JSON.parse(body)));
      if (code !== "no error") throw new Error(code);
      if (losesResponse) throw new Error("lost");
    },
  });
  return async (sku, options) => {
    fields = { sku, name: sku, price: "9" };
    losesResponse = options?.losesResponse ?? false;
    submit({ preventDefault() {} });
    await store.world.pause(10_000);
    return error.textContent;
  };
}

async function skusOf({ kv }: Store): Promise<string[]> {
  const { items } = await collection("products", z.object({ sku: z.string() }))(kv).list();
  return items.map(({ value }) => value.sku).toSorted();
}

test("After a lost response, the next product does not replace the first, and a retry adds no copy", () =>
  withStore(async (store) => {
    const add = await openPage(store);
    expect([await add("MUG", { losesResponse: true }), await add("CUP")]).toEqual(["lost", ""]);
    await add("POT", { losesResponse: true });
    await add("POT");
    expect(await skusOf(store)).toEqual(["CUP", "MUG", "POT"]);
    expect(await store.kv.get("product-count")).toBe("3");
  }));

test("Only one of two pages adds a SKU", () =>
  withStore(async (store) => {
    const pages = [await openPage(store), await openPage(store)];
    expect((await Promise.all(pages.map((add) => add("MUG")))).toSorted()).toEqual([
      "",
      "not_unique",
    ]);
    expect(await skusOf(store)).toEqual(["MUG"]);
  }));

test("An edit keeps the fields of a newer release, and gives a product of version 1 its new price", () =>
  withStore(async (store) => {
    const save = await startWorker(store);
    const mug = { sku: "MUG", name: "Mug", priceCents: 900 };
    const cup = { sku: "CUP", name: "Cup", priceCents: 500 };
    const stored = collection("products", z.looseObject({ sku: z.string() }), {
      unique: { sku: ({ sku }) => sku },
    })(store.kv);
    await stored.put("mug", { ...mug, color: "red" });
    await stored.put("cup", { sku: "CUP", name: "Cup", price: 19.99 });
    await Promise.all([save("mug", { ...mug, name: "Big mug" }), save("cup", cup)]);
    expect(await stored.get("mug")).toEqual({ ...mug, name: "Big mug", color: "red" });
    expect(await stored.get("cup")).toMatchObject(cup);
  }));
