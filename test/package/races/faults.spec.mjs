/** `quorumkv/faults`, in the tests of a user. */
import { exports } from "cloudflare:workers";
import { faultsOf } from "quorumkv/faults";
import { afterEach, expect, test } from "vitest";
import { connect } from "./worker.mjs";

const faults = faultsOf(exports.Store);
const kv = connect("shop");
const patient = { timeout: "2m" };

afterEach(() => faults.reset(), 60_000);

test.for([
  ["kill", (id) => faults.kill(id)],
  ["pause", (id) => faults.pause(id)],
  ["partition", (id) => faults.partition([[id], ["1", "2", "3"].filter((each) => each !== id)])],
])("another replica leads after a %s of the leader", async ([name, inject]) => {
  await kv.put(name, "1");
  const leader = await faults.leader("shop", patient);
  await inject(leader);
  expect(await faults.leader("shop", patient)).not.toBe(leader);
  expect(await kv.get(name)).toBe("1");
});

test("finding the leader changes no data", async () => {
  const { revision } = await kv.put("leader", "mine");
  await faults.leader("shop", patient);
  expect(await kv.get("leader")).toBe("mine");
  expect((await kv.list()).revision).toBe(revision);
});

test("reset ends all faults, and keeps the data", async () => {
  await kv.put("kept", "1");
  await faults.kill("1");
  await faults.pause("2");
  await faults.slow("3", 50);
  await faults.partition([]);
  await expect(faults.leader("shop", { timeout: "500ms" })).rejects.toThrow("within 500 ms");
  await faults.reset();
  const active = await exports.default.fetch("http://localhost/kv/_local");
  expect(await active.json()).toEqual({ killed: [], paused: [], groups: null });
  // The majority is then the two replicas that had faults.
  await faults.kill("3");
  expect(await kv.increment("kept")).toBe(2);
});

test("a method that cannot do its job throws", async () => {
  await kv.put("a", "1");
  await expect(faults.kill("4")).rejects.toThrow(
    'there is no replica "4"; the replicas are 1, 2, 3',
  );
  await expect(faults.restart(null)).rejects.toThrow('there is no replica "null"');
  await expect(faults.partition([["1"], ["1"]])).rejects.toThrow("only one group");
  await expect(faults.leader("shpo", patient)).rejects.toThrow('"shpo" does not exist');
  await expect(faults.slow("1", "1s")).rejects.toThrow("from 1 to 60000");
  await faults.kill("2");
  await expect(faults.slow("2")).rejects.toThrow("cannot slow replica 2, which is killed");
  await expect(faults.resume("2")).rejects.toThrow("cannot resume replica 2, which is killed");
  await expect(faults.pause("2")).rejects.toThrow("cannot pause replica 2, which is killed");
  expect(() => faultsOf(exports.Stor)).toThrow("faultsOf needs exports.Store");
});
