// @module-tag long
/** Local cluster: namespaces that are created and deleted, also at the same time. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { eventually } from "../support/eventually.ts";
import { type ApiResponse, HttpApi } from "../support/clients/http-api.ts";

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3 });
});

afterAll(() => cluster.stop());

const namesWith = async (prefix: string): Promise<string[]> => {
  const { json } = await new HttpApi(cluster.url).ask("GET", `/v1/ns?prefix=${prefix}`);
  return (json as { namespaces: { name: string }[] }).namespaces.map(({ name }) => name);
};

const statuses = (responses: readonly ApiResponse[]): string =>
  responses
    .map(({ status }) => status)
    .toSorted((a, b) => a - b)
    .join(" ");

describe("A namespace that was deleted and created again", () => {
  let api: HttpApi;
  let old: { readonly tag: string; readonly bookmark: string; readonly lock: string };

  beforeAll(async () => {
    api = new HttpApi(cluster.url, "again");
    await api.put("a", "0");
    const { headers } = await api.put("a", "1");
    const lock = await api.send("POST", "/locks/l?ttl=1h");
    const { token } = lock.json as { token: number };
    old = {
      tag: headers.get("ETag")!,
      bookmark: lock.headers.get("KV-Bookmark")!,
      lock: String(token),
    };
    await api.answers("?confirm=again", "DELETE 204");
  });

  /** A session with the bookmark, a write with the ETag, and the lock. */
  async function expectNoOldState(): Promise<void> {
    const session = await api.get("a?consistency=session", { "KV-Bookmark": old.bookmark });
    expect(session.json).toMatchObject({ code: "bad_bookmark" });
    expect((await api.put("a", "2", { "If-Match": old.tag })).status).toBe(412);
    expect((await api.delete("a", { "If-Match": old.tag })).status).toBe(412);
    expect((await api.send("DELETE", `/locks/l?token=${old.lock}`)).status).not.toBe(204);
  }

  test("rejects old ETags, bookmarks and locks before it is created", async () => {
    await expectNoOldState();
    await api.answers("", "GET 404");
  });

  test("rejects them after it has as many writes as before", async () => {
    const first = await api.put("a", "1");
    expect(first.status).toBe(201);
    for (let n = 0; n < 5; n++) await api.put("a", String(n));
    await expectNoOldState();
    const session = { "KV-Bookmark": first.headers.get("KV-Bookmark")! };
    expect((await api.get("a?consistency=session", session)).text).toBe("4");
  });
});

test("Simultaneous first writes create one namespace, and all take effect", async () => {
  const api = new HttpApi(cluster.url, "busy");
  const writes = Array.from({ length: 20 }, (_, n) => api.put(`k${n}`, "1"));
  expect(statuses(await Promise.all(writes))).toBe(Array(20).fill(201).join(" "));
  expect(await api.names("limit=100")).toHaveLength(20);
  await expect.poll(() => namesWith("busy")).toEqual(["busy"]);
});

test("One of several simultaneous PUTs creates a namespace", async () => {
  const api = new HttpApi(cluster.url, "once");
  const puts = Array.from({ length: 5 }, () => api.send("PUT", ""));
  expect(statuses(await Promise.all(puts))).toBe("200 200 200 200 201");
});

test("The list is right after simultaneous creations and deletions", async () => {
  const api = new HttpApi(cluster.url, "both");
  const repeat = async (send: () => Promise<ApiResponse>, expected: readonly number[]) => {
    for (let n = 0; n < 8; n++) {
      const { status, text } = await send();
      expect(expected, text).toContain(status);
    }
  };
  await Promise.all([
    repeat(() => api.put("a", "1"), [200, 201]),
    repeat(() => api.send("PUT", ""), [200, 201, 404]),
    repeat(() => api.send("DELETE", "?confirm=both"), [204, 404]),
    repeat(() => api.send("DELETE", "?confirm=both"), [204, 404]),
  ]);
  const { status } = await api.send("GET", "");
  expect(await namesWith("both")).toEqual(status === 200 ? ["both"] : []);
  await api.put("a", "1");
  expect(await namesWith("both")).toEqual(["both"]);
  await api.answers("?confirm=both", "DELETE 204", "DELETE 404");
  expect(await namesWith("both")).toEqual([]);
});

test("A namespace is created while replica 1 is dead, which joins it afterwards", async () => {
  const api = new HttpApi(cluster.url, "interrupted");
  await cluster.kill("1");
  await eventually("the namespace is created", async () => (await api.put("a", "1")).status < 300);
  await expect.poll(() => namesWith("interrupted")).toEqual(["interrupted"]);
  await cluster.restart("1");
  await eventually(
    "replica 1 has the key",
    async () => (await api.send("GET", "/replicas/1/keys/a?consistency=any")).text === "1",
  );
});

test("The members of the registry can be replaced", async () => {
  const registry = new HttpApi(cluster.url, "_quorumkv");
  const before = await namesWith("");
  const added = await registry.send("POST", "/cluster/members", '{"replaces":"3"}');
  // After status 202, the change continues.
  expect([201, 202], added.text).toContain(added.status);
  const ids = async () => (await cluster.status("_quorumkv")).replicas.map(({ id }) => id);
  await expect.poll(ids).toEqual(["1", "2", "4"]);
  expect((await new HttpApi(cluster.url, "zz").send("PUT", "")).status).toBe(201);
  expect(await namesWith("")).toEqual([...before, "zz"]);
});
