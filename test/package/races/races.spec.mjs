/** Simultaneous requests of each kind, as a test of a user. All requests use one client, as at the top level of a Worker. */
import { env, exports } from "cloudflare:workers";
import { QuorumKV } from "quorumkv";
import { expect, test } from "vitest";
import { atOnce, connect } from "./worker.mjs";

const kv = connect("default");
const numbers = Array.from({ length: 10 }, (_, i) => i + 1);
const sorted = (values) => values.toSorted((a, b) => a - b);
const fetchWorker = (url, init) => exports.default.fetch(url, init);

async function send(method, path, body) {
  const headers = { Authorization: `Bearer ${env.KV_ROOT_TOKEN}` };
  const response = await fetchWorker(`http://localhost/kv${path}`, { method, headers, body });
  const text = await response.text();
  expect(response.ok, text).toBe(true);
  return JSON.parse(text);
}

test("the first writes of the store, and of further namespaces", async () => {
  expect(sorted(await atOnce(() => kv.increment("first")))).toEqual(numbers);
  const counts = await atOnce((i) => connect(`new-${i % 2}`).increment("first"));
  expect(sorted(counts)).toEqual([1, 1, 2, 2, 3, 3, 4, 4, 5, 5]);
});

test("puts, gets, lists and cached reads", async () => {
  await atOnce((i) => kv.put(`n/${i}`, i + 1));
  expect(await atOnce((i) => kv.get(`n/${i}`, "json"))).toEqual(numbers);
  expect(await atOnce(() => kv.count({ prefix: "n/" }))).toEqual(numbers.map(() => 10));
  const cached = kv.cached("100ms");
  await scheduler.wait(200);
  expect(await atOnce((i) => cached.get(`n/${i}`, "json"))).toEqual(numbers);
  expect(await atOnce(() => kv.cached("1h").get("n/0", "json"))).toEqual(numbers.map(() => 1));
});

test("calls of the test itself", async () => {
  expect(sorted(await Promise.all(numbers.map(() => kv.increment("direct"))))).toEqual(numbers);
});

test("locks", async () => {
  const counts = await atOnce(async () => {
    const lock = await kv.lock("lock", { ttl: "1h", wait: "2m" });
    const count = (await kv.get("guarded", "json")) + 1;
    await kv.put("guarded", count);
    await lock.release();
    return count;
  }, 4);
  expect(sorted(counts)).toEqual([1, 2, 3, 4]);
});

test("watches, and the writes that wait for their start", async () => {
  const values = await atOnce(async (i) => {
    const events = kv.watch({ key: `watched/${i}`, type: "json" });
    const [{ value: event }] = await Promise.all([events.next(), kv.put(`watched/${i}`, i + 1)]);
    await events.return();
    return event.value;
  });
  expect(values).toEqual(numbers);
});

test("the first requests with an access token", async () => {
  const scope = { namespaces: ["default"], prefixes: [""], can: ["read", "write"], ttl: "1h" };
  const { token } = await send("POST", "/v1/tokens", JSON.stringify(scope));
  const client = new QuorumKV("http://localhost/kv", { fetch: fetchWorker, token, timeout: "2m" });
  expect(sorted(await atOnce(() => client.increment("scoped")))).toEqual(numbers);
});

test.for([
  ["kill", "restart"],
  ["pause", "resume"],
])("a failover after a %s of the leader", async ([fault, repair]) => {
  await kv.put(fault, 0);
  const { leader } = await send("GET", "/v1/ns/default/cluster");
  // Half of the writes are in flight at the fault.
  const early = atOnce(() => kv.increment(fault), 5);
  await send("POST", `/_local/replicas/${leader}/${fault}`);
  const late = await atOnce(() => kv.increment(fault), 5);
  expect(sorted([...(await early), ...late])).toEqual(numbers);
  await send("POST", `/_local/replicas/${leader}/${repair}`);
});

test("a watch and a lock outlive a kill of each replica", async () => {
  const lock = await kv.lock("held", { ttl: "1h" });
  const events = kv.watch({ key: "killed", from: lock.token, type: "json" });
  for (const id of [1, 2, 3]) {
    const next = events.next();
    await send("POST", `/_local/replicas/${id}/kill`);
    await kv.put("killed", id);
    expect((await next).value).toMatchObject({ value: id });
    await send("POST", `/_local/replicas/${id}/restart`);
  }
  await events.return();
  await lock.release();
});

test.for([
  ["kill", "restart"],
  ["pause", "resume"],
])("requests that time out after a %s of the majority", async ([fault, repair]) => {
  for (const id of [1, 2]) await send("POST", `/_local/replicas/${id}/${fault}`);
  const put = () => kv.put("outage", "1", { timeout: "300ms" }).catch(String);
  expect(await atOnce(put)).toEqual(numbers.map(() => expect.stringContaining("QuorumKVError")));
  for (const id of [1, 2]) await send("POST", `/_local/replicas/${id}/${repair}`);
  expect(sorted(await atOnce(() => kv.increment(`after-${fault}`)))).toEqual(numbers);
});

test("a partition", async () => {
  await send("POST", "/_local/partition", JSON.stringify({ groups: [["1"], ["2", "3"]] }));
  expect(sorted(await atOnce(() => kv.increment("partitioned")))).toEqual(numbers);
  await send("POST", "/_local/heal");
});
