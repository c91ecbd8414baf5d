import { describe, expect, test } from "vitest";
import { EdgeUnderTest, problemIn } from "../edge-under-test.ts";
import { onRealStores, type Sent, StoreUnderTest } from "../store-under-test.ts";
import { inVirtualTime } from "../virtual-time.ts";

onRealStores();

type Write = readonly [method: string, path: string, sent?: Sent];

const increment = JSON.stringify({ then: [{ op: "increment", key: "n" }] });

describe("A KV-Request-Id", () => {
  test("does not prevent other writes with the same id", async () => {
    const store = new StoreUnderTest();
    const writes: readonly Write[] = [
      ["PUT", "/keys/a", { body: "1" }],
      ["PUT", "/keys/b", { body: "1" }],
      ["PUT", "/keys/b", { body: "2" }],
      ["POST", "/txn", { body: increment }],
      ["POST", "/leases?ttl=60"],
      ["DELETE", "/keys/a"],
      ["DELETE", "/keys?prefix=a"],
    ];
    for (const [method, path, sent] of writes) {
      const headers = { "KV-Request-Id": "shared" };
      const response = await store.send(method, path, { ...sent, headers });
      expect(response.status, `${method} ${path}`).toBeLessThan(300);
    }
    expect(await Promise.all(["a", "b", "n"].map((key) => store.valueOf(key)))).toEqual([
      null,
      "2",
      "1",
    ]);
  });

  test("identifies a retry, also with another time limit", async () => {
    const store = new StoreUnderTest();
    const headers = { "KV-Request-Id": "mine" };
    for (const query of [
      "",
      "?retry_floor=0",
      "?timeout=2s&retry_floor=0",
      `?time_floor=${Date.now()}`,
    ]) {
      const response = await store.send("POST", `/txn${query}`, { body: increment, headers });
      expect(await response.json()).toMatchObject({ results: [{ value: 1 }] });
    }
  });
});

test("A retry with several ETags leaves the outcome unknown if no replica responds", async () => {
  const edge = new EdgeUnderTest();
  edge.group.script("1", "is dead");
  edge.group.script("2", "is dead");
  edge.group.script("3", "is dead");
  const headers = { "KV-Request-Id": "mine", "If-Match": '"1", "2"' };
  const put = () => edge.put("a?retry_floor=0", "x", headers);
  const { value } = await inVirtualTime(put);
  expect(await problemIn(value)).toMatchObject({ code: "outcome_unknown", outcome: "unknown" });
});

describe("A time_floor", () => {
  const headers = { "KV-Request-Id": "mine" };

  test.each<Write>([
    ["PUT", "/keys/a?", { body: "1" }],
    ["DELETE", "/keys/a?"],
    ["DELETE", "/keys?prefix=a&"],
    ["POST", "/txn?", { body: increment }],
    ["POST", "/leases?ttl=60&"],
    ["PUT", "/leases/LEASE?"],
    ["DELETE", "/leases/LEASE?"],
    ["PUT", "/history?keep=1h&"],
    ["DELETE", "/history?"],
  ])("of %s %s must not be in the future", async (method, path, sent = {}) => {
    const store = new StoreUnderTest();
    const { lease } = await (await store.send("POST", "/leases?ttl=60")).json<{ lease: string }>();
    const send = (query: string): Promise<Response> =>
      store.send(method, path.replace("LEASE", lease) + query, { ...sent, headers });
    const ahead = `time_floor=${Date.now() + 60_000}`;
    const problem = await (await send(ahead)).json<{ time_floor: number }>();
    expect(problem).toMatchObject({ status: 400, code: "bad_time_floor", outcome: "not_applied" });
    // Only the leader refuses a retry, so this shows that the command has the time floor.
    const retry = await send(`${ahead}&retry_floor=0`);
    expect(await retry.json()).toMatchObject({ code: "outcome_unknown", outcome: "unknown" });
    expect((await send(`time_floor=${problem.time_floor}`)).ok).toBe(true);
  });

  test("is refused before the upload of a large value", async () => {
    const edge = new EdgeUnderTest();
    for (const id of ["1", "2", "3"]) edge.group.script(id, "is dead");
    const response = await edge.put(
      `a?time_floor=${Date.now() + 60_000}`,
      "x".repeat(3e6),
      headers,
    );
    expect(await problemIn(response)).toMatchObject({ code: "bad_time_floor" });
  });

  test("requires a KV-Request-Id", async () => {
    const response = await new StoreUnderTest().send("DELETE", "/keys/a?time_floor=1");
    expect(await response.json()).toMatchObject({ code: "bad_time_floor" });
  });
});

test("A KV-Sequence of the future is refused with the present one", async () => {
  const headers = { "KV-Request-Id": "mine", "KV-Sequence": "99999" };
  const response = await new StoreUnderTest().send("POST", "/txn", { body: increment, headers });
  expect(await response.json()).toMatchObject({ code: "bad_time_floor", outcome: "not_applied" });
  expect(response.headers.get("KV-Sequence")).toBe("0");
});

test.each(["0", "-1", "x"])("A first write with the KV-Sequence %s succeeds", async (sequence) => {
  const headers = { "KV-Request-Id": "mine", "KV-Sequence": sequence };
  const response = await new StoreUnderTest().send("POST", "/txn", { body: increment, headers });
  expect(await response.json()).toMatchObject({ results: [{ value: 1 }] });
  expect(response.headers.get("KV-Sequence")).toBe("1");
});
