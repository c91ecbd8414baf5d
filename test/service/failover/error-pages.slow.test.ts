/** Cloudflare's own 500, 502, 504 and 520 to 524 have a fixed `Retry-After` of 30 to 120 s, which says nothing about the store. */
import { expect, test } from "vitest";
import { QuorumKV } from "../../../src/client/index.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

let stores = 0;

/** The page replaces the store's response to the next request after `failNext`. */
function connect(world: World, status: number, seconds: number) {
  let fails = false;
  async function fetch(url: string, init: RequestInit = {}): Promise<Response> {
    const isFailing = fails;
    fails = false;
    const response = await world.fetch("enam", "", url.slice(url.indexOf("/v1/")), init);
    if (!isFailing) return response;
    await response.body?.cancel();
    return new Response("<!DOCTYPE html>", { status, headers: { "Retry-After": String(seconds) } });
  }
  const options = { namespace: "shop", fetch, warn: () => {} };
  const kv = new QuorumKV(`https://front-${stores++}.example`, options);
  return { kv, failNext: () => void (fails = true) };
}

const pages = [
  [500, 30],
  [502, 60],
  [522, 120],
] as const;

test.for(pages)("An increment survives one %i with Retry-After %i", ([status, seconds]) =>
  inWorld({}, async (world) => {
    const { kv, failNext } = connect(world, status, seconds);
    await kv.put("n", "0");
    failNext();
    expect([await kv.increment("n"), await kv.get("n")]).toEqual([1, "1"]);
  }),
);

test.for(pages)("A watch reconnects soon after one %i with Retry-After %i", ([status, seconds]) =>
  inWorld({}, async (world) => {
    const { kv, failNext } = connect(world, status, seconds);
    const { revision } = await kv.put("n", "0");
    await kv.put("n", "1");
    failNext();
    const startMs = Date.now();
    for await (const _ of kv.watch({ prefix: "n", from: revision })) break;
    expect(Date.now() - startMs).toBeLessThan(5000);
  }),
);

test.for([429, 503])("The client obeys the Retry-After of a proxy's %i", (status) =>
  inWorld({}, async (world) => {
    const { kv, failNext } = connect(world, status, 60);
    failNext();
    await expect(kv.get("a")).rejects.toMatchObject({ status, retryAfterMs: 60_000 });
  }),
);
