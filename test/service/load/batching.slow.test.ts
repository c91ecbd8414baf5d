/** The frequent kinds of requests share calls to the leader, and keep their results at replicas that refuse a batch. */
import { expect, onTestFinished, test, vi } from "vitest";
import { countHit } from "../../../src/adapters/rate-limit/counter.ts";
import { QuorumKV } from "../../../src/client/index.ts";
import type { ClientBatch } from "../../../src/protocol/client.ts";
import { fromBytes } from "../../../src/protocol/codec.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { Replica } from "../../../src/replica/replica.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

let clients = 0;

/** A client in the region of the leader. Without retries, it shows the results of the edge. */
const clientIn = (world: World): QuorumKV =>
  new QuorumKV(
    {
      // Clients with one URL share their sequence number, but each test has a new store.
      url: `https://kv${++clients}.example`,
      retryMs: 0,
      fetch: (url, init) => world.fetch("enam", init!.method!, url.slice(url.indexOf("/v1")), init),
    },
    { namespace: "shop" },
  );

const together = <T>(count: number, send: (i: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, i) => send(i)));

/** Collects the number of requests in each call of the edge to the leader. */
function batchSizesIn(world: World): number[] {
  const sizes: number[] = [];
  const startMs = Date.now();
  world.observeCalls(({ from, to, path, request }) => {
    if (from !== "enam" || to !== "shop/1" || path !== replicaPaths.client) return;
    // The hedge of an earlier request can end after that request.
    const { requests, wallMs = startMs } = request as ClientBatch;
    if (wallMs >= startMs) sizes.push(requests.length);
  });
  return sizes;
}

const hit = async (kv: QuorumKV): Promise<number> =>
  (await countHit(kv, { name: "hits", windowMs: 60_000 }, {})).totalHits;

const putIfVersion = (kv: QuorumKV, key: string, version: number) =>
  kv.txn().check({ key, version }).put(key, "x").commit();

const sorted = (numbers: readonly number[]): number[] => numbers.toSorted((a, b) => a - b);
const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1);

test("Concurrent requests of each frequent kind need two calls", () =>
  inWorld({}, async (world) => {
    const kv = clientIn(world);
    const { revision } = await kv.put("a", "1");
    const { text } = await world.succeed("enam", "POST", "/leases?ttl=60s");
    const { lease } = JSON.parse(text) as { lease: string };
    const putWith = (key: string, headers: Record<string, string>) =>
      world.ask("enam", "PUT", `/keys/${key}`, { headers, body: "x" });
    const kinds: Record<string, (i: number) => Promise<unknown>> = {
      "rate limit": () => hit(kv),
      "transaction with a get": (i) => kv.txn().put(`t${i}`, "x").get("a").commit(),
      "get of several keys": () => kv.get(["a", "b"]),
      "If-Match": () => putWith("a", { "If-Match": `"${revision}"` }),
      "If-None-Match": (i) => putWith(`n${i}`, { "If-None-Match": "*" }),
      version: (i) => putIfVersion(kv, `n${i}`, 1),
      comparison: () =>
        kv
          .txn()
          .check({ key: "hits", value: { lt: 99 } })
          .put("c", "x")
          .commit(),
      "keep-alive": () => world.succeed("enam", "PUT", `/leases/${lease}`),
    };
    for (const [kind, send] of Object.entries(kinds)) {
      await world.pause(200);
      const sizes = batchSizesIn(world);
      await together(12, send);
      expect({ kind, sizes: sorted(sizes) }).toEqual({ kind, sizes: [1, 11] });
    }
  }));

test("Transactions that read long values all succeed, each one once", () =>
  inWorld({}, async (world) => {
    const kv = clientIn(world);
    await kv.put("long", "x".repeat(900_000));
    const commits = await together(8, () => kv.txn().increment("n").get("long").commit());
    expect(sorted(commits.map(({ results }) => results[0].value))).toEqual(upTo(8));
  }));

/** Until the test ends, replicas refuse each batch with a comparison, as if their release did not know that condition. */
function refuseComparisons(): void {
  const { value: handle } = Object.getOwnPropertyDescriptor(Replica.prototype, "fetch")!;
  const spy = vi.spyOn(Replica.prototype, "fetch").mockImplementation(async function (
    this: Replica,
    call,
  ) {
    if (!call.url.endsWith(replicaPaths.client)) return handle.call(this, call);
    const body = await call.arrayBuffer();
    if (JSON.stringify(fromBytes(body)).includes('"type":"range"'))
      return new Response("unknown type range of condition", { status: 400 });
    return handle.call(this, new Request(call.url, { method: "POST", body }));
  });
  onTestFinished(() => spy.mockRestore());
}

test("A condition that the replicas do not know fails alone, and not its batch", () =>
  inWorld({}, async (world) => {
    refuseComparisons();
    const kv = clientIn(world);
    const sizes = batchSizesIn(world);
    const [, sums, value, refusal] = await Promise.all([
      kv.put("first", "x"),
      together(3, () => kv.txn().increment("n").commit()),
      kv.get("a"),
      putIfVersion(kv, "a", 1).catch((error: unknown) => error),
    ]);
    expect(Math.max(...sizes)).toBe(5);
    expect(sorted(sums.map(({ results }) => results[0].value))).toEqual(upTo(3));
    expect(value).toBe("1");
    expect(refusal).toMatchObject({
      code: "unavailable",
      outcome: "not_applied",
      message: expect.stringContaining("some replicas still run"),
    });
  }));
