/** Metadata with numbers that JavaScript rounds, and with content that JSON lacks. */
import { expect, test } from "vitest";
import { asUpstash } from "../../src/adapters/redis.ts";
import quorumkvDriver from "../../src/adapters/unstorage.ts";
import { asKVNamespace } from "../../src/adapters/workers-kv.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { ClientUnderTest } from "./client-under-test.ts";

onRealStores();

const metadataJson = '{"id":12345678901234567890,"by":"\\u00e4"}';
const metadata = { id: Number("12345678901234567890"), by: "ä" };
const shown = { metadata, metadataJson };

test("Every read also returns the JSON of metadata that JavaScript rounds", async () => {
  const { kv } = new ClientUnderTest();
  const { revision } = await kv.put("a", "1", { metadataJson });
  await kv.put("b", "2", { metadata });
  expect(await kv.entry("a")).toMatchObject(shown);
  expect(await kv.getWithMetadata("a")).toEqual({ value: "1", ...shown, cacheStatus: null });
  const both = await kv.getWithMetadata(["a", "b"]);
  expect(both.get("a")).toEqual({ value: "1", ...shown, cacheStatus: null });
  expect((await kv.list()).keys).toEqual([
    { name: "a", revision, size: 1, ...shown },
    { name: "b", revision: revision + 1, size: 1, metadata },
  ]);
  const { results } = await kv.txn().get("a").commit();
  expect(results).toMatchObject([{ entry: shown }]);
  for await (const event of kv.watch({ from: 0 })) {
    expect(event).toMatchObject({ key: "a", ...shown });
    break;
  }
  // Others have no additional field.
  expect(await kv.entry("b")).not.toHaveProperty("metadataJson");
  expect(both.get("b")).toEqual({ value: "2", metadata, cacheStatus: null });
});

test("The metadata decides what is stored if it has been changed", async () => {
  const { kv } = new ClientUnderTest();
  await kv.put("a", "1", { metadataJson });
  const entry = (await kv.entry("a"))!;
  const cases = [
    [entry, metadataJson],
    [{ ...entry, metadata: { by: "bob" } }, '{"by":"bob"}'],
    [{ ...entry, metadata: null }, null],
    [{ metadataJson: null }, null],
    [{ metadata: 5, metadataJson: undefined }, "5"],
  ] as const;
  for (const [options, expected] of cases) {
    await kv.put("b", "1", options);
    const { metadata: value, metadataJson: json = value && JSON.stringify(value) } =
      (await kv.entry("b"))!;
    expect(json).toBe(expected);
  }
});

const emptied = [new Map([[1, 2]]), new Set([1]), new ArrayBuffer(1), Promise.resolve(1)];

test.each([
  { metadataJson: "{" },
  { metadata: 1n },
  { metadata: () => 1 },
  { metadata: new DataView(new ArrayBuffer(1)) },
  ...emptied.map((part) => ({ metadata: { part } })),
])("Metadata must be JSON: %o", async (options) => {
  const { kv, requests } = new ClientUnderTest();
  const error = { code: "bad_metadata", outcome: "not_applied" };
  await expect(kv.put("a", "1", options)).rejects.toMatchObject(error);
  expect(() => kv.txn().put("a", "1", options)).toThrow("metadata must be JSON");
  expect(requests).toEqual([]);
});

test("Adapters refuse a value or metadata that JSON would change", async () => {
  const { kv, requests } = new ClientUnderTest();
  const driver = quorumkvDriver({ client: kv, base: "app" });
  for (const data of [{ part: new Map([[1, 2]]) }, { list: [Number.NaN] }]) {
    const item = { key: "b", value: "", options: { metadata: data } };
    await expect(asKVNamespace(kv).put("a", "", { metadata: data })).rejects.toThrow(/Map|NaN/);
    await expect(driver.setItem("b", "", item.options)).rejects.toThrow(/Map|NaN/);
    await expect(driver.setItems([item])).rejects.toThrow(/Map|NaN/);
    await expect(asUpstash(kv).set("c", data)).rejects.toThrow(/Map|NaN/);
  }
  expect(requests).toEqual([]);
  await asUpstash(kv).set("c", { at: new Date(0) });
  expect(await kv.get("c", "json")).toEqual({ at: new Date(0).toJSON() });
});
