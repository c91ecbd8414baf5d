/** A transaction that reads a value and then removes it returns that value, or changes nothing. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { QuorumKV } from "../../../src/client/index.ts";
import { previousRelease } from "../../support/clusters/rolling-cluster.ts";
import { inWorld } from "../../world/in-world.ts";
import { findInRows } from "../../world/stored-text.ts";
import type { World } from "../../world/world.ts";
import { Deployment } from "../deployments/releases.ts";

beforeEach(() => void vi.spyOn(console, "warn").mockImplementation(() => {}));
afterEach(() => void vi.restoreAllMocks());

const get = (key: string): object => ({ op: "get", key });
const remove = (key: string): object => ({ op: "delete", key });

const removals: readonly (readonly [string, object])[] = [
  ["delete", remove("inbox")],
  ["put", { op: "put", key: "inbox", value: "next" }],
  ["delete_prefix", { op: "delete_prefix", prefix: "in" }],
];

const put = (world: World, key: string, bytes: number) =>
  world.succeed("enam", "PUT", `/keys/${key}`, { body: "x".repeat(bytes) });

const sizeOf = async (world: World, key: string): Promise<number> =>
  (await world.succeed("enam", "GET", `/keys/${key}`)).text.length;

/** Returns the sizes of the values that a transaction has read, or its error. Each further call with one body is a retry. */
async function transact(world: World, body: object): Promise<unknown> {
  const headers = { "KV-Request-Id": "take" };
  const init = { headers, body: JSON.stringify(body) };
  const json = JSON.parse((await world.ask("enam", "POST", "/txn?retry_floor=0", init)).text);
  if (json.code !== undefined) return `${json.code} ${json.outcome}`;
  const results: { op: string; value?: string }[] = json.results;
  return results.filter(({ op }) => op === "get").map(({ value }) => value?.length);
}

const refusal = "response_too_large not_applied";

describe.each(removals)("A get before a %s", (_, removal) => {
  const take = { then: [get("inbox"), removal] };

  test("returns 1 MiB, also to a retry after a failover", () =>
    inWorld({}, async (world) => {
      await put(world, "inbox", 1024 * 1024);
      expect(await transact(world, take)).toEqual([1024 * 1024]);
      world.replica("1").strike("dead");
      world.deploy();
      expect(await transact(world, take)).toEqual([1024 * 1024]);
    }));

  test("is refused for a larger value, which stays", () =>
    inWorld({}, async (world) => {
      await put(world, "inbox", 1024 * 1024 + 1);
      expect(await transact(world, take)).toBe(refusal);
      expect(await sizeOf(world, "inbox")).toBe(1024 * 1024 + 1);
      await put(world, "inbox", 1);
      expect(await transact(world, take), "a late copy").toBe(refusal);
    }));
});

test("[Y4] The client gets the value if the first response is lost", () =>
  inWorld({}, async (world) => {
    await world.succeed("enam", "PUT", "/keys/inbox", { body: "letter" });
    const binding = world.binding("enam");
    let losses = 1;
    const fetch = async (...request: Parameters<typeof binding.fetch>): Promise<Response> => {
      const response = await binding.fetch(...request);
      if (losses-- > 0) throw new TypeError("fetch failed");
      return response;
    };
    const kv = new QuorumKV({ fetch }, { namespace: "shop" });
    const { results } = await kv.txn().get("inbox", "text").delete("inbox").commit();
    expect([results[0].entry?.value, losses]).toEqual(["letter", -1]);
  }));

test("[Y5] Only the values that the executed branch removes must fit into the response", () =>
  inWorld({}, async (world) => {
    for (const key of ["a", "b"]) await put(world, key, 600_000);
    await put(world, "large", 1_200_000);
    const absent = [{ key: "a", exists: false }];
    const takeLarge = [get("large"), remove("large")];
    expect(await transact(world, { then: [get("a"), get("b"), remove("b")] })).toBe(refusal);
    expect(await transact(world, { if: absent, then: [], else: takeLarge })).toBe(refusal);
    expect(await transact(world, { if: absent, then: takeLarge, else: [] })).toEqual([]);
    const then = [get("large"), get("a"), get("b"), remove("a")];
    expect(await transact(world, { then })).toEqual([undefined, 600_000, undefined]);
    const overwrite = { op: "put", key: "a", value: "x".repeat(600_000) };
    expect(await transact(world, { then: [get("b"), get("a"), overwrite] })).toEqual([
      600_000,
      undefined,
    ]);
  }));

test("[Y5] A value that replaces a large one counts towards the response", () =>
  inWorld({}, async (world) => {
    await put(world, "large", 1_200_000);
    await put(world, "b", 600_000);
    const shrink = (bytes: number) => ({ op: "put", key: "large", value: "x".repeat(bytes) });
    const take = [get("large"), get("b"), remove("b")];
    expect(await transact(world, { then: [shrink(600_000), ...take] })).toBe(refusal);
    expect(await transact(world, { then: [shrink(10), ...take] })).toEqual([10, 600_000]);
  }));

test.each([0, 5, 20])("A value that a put enlarges %i ms earlier is not lost", (delayMs) =>
  inWorld({}, async (world) => {
    await put(world, "a", 1024 * 1024 - 100);
    await put(world, "b", 1);
    const putting = put(world, "b", 200);
    await world.pause(delayMs);
    const taken = await transact(world, { then: [get("a"), get("b"), remove("b")] });
    await putting;
    expect([refusal, [1024 * 1024 - 100, 1]]).toContainEqual(taken);
    expect(await sizeOf(world, "b")).toBe(200);
  }),
);

test("A small storage refuses to remove a value whose response it could not keep", () =>
  inWorld({ vars: { STORAGE_BYTES: "1000000" } }, async (world) => {
    await put(world, "inbox", 300_000);
    expect(await transact(world, { then: [get("inbox"), remove("inbox")] })).toBe(refusal);
  }));

test("Other transactions leave no record, and a removed value is erased within two days", () =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    const records = () => findInRows(world.replica("1"), /taken\t/g).size;
    await world.succeed("enam", "PUT", "/keys/inbox", { body: "Ada-Lovelace" });
    await transact(world, { then: [get("inbox"), remove("other")] });
    await transact(world, { then: [{ op: "put", key: "b", value: "" }, get("b"), remove("b")] });
    expect(records()).toBe(0);
    await transact(world, { then: [get("inbox"), remove("inbox")] });
    expect(records()).toBe(1);
    await world.pause(48 * 3_600_000);
    expect(world.replicas().map((each) => findInRows(each, /Lovelace/g).size)).toEqual([0, 0, 0]);
  }));

test("The previous release applies these entries alike", () =>
  new Deployment("present").run(async (store) => {
    const { world } = store;
    const take = (key: string) => transact(world, { then: [get(key), remove(key)] });
    for (const key of ["a", "b"]) await put(world, key, 10);
    await put(world, "large", 1_200_000);
    store.deploy(previousRelease, (name) => (name === "shop/3" ? previousRelease : "present"));
    expect([await take("a"), await take("a")]).toEqual([[10], [10]]);
    expect(await take("large")).toBe("response_too_large not_applied");
    store.deploy("present", () => previousRelease);
    expect([await take("b"), await take("b")]).toEqual([[10], [10]]);
    await world.pause(15_000);
    const { replicas } = JSON.parse((await world.succeed("enam", "GET", "/cluster")).text);
    expect(new Set(replicas.map(({ stateHash }: { stateHash: string }) => stateHash)).size).toBe(1);
  }));
