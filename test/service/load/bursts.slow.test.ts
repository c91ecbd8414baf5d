/** A healthy store serves a `Promise.all` of many calls within the timeout of a new project. */
import { expect, test } from "vitest";
import { z } from "zod";
import { asRedis } from "../../../src/adapters/redis.ts";
import { asKVNamespace } from "../../../src/adapters/workers-kv.ts";
import { QuorumKV } from "../../../src/client/index.ts";
import { collection } from "../../../src/structures/collection.ts";
import { queue } from "../../../src/structures/queue.ts";
import { burst } from "../../support/clients/burst.ts";
import { World } from "../../world/world.ts";

const users = collection("users", z.object({ email: z.string() }), {
  unique: { email: ({ email }) => email },
});
const mails = queue("mails", z.number());

let stores = 0;

/** The isolate has served single requests, which lower its admission limit. */
function withClient(
  via: string,
  work: (kv: QuorumKV, world: World) => Promise<void>,
  from: "enam" | "oc" = "enam",
) {
  const world = new World({
    regions: ["enam", "wnam", "weur"],
    hasLightBodies: true,
    sharesConnections: via === "a binding",
  });
  async function fetch(url: string, init?: RequestInit) {
    // Requests on separate connections overtake each other.
    await world.pause(Math.ceil(20 * Math.random()));
    return world.fetch(from, "", url.slice(url.indexOf("/v1/")), { ...init, signal: null });
  }
  const options = { namespace: "shop", timeout: "5s", warn: () => {} };
  const kv =
    via === "HTTP"
      ? new QuorumKV(`https://burst-${stores++}.example`, { ...options, fetch })
      : new QuorumKV(world.binding(from, { signal: null }), options);
  return world.run(async () => {
    for (let i = 0; i < 4; i++) await kv.put("lone", "1");
    world.setCapacity({});
    await work(kv, world);
  });
}

test.for<[number, string, string, (kv: QuorumKV, i: number) => Promise<unknown>]>([
  [1000, "puts", "HTTP", (kv, i) => kv.put(`k${i}`, "1")],
  [1000, "updates", "a binding", (kv, i) => kv.update(`k${i}`, () => "1")],
  [1000, "inserts", "a binding", (kv, i) => users(kv).insert(`u${i}`, { email: `${i}@a.example` })],
  [1000, "jobs", "HTTP", (kv, i) => mails(kv).enqueue(i)],
  [1000, "deletes of Workers KV", "a binding", (kv, i) => asKVNamespace(kv).delete(`k${i}`)],
  [1000, "gets of Redis", "HTTP", (kv, i) => asRedis(kv).get(`k${i}`)],
  [500, "locks", "a binding", (kv, i) => kv.lock(`k${i}`).then((lock) => lock.release())],
  [
    300,
    "puts of 100 KB",
    "a binding with its own connections",
    (kv, i) => kv.put(`k${i}`, "x".repeat(100_000)),
  ],
])("%i %s succeed through %s", ([count, , via, call]) =>
  withClient(via, async (kv) => expect(await burst(count, (i) => call(kv, i))).toEqual([])),
);

test("A burst survives the death of the leader, and applies each write once", () =>
  withClient("HTTP", async (kv, world) => {
    world.strike("1", "dead");
    expect(await burst(600, () => kv.increment("n"))).toEqual([]);
    expect(await kv.get("n")).toBe("600");
  }));

test("The failed calls of a burst that cannot finish are not applied", () =>
  withClient(
    "a binding",
    async (kv) => {
      const errors = await burst(1500, () => kv.increment("n", 1, { timeout: "2s" }));
      expect([...new Set(errors.map(({ outcome }) => outcome))]).toEqual(["not_applied"]);
      expect(await kv.get("n")).toBe(String(1500 - errors.length));
    },
    "oc",
  ));
