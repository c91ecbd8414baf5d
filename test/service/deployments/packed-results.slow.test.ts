/** Only the present release packs the values of its results, so each mix of releases must return the same bodies. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { batcherPath } from "../../../src/protocol/replica-call.ts";
import present, { Replica } from "../../../src/worker.ts";
import { loadRecordedCode } from "../../fixtures/recorded-code.ts";
import { previousRelease } from "../../support/clusters/rolling-cluster.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

const builds = { old: await loadRecordedCode(previousRelease), new: { default: present, Replica } };
const context = { waitUntil: () => {} } as unknown as ExecutionContext;

beforeEach(() => void vi.spyOn(console, "warn").mockImplementation(() => {}));
afterEach(() => void vi.restoreAllMocks());

const expected = [
  { value: "1", size: 1, metadata: null, expires: null },
  { value: "22", content_type: "text/x", metadata: { by: "ann" }, expires: expect.any(Number) },
];

async function fill(world: World): Promise<void> {
  const headers = { "Content-Type": "text/x", "KV-Metadata": '{"by":"ann"}' };
  await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
  await world.succeed("enam", "PUT", "/keys/b?ttl=1h", { body: "22", headers });
  await world.pause(2000);
}

test.each([
  ["new", "no", "new", true],
  ["new", "no", "old", false],
  ["old", "no", "new", false],
  ["new", "old", "new", false],
  ["new", "new", "old", false],
  ["old", "new", "new", true],
] as const)(
  "%s edges read through %s batchers from %s replicas; packed: %s",
  (edges, batchers, replicas, isPacked) =>
    inWorld(
      {
        vars: { BATCHERS: batchers === "no" ? "off" : "on" },
        worker: {
          fetch: async (request, env) =>
            builds[edges].default.fetch(request as never, env, context),
          objectClass: builds[replicas].Replica,
        },
      },
      async (world) => {
        await fill(world);
        for (const batcher of world.batchers()) {
          batcher.replicaClass = builds[batchers === "old" ? "old" : "new"].Replica;
          batcher.restart();
        }
        await world.pause(2000);
        const seen = { isPacked: false, usesBatcher: false };
        world.observeCalls(({ path, response }) => {
          const { results } = response as { results?: { items?: unknown[] }[] };
          seen.isPacked ||= Array.isArray(results?.[0]?.items?.[0]);
          seen.usesBatcher ||= path === batcherPath;
        });

        const list = await world.succeed("enam", "GET", "/keys?values");
        const get = await world.succeed("enam", "POST", "/get", { body: '{"keys":["a","b"]}' });
        expect(seen).toEqual({ isPacked, usesBatcher: batchers !== "no" });
        const lines = (await world.succeed("enam", "GET", "/export")).text.trim().split("\n");

        expect(JSON.parse(list.text)).toMatchObject({ keys: expected });
        expect(JSON.parse(get.text)).toMatchObject({ keys: expected });
        expect(lines.slice(1, -1).map((line): unknown => JSON.parse(line))).toMatchObject([
          { key: "a", value: "1" },
          { key: "b", value: "22", metadata: { by: "ann" } },
        ]);
      },
    ),
);
