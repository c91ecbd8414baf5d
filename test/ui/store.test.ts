/** The requests of the dashboard whose responses are read in parts. */
import { describe, expect, test } from "vitest";
import { Connection } from "../../src/client/connection.ts";
import { addBatch, loadValue, saveValue } from "../../src/ui/store/keys.ts";
import { findDeletion, loadEarlier } from "../../src/client/versions.ts";
import { type SearchProgress, searchKeys } from "../../src/ui/store/search.ts";
import { jsonResult } from "../client/store-response.ts";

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
  await searchKeys(connection, { prefix: "", text: "cArt" }, (each) => reports.push(each), signal);
  expect(reports.at(-1)).toEqual({ found: ["a/Cart", "cart/1"], read: 3 });
});

test("A search ends when there are more results than anybody reads", async () => {
  const part = Array.from({ length: 50 }, (_, i) => `{"name":"a${i}"}\n`).join("");
  const { connection, sent } = storeWith(
    Array.from({ length: 100 }, () => part),
    {},
  );
  const reports: SearchProgress[] = [];
  await searchKeys(connection, { prefix: "", text: "a" }, (each) => reports.push(each), signal);
  expect(reports.at(-1)!.found).toHaveLength(200);
  expect(sent()).toBeLessThan(10);
});

test("A search reports an error of the store", async () => {
  const { connection } = storeWith(['{"done":false,"error":{"detail":"no leader"}}\n'], {});
  const search = searchKeys(connection, { prefix: "", text: "a" }, () => {}, signal);
  await expect(search).rejects.toThrow("no leader");
});

describe("The value before a revision", () => {
  /** A key that had values in these ranges of revisions, each written by the first. */
  const find = async (lives: readonly (readonly [number, number])[], before: number) => {
    let requests = 0;
    const fetch = async (url: string): Promise<Response> => {
      requests++;
      const revision = Number(new URL(url).searchParams.get("revision"));
      const life = lives.find(([from, to]) => from <= revision && revision <= to);
      if (life !== undefined) {
        return new Response("x", { headers: { "KV-Revision": String(life[0]) } });
      }
      const problem = {
        code: "key_not_found",
        detail: "mock",
        outcome: "not_applied",
        retryable: false,
      };
      return Response.json(problem, { status: 404 });
    };
    const connection = new Connection({ url: "http://kv", fetch }, "shop");
    const found = await loadEarlier({ before, first: 10 }, (revision) =>
      loadValue(connection, "a", { maxBytes: 9, revision }),
    );
    return { revision: found?.revision ?? null, requests };
  };

  test("is found with one request if another value has replaced it", async () => {
    expect(await find([[20, 50]], 51)).toEqual({ revision: 20, requests: 1 });
  });

  test("is the last one of a key that was deleted long ago", async () => {
    const lives = [
      [10, 4000],
      [4001, 5000],
    ] as const;
    const { revision, requests } = await find(lives, 1_000_000);
    expect(revision).toBe(4001);
    expect(requests).toBeLessThan(45);
  });

  test("does not exist for a new key", async () => {
    expect(await find([], 100)).toMatchObject({ revision: null });
    expect(await find([], 10)).toEqual({ revision: null, requests: 0 });
  });
});

test("The deletion of a key is found among the newest changes", async () => {
  const fetch = async (url: string): Promise<Response> => {
    const from = Number(new URL(url).searchParams.get("from"));
    if (from < 100) {
      const problem = {
        code: "compacted",
        detail: "mock",
        outcome: "not_applied",
        retryable: false,
      };
      return Response.json({ ...problem, compact_revision: 100 }, { status: 410 });
    }
    const events = [101, 103, 107].filter((revision) => revision > from).slice(0, 2);
    return jsonResult({
      events: events.map((revision) => ({ revision })),
      revision: events.at(-1) ?? 200,
    });
  };
  const connection = new Connection({ url: "http://kv", fetch }, "shop");
  expect(await findDeletion(connection, "a", { first: 10 })).toBe(107);
  expect(await findDeletion(connection, "a", { first: 150 })).toBeNull();
});

test("A retried deletion keeps its first revision, and a new one has its own", () => {
  const failed = addBatch(null, { deleted: 1000, complete: false, revision: 5 });
  const retried = addBatch(failed, { deleted: 1, complete: true, revision: 6 });
  const next = addBatch(retried, { deleted: 1, complete: true, revision: 9 });
  expect([retried?.revision, next?.revision]).toEqual([5, 9]);
});
