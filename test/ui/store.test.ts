/** The requests of the dashboard whose responses are read in parts. */
import { expect, test } from "vitest";
import { Connection } from "../../src/client/connection.ts";
import { discoverCollections } from "../../src/ui/store/collections.ts";
import { loadValue, loadValues, saveValue } from "../../src/ui/store/keys.ts";
import { type SearchProgress, searchKeys } from "../../src/ui/store/search.ts";

const { signal } = new AbortController();

/** A store that responds with these parts, and records how many were read. */
function storeWith(parts: readonly string[], headers: Record<string, string>) {
  let sent = 0;
  const body = new ReadableStream<Uint8Array>(
    {
      pull: (controller) => {
        if (sent === parts.length) controller.close();
        else controller.enqueue(new TextEncoder().encode(parts[sent++]));
      },
    },
    { highWaterMark: 0 },
  );
  const fetch = async (): Promise<Response> =>
    new Response(body, { headers: { "KV-Revision": "7", ...headers } });
  return { connection: new Connection({ url: "http://kv", fetch }, "shop"), sent: () => sent };
}

test("A short value is loaded completely", async () => {
  const { connection } = storeWith(["ab", "cd"], { "Content-Length": "4" });
  const value = await loadValue(connection, "a", { maxBytes: 4, signal });
  expect(value).toMatchObject({ revision: 7, size: 4, isComplete: true, contentType: null });
  expect(new TextDecoder().decode(value!.bytes)).toBe("abcd");
});

test("Metadata is readable, and saved as it was", async () => {
  const header = String.raw`{"by":"J\u00fcrgen \ud83d\ude00","not":"\\u00fc","hidden":"\u202e\u00a0"}`;
  const metadata = String.raw`{"by":"Jürgen 😀","not":"\\u00fc","hidden":"\u202e\u00a0"}`;
  const { connection } = storeWith([], { "KV-Metadata": header });
  expect(await loadValue(connection, "a", { maxBytes: 4, signal })).toMatchObject({ metadata });
  let sent: string | null = null;
  const fetch = async (_: string, init?: RequestInit): Promise<Response> => {
    sent = new Headers(init?.headers).get("KV-Metadata");
    return new Response("", { headers: { "KV-Revision": "8" } });
  };
  const value = { bytes: new Uint8Array(), contentType: null, metadata };
  await saveValue(new Connection({ url: "http://kv", fetch }, "shop"), "a", value, 7);
  expect(sent).toBe(header);
});

test("Only the beginning of a long value is loaded", async () => {
  const parts = Array.from({ length: 100 }, () => "x".repeat(10_000));
  const { connection, sent } = storeWith(parts, { "Content-Length": "1000000" });
  const value = await loadValue(connection, "a", { maxBytes: 50_000, signal });
  expect(value).toMatchObject({ size: 1_000_000, isComplete: false });
  expect(value!.bytes).toHaveLength(16_384);
  expect(sent()).toBeLessThan(5);
});

test("A search finds a text anywhere in keys, in any case, also in lines that arrive in parts", async () => {
  const lines = '{"name":"a/Cart"}\n{"name":"b"}\n{"name":"cart/1"}\n{"done":true,"count":3}\n';
  const { connection } = storeWith([lines.slice(0, 30), lines.slice(30)], {});
  const reports: SearchProgress[] = [];
  await searchKeys(connection, { roots: [""], text: "cArt" }, (each) => reports.push(each), signal);
  expect(reports.at(-1)).toEqual({ found: ["a/Cart", "cart/1"], read: 3 });
});

test("A search ends when there are more results than anybody reads", async () => {
  const part = Array.from({ length: 50 }, (_, i) => `{"name":"a${i}"}\n`).join("");
  const { connection, sent } = storeWith(
    Array.from({ length: 100 }, () => part),
    {},
  );
  const reports: SearchProgress[] = [];
  await searchKeys(connection, { roots: [""], text: "a" }, (each) => reports.push(each), signal);
  expect(reports.at(-1)!.found).toHaveLength(200);
  expect(sent()).toBeLessThan(10);
});

test("A search covers each prefix of a token once", async () => {
  const keys = ["a/x", "a/b/x", "c/x", "c/y"];
  const fetch = async (url: string): Promise<Response> => {
    const listed = keys.filter((key) => key.startsWith(new URL(url).searchParams.get("prefix")!));
    const lines = listed.map((name) => `${JSON.stringify({ name })}\n`);
    return new Response(lines.join(""), { headers: { "KV-Revision": "7" } });
  };
  const reports: SearchProgress[] = [];
  await searchKeys(
    new Connection({ url: "http://kv", fetch }, "shop"),
    { roots: ["a/b/", "a/", "c/"], text: "x" },
    (each) => reports.push(each),
    signal,
  );
  expect(reports.at(-1)).toEqual({ found: ["a/x", "a/b/x", "c/x"], read: 4 });
});

test.each([
  [20, false],
  [21, true],
])("The search for collections in %i folders is partial: %s", async (length, expected) => {
  const folders = Array.from({ length }, (_, i) => `f${i}/`);
  const fetch = async (url: string): Promise<Response> => {
    const prefixes = new URL(url).searchParams.get("prefix") ? [] : folders;
    return Response.json({ keys: [], prefixes, cursor: null }, { headers: { "KV-Revision": "7" } });
  };
  let isPartial = false;
  const connection = new Connection({ url: "http://kv", fetch }, "shop");
  await discoverCollections(connection, [""], signal, () => (isPartial = true));
  expect(isPartial).toBe(expected);
});

test("A search reports an error of the store", async () => {
  const { connection } = storeWith(['{"done":false,"error":{"detail":"no leader"}}\n'], {});
  const search = searchKeys(connection, { roots: [""], text: "a" }, () => {}, signal);
  await expect(search).rejects.toThrow("no leader");
});

test("A page of earlier values has exact metadata, and the beginning of each long value", async () => {
  const attributes =
    '"create_revision":1,"content_type":null,"expires":null,"lease":null,"replaced":9';
  const values = [
    `"revision":8,"last_revision":8,"size":1,"value":"a","metadata":{"é":12345678901234567890}`,
    `"revision":7,"last_revision":7,"size":70000,"value":"${"b".repeat(70_000)}","metadata":null`,
    `"revision":1,"last_revision":6,"size":2000000,"metadata":null`,
  ];
  const page = `{"values":[${values.map((each) => `{${each},${attributes}}`).join()}],"cursor":"c"}`;
  const fetch = async (url: string): Promise<Response> =>
    new Response(url.endsWith("/keys/k?revision=6") ? "c".repeat(2_000_000) : page, {
      headers: { "KV-Revision": "9" },
    });
  const connection = new Connection({ url: "http://kv", fetch }, "shop");
  const loaded = await loadValues(connection, "k", { limit: 3, cursor: null }, 65_536);
  expect(loaded.cursor).toBe("c");
  expect(
    loaded.values.map(({ bytes, isComplete, metadata }) => [
      bytes[0],
      bytes.length,
      isComplete,
      metadata,
    ]),
  ).toEqual([
    [97, 1, true, '{"é":12345678901234567890}'],
    [98, 16_384, false, null],
    [99, 16_384, false, null],
  ]);
});
