/** The control endpoints of the local cluster, without replicas. */
import type { Hono } from "hono";
import { beforeEach, describe, expect, test, vi } from "vitest";
import { controlRoutes } from "../../../src/cluster/worker/control.ts";
import { faults } from "../../../src/cluster/worker/faults.ts";
import { createApp } from "../../../src/edge/app.ts";
import type { EdgeEnv } from "../../../src/edge/env.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { problemIn } from "../../edge/edge-under-test.ts";

// The replica itself needs workerd; the control endpoints use only two paths of its file.
vi.mock("../../../src/cluster/worker/local-replica.ts", () => ({
  abortPath: "/_local/abort",
  resumePath: "/_local/resume",
}));

const app: Hono<EdgeEnv> = createApp().route("/_local", controlRoutes);

/** The calls to replicas, as "name path". All of them fail, like a call that aborts the object. */
const calls: string[] = [];
const env = {
  REPLICAS: "3",
  REGIONS: "local",
  HEARTBEAT_MS: "50",
  ELECTION_MIN_MS: "150",
  ELECTION_MAX_MS: "300",
  REPLICA: {
    idFromName: (name: string) => name,
    get: (name: string) => ({
      fetch: async (url: string) => {
        calls.push(`${name} ${new URL(url).pathname}`);
        throw new Error("killed");
      },
    }),
  },
};

const post = async (path: string, body?: string): Promise<Response> =>
  app.request(`/_local${path}`, { method: "POST", ...(body === undefined ? {} : { body }) }, env);

beforeEach(() => {
  calls.length = 0;
  faults.killed.clear();
  faults.paused.clear();
  faults.groups = null;
  faults.objects.clear();
  faults.memberships.clear();
  faults.missedAlarms.clear();
  for (const name of ["shop/1", "shop/2", "default/1", "default/2", "default/12"]) {
    faults.objects.set(name, new WeakRef(faults));
  }
});

test("the current faults can be read", async () => {
  const response = await app.request("/_local", {}, env);
  expect(response.headers.get("Content-Type")).toBe("application/json");
  expect(await response.json()).toEqual({ killed: [], paused: [], groups: null });
});

test("with access control, only this machine can inject faults, and needs no token", async () => {
  const secrets = { KV_ROOT_TOKEN: "r".repeat(32) };
  const statuses = async (vars: object): Promise<number[]> => {
    const hosts = ["127.0.0.1:8787", "localhost:8787", "[::1]:8787", "kv.example.com"];
    const responses = hosts.map(async (host) =>
      app.request(`http://${host}/_local/heal`, { method: "POST" }, { ...env, ...vars }),
    );
    return (await Promise.all(responses)).map(({ status }) => status);
  };
  expect(await statuses({})).toEqual([200, 200, 200, 200]);
  expect(await statuses(secrets)).toEqual([200, 200, 200, 403]);
});

test("a warning uses the newest members of a namespace, and ignores the registry", async () => {
  faults.memberships
    .set("shop/1", { epoch: 1, index: 90, ids: ["1", "2", "3"] })
    .set("shop/3", { epoch: 2, index: 20, ids: ["3", "4", "5"] })
    .set("shop/2", { epoch: 2, index: 10, ids: ["2", "3", "4"] })
    .set("default/2", { epoch: 1, index: 0, ids: ["1", "2", "3"] })
    .set(`${systemNamespace}/1`, { epoch: 1, index: 0, ids: ["1"] });
  expect(await (await post("/replicas/2/kill")).json()).toMatchObject({
    killed: ["2"],
    warnings: ["namespace shop has no replica 2; its members are 3, 4, 5"],
  });
  for (const path of ["2/restart", "2/resume", "3/kill", "batchers/kill"])
    expect(await (await post(`/replicas/${path}`)).json()).not.toHaveProperty("warnings");
});

describe("a replica", () => {
  test("is aborted in every namespace when killed", async () => {
    const response = await post("/replicas/2/kill");
    expect(response.status).toBe(200);
    expect(await response.json()).toEqual({ killed: ["2"], paused: [], groups: null });
    expect(calls).toEqual(["shop/2 /_local/abort", "default/2 /_local/abort"]);
  });

  test("is resumed when it is killed while paused", async () => {
    await post("/replicas/2/pause");
    expect(await (await post("/replicas/2/kill")).json()).toMatchObject({
      killed: ["2"],
      paused: [],
    });
    expect(calls[0]).toBe("shop/2 /_local/resume");
  });

  test("can be killed twice", async () => {
    await post("/replicas/2/kill");
    expect(await (await post("/replicas/2/kill")).json()).toMatchObject({ killed: ["2"] });
  });

  test("gets a leader check when restarted where it has missed its alarm, and wakes no other group", async () => {
    await post("/replicas/2/kill");
    calls.length = 0;
    faults.missedAlarms.add("shop/2").add("default/1");
    expect(await (await post("/replicas/2/restart")).json()).toMatchObject({ killed: [] });
    expect(calls).toEqual(["shop/2 /poke"]);
    await post("/replicas/2/restart");
    expect(calls).toHaveLength(1);
  });

  test("is resumed before the leader check when restarted while paused", async () => {
    await post("/replicas/2/pause");
    faults.missedAlarms.add("default/2");
    expect(await (await post("/replicas/2/restart")).json()).toMatchObject({
      killed: [],
      paused: [],
    });
    expect(calls[0]).toBe("shop/2 /_local/resume");
    expect(calls.at(-1)).toBe("default/2 /poke");
  });

  test("is paused without a call, and resumed by one", async () => {
    expect(await (await post("/replicas/1/pause")).json()).toMatchObject({ paused: ["1"] });
    expect(calls).toEqual([]);
    expect(await (await post("/replicas/1/resume")).json()).toMatchObject({ paused: [] });
    expect(calls).toEqual(["shop/1 /_local/resume", "default/1 /_local/resume"]);
  });

  test.each(["resume", "restart"])("is slow until a %s", async (action) => {
    expect(await (await post("/replicas/1/slow")).json()).toMatchObject({ slow: { 1: 700 } });
    expect(await (await post("/replicas/1/slow?ms=5")).json()).toMatchObject({ slow: { 1: 5 } });
    expect(await (await post(`/replicas/1/${action}`)).json()).not.toHaveProperty("slow");
  });

  test.each(["ms=0", "ms=", "ms=1s", "ms=60001", "delay=5"])(
    "is not slowed by %s",
    async (query) => {
      expect(await problemIn(await post(`/replicas/1/slow?${query}`))).toMatchObject({
        status: 400,
      });
      expect(faults.slow.size).toBe(0);
    },
  );

  test.each(["0", "4", "x", "%31%00", "__proto__", "1%2F"])("%s does not exist", async (id) => {
    for (const action of ["kill", "restart", "pause", "resume"]) {
      const problem = await problemIn(await post(`/replicas/${id}/${action}`));
      expect(problem).toMatchObject({ status: 404, code: "replica_not_found" });
    }
    expect([calls, faults.killed.size, faults.paused.size]).toEqual([[], 0, 0]);
  });

  test.each(["explode", "Kill", "constructor"])("has no action %s", async (action) => {
    const problem = await problemIn(await post(`/replicas/1/${action}`));
    expect(problem).toMatchObject({ status: 404, code: "route_not_found" });
  });
});

describe("a partition", () => {
  test.each([
    '{"groups":[["1"],["2","3"]]}',
    '{"groups":[["1","2","3"]]}',
    '{"groups":[["2"]]}',
    '{"groups":[[]]}',
    '{"groups":[]}',
  ])("of %s is in force until it heals", async (body) => {
    const { groups } = JSON.parse(body) as { groups: string[][] };
    expect(await (await post("/partition", body)).json()).toMatchObject({ groups });
    expect(await (await app.request("/_local", {}, env)).json()).toMatchObject({ groups });
    expect(await (await post("/heal")).json()).toMatchObject({ groups: null });
  });

  test("replaces the previous one", async () => {
    await post("/partition", '{"groups":[["1"],["2","3"]]}');
    await post("/partition", '{"groups":[["3"],["1","2"]]}');
    expect(faults.groups).toEqual([["3"], ["1", "2"]]);
  });

  test.each([
    [undefined, "bad_body"],
    ["", "bad_body"],
    ["{", "bad_body"],
    ["null", "bad_body"],
    ["[]", "bad_body"],
    ["1", "bad_body"],
    ['"groups"', "bad_body"],
    ["{}", "bad_body"],
    ['{"groups":null}', "bad_body"],
    ['{"groups":{}}', "bad_body"],
    ['{"groups":"1"}', "bad_body"],
    ['{"groups":["1"]}', "bad_body"],
    ['{"groups":[["1"],"2"]}', "bad_body"],
    ['{"groups":[["1","1"]]}', "bad_body"],
    ['{"groups":[["1"],["1","2"]]}', "bad_body"],
    ['{"groups":[["4"]]}', "replica_not_found"],
    ['{"groups":[[1],[2,3]]}', "bad_body"],
    ['{"groups":[[null]]}', "bad_body"],
    ['{"groups":[[["1"]]]}', "bad_body"],
    ['{"groups":[[{}]]}', "bad_body"],
  ])("of %j is refused, and changes nothing", async (body, code) => {
    await post("/partition", '{"groups":[["1"],["2","3"]]}');
    const problem = await problemIn(await post("/partition", body));
    expect(problem).toMatchObject({ code, outcome: "not_applied" });
    expect(faults.groups).toEqual([["1"], ["2", "3"]]);
  });
});

test.each([
  ["GET", "/_local/heal"],
  ["PUT", "/_local/partition"],
  ["POST", "/_local"],
  ["POST", "/_local/abort"],
  ["POST", "/_local/replicas/1"],
  ["GET", "/_local/replicas/1/kill"],
])("%s %s is nothing", async (method, path) => {
  const problem = await problemIn(await app.request(path, { method }, env));
  expect(problem).toMatchObject({ status: 404, code: "route_not_found" });
  expect(faults.killed.size).toBe(0);
});
