/** During a deployment, edges with `BATCHERS=on` meet objects of earlier releases, and earlier edges meet new replicas. */
import { readFileSync } from "node:fs";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import { batcherPath } from "../../../src/protocol/replica-call.ts";
import present, { Replica } from "../../../src/worker.ts";
import { loadRecordedCode } from "../../fixtures/recorded-code.ts";
import { previousRelease } from "../../support/clusters/rolling-cluster.ts";
import { inWorld, replicas } from "../../world/in-world.ts";
import type { World, OtherWorker } from "../../world/world.ts";

const vars = { BATCHERS: "on" };
const context = { waitUntil: () => {} } as unknown as ExecutionContext;

const workerOf = (edge: typeof present, objectClass: typeof Replica): OtherWorker => ({
  fetch: async (request, env) => edge.fetch(request as never, env, context),
  objectClass,
});

beforeEach(() => void vi.spyOn(console, "warn").mockImplementation(() => {}));
afterEach(() => void vi.restoreAllMocks());

/** Sends each kind of request that batchers carry, from all regions at once, and checks the results. */
async function useStore(world: World): Promise<void> {
  const everywhere = <T>(send: (from: (typeof replicas)[number]) => Promise<T>): Promise<T[]> =>
    Promise.all([...replicas, ...replicas].map(send));
  const post = (path: string, json: object) =>
    everywhere((from) => world.ask(from, "POST", path, { body: JSON.stringify(json) }));
  await everywhere((from) => world.succeed(from, "PUT", `/keys/${from}`, { body: `in ${from}` }));
  await world.pause(2000);
  for (const query of ["", "?consistency=any", "?consistency=bounded&max_staleness=1s"]) {
    const gets = await everywhere((from) => world.succeed(from, "GET", `/keys/weur${query}`));
    expect(gets.map(({ text }) => text)).toEqual(gets.map(() => "in weur"));
  }
  for (const { text } of await post("/get", { keys: ["enam", "wnam"] }))
    expect(text).toMatch(/in enam.*in wnam/);
  const hits = await post("/txn", { then: [{ op: "increment", key: "hits", max: 4, ttl: "1h" }] });
  const statuses = hits.map(({ status }) => status).toSorted((a, b) => a - b);
  expect(statuses).toEqual([200, 200, 200, 200, 409, 409]);
  await world.succeed("weur", "DELETE", "/keys/hits");
  expect((await world.ask("wnam", "GET", "/keys/hits")).status).toBe(404);
}

/** Collects the statuses of the calls to batchers, and the number of client requests that edges send to replicas. */
function observe(world: World) {
  const seen = { statuses: new Set<number>(), directRequests: 0 };
  world.observeCalls(({ from, to, path, request, response }) => {
    if (path === batcherPath) seen.statuses.add(typeof response === "number" ? response : 200);
    else if (!from.includes("/") && to.startsWith("shop/"))
      seen.directRequests += (request as { requests?: unknown[] } | null)?.requests?.length ?? 0;
  });
  return seen;
}

describe.each([previousRelease])("Beside release %s", async (release) => {
  const recording = new URL(`../../fixtures/release-${release}/`, import.meta.url);
  const old = await loadRecordedCode(release);
  const builds = { old, new: { default: present, Replica } };

  test.each([
    ["old", "new", "new"],
    ["old", "new", "old"],
    ["old", "old", "new"],
    ["new", "old", "old"],
    ["new", "old", "new"],
    ["new", "new", "old"],
  ] as const)(
    "%s edges send all requests through %s batchers to %s replicas, also after the leader has died",
    (edges, batchers, objects) =>
      inWorld(
        { vars, worker: workerOf(builds[edges].default, builds[objects].Replica) },
        async (world) => {
          // Starts the batchers of all regions.
          await useStore(world);
          const nearest = world.batchers();
          for (const batcher of nearest) {
            batcher.replicaClass = builds[batchers].Replica;
            batcher.restart();
          }
          await world.pause(2000);
          const seen = observe(world);
          await useStore(world);
          expect(seen).toEqual({ statuses: new Set([200]), directRequests: 0 });
          world.strike("1", "dead");
          // Old replicas can split their votes, and then need longer than the timeout of one request.
          if (objects === "old") await world.ask("enam", "PUT", "/keys/a", { body: "2" });
          await useStore(world);
          for (const { replicaClass } of nearest)
            expect(replicaClass).toBe(builds[batchers].Replica);
        },
      ),
  );

  test("a new batcher serves the recorded calls", () =>
    inWorld({ vars }, async (world) => {
      const { batcherRequests } = JSON.parse(
        readFileSync(new URL("messages.json", recording).pathname, "utf8"),
      ) as { batcherRequests: string };
      const responses: unknown[] = [];
      for (const call of fromBytes<object[]>(Buffer.from(batcherRequests, "hex"))) {
        const init = { method: "POST", body: toBytes({ ...call, sentMs: Date.now() }) };
        const response = await world.callObject("shop/batcher-enam-0", batcherPath, init);
        responses.push(fromBytes(await response.arrayBuffer()));
      }
      expect(responses).toMatchObject([
        { attempt: { result: { type: "notSent" } } },
        { attempt: { result: { type: "put" } } },
        { attempt: { result: { type: "value", value: Uint8Array.of(0, 1, 255) } } },
      ]);
    }));
});
