/** A mirror of 50,000 keys, on a store that only produces its pages and events. */
import { expect, test, vi } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { formatEvent } from "../../src/protocol/watch/messages.ts";
import { mirror } from "../../src/structures/mirror.ts";

const size = 50_000;
const headers = { "KV-Served-By": "enam/leader/1" };

function pageAfter(start: number, limit: number): Response {
  const keys = Array.from({ length: limit }, (_, n) => ({
    name: `k/${start + n}`,
    revision: 1,
    value: "0",
  }));
  const cursor = start + limit < size ? String(start + limit) : null;
  return Response.json({ keys, cursor, revision: 1 }, { headers });
}

test("A mirror loads by pages, and a change touches only its own key", async () => {
  const { readable, writable } = new TextEncoderStream();
  let pages = 0;
  const fetch = async (url: string): Promise<Response> => {
    const { pathname, searchParams: query } = new URL(url);
    if (pathname.endsWith("/watch")) return new Response(readable, { headers });
    if (!pathname.endsWith("/keys")) return Response.json({ created: 1 }, { headers });
    pages++;
    return pageAfter(Number(query.get("cursor")), Number(query.get("limit")));
  };
  const changed = Promise.withResolvers<readonly string[]>();
  using copy = await mirror(new QuorumKV({ fetch }), {
    prefix: "k/",
    maxStaleness: "1h",
    onChange: (_, keys) => keys.length < size && changed.resolve(keys),
  });
  expect([copy.values.size, pages]).toEqual([size, 50]);

  // Any pass over the keys needs one of these methods.
  const largest = { size: 0 };
  for (const name of ["keys", "values", "entries", "forEach", Symbol.iterator] as const) {
    const original = Map.prototype[name] as (...all: unknown[]) => never;
    vi.spyOn(Map.prototype, name as "keys").mockImplementation(function (
      this: Map<never, never>,
      ...all
    ) {
      largest.size = Math.max(largest.size, this.size);
      return original.apply(this, all);
    });
  }
  const event = JSON.stringify({ type: "put", key: "k/7", revision: 2, value: "1" });
  void writable.getWriter().write(formatEvent("put", 2, event));
  const keys = await changed.promise.finally(() => vi.restoreAllMocks());
  expect([keys, copy.get("k/7"), pages]).toEqual([["k/7"], "1", 50]);
  expect(largest.size).toBeLessThan(size);
});
