/** Runs the examples of docs/guides/model-data.md. worker-examples.cluster.test.ts runs its whole files. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { z } from "zod";
import { hasCode, QuorumKV } from "../../src/client/index.ts";
import { collection } from "../../src/structures/collection.ts";
import { checkedCall, examplesIn, run, toProgram } from "../support/manual/run-examples.ts";
import { ClientUnderTest } from "./client-under-test.ts";
import { productsExample } from "./guide-programs.ts";

const page = readFileSync(join(import.meta.dirname, "../../docs/guides/model-data.md"), "utf8");
const examples = [...examplesIn(page), ...examplesIn(productsExample)];

interface Functions {
  saveProduct(id: string, product: { slug: string; category: string }): Promise<string>;
  ordersOf(user: string): Promise<{ orders: unknown[] }>;
  shardOf(user: string): Promise<QuorumKV>;
}

/** Runs all examples in order, checks their results, and returns their functions. */
async function runExamples() {
  const namespaces = new Map<string, ClientUnderTest>();
  const fetch = (url: string, init?: RequestInit) => {
    const [path] = /\/ns\/[\w-]+/.exec(url)!;
    const client = namespaces.get(path) ?? new ClientUnderTest();
    namespaces.set(path, client);
    return client.fetch(url.replace(path, `/ns/${client.store.namespace}`), init);
  };
  const kv = new QuorumKV({ fetch });
  const check = (value: unknown, shown: unknown) => expect(value).toEqual(shown);
  const program = await toProgram([...examples, "return { ordersOf, saveProduct, shardOf };"]);
  const functions = (await run(program, { kv, check, hasCode, collection, z })) as Functions;
  return { kv, functions, namespaces };
}

const namesIn = async (kv: QuorumKV, prefix: string) =>
  (await kv.list({ prefix })).keys.map(({ name }) => name);

test("The examples have the results that the page shows", async () => {
  expect.assertions(examples.join("\n").match(checkedCall)!.length);
  await runExamples();
});

test("Orders under an encoded id are listed for their user, and for no other", async () => {
  const { kv, functions } = await runExamples();
  await kv.put(`orders/${encodeURIComponent("a@b")}/1`, { total: 1 });
  expect((await functions.ordersOf("a@b")).orders).toEqual([{ total: 1 }]);
  expect((await functions.ordersOf("a%40b")).orders).toEqual([]);
});

test("Only one of two simultaneous products gets a slug", async () => {
  const { kv, functions } = await runExamples();
  const product = { slug: "lamp", category: "lights" };
  const results = await Promise.all(["a", "b"].map((id) => functions.saveProduct(id, product)));
  expect(results.toSorted()).toEqual(["saved", "slug taken"]);
  expect(await namesIn(kv, "products:index/category/slights ")).toHaveLength(1);
});

test("Simultaneous changes of a product leave only the index keys of the last change", async () => {
  const { kv, functions } = await runExamples();
  await Promise.all(
    ["a", "b"].map((slug) => functions.saveProduct("p1", { slug, category: slug })),
  );
  const { slug } = (await kv.get<{ slug: string }>("products/p1", "json"))!;
  expect(await namesIn(kv, "products:index/")).toEqual([`products:index/category/s${slug} p1`]);
  expect(await namesIn(kv, "products:unique/")).toHaveLength(1);
});

test("Users are spread over the shards", async () => {
  const { functions, namespaces } = await runExamples();
  for (const user of ["bob", "eve", "joe"]) await (await functions.shardOf(user)).get("a");
  expect([...namespaces.keys()].filter((path) => path.includes("users-")).length).toBeGreaterThan(
    1,
  );
});
