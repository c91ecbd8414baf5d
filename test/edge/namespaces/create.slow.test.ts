/** Creation of namespaces by their first write. */
import { Deadline } from "../../../src/base/deadline.ts";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { createForWrite } from "../../../src/edge/namespaces/create.ts";
import { type Executed, refuseCreation } from "../../../src/base/result.ts";
import type { RequestDraft } from "../../../src/base/draft.ts";
import { problemIn } from "../edge-under-test.ts";
import {
  accessControl,
  NamespacesUnderTest,
  newName,
  rootHeaders,
} from "./namespaces-under-test.ts";
import { Group, type Creator } from "../../../src/routing/group.ts";

const put = { type: "put", key: "a", value: new Uint8Array([1]), contentType: null } as const;

async function send(
  objects: NamespacesUnderTest,
  namespace: string,
  draft: RequestDraft = put,
  creator: Creator | null = createForWrite,
  timeoutMs = 120_000,
): Promise<Executed> {
  const group = Group.open(objects.env, namespace, { creator });
  return group.execute(draft, { deadline: new Deadline(timeoutMs) });
}

const completed = (result: object): object => ({ result });

/** In a new store. The first call to each group asks for its leader. */
const callsOfFirstWrite = (name: string): string[] => [
  `${name} /client`,
  `${name} /reserve`,
  "_quorumkv /client",
  "_quorumkv /reserve",
  "_quorumkv /bootstrap",
  "_quorumkv /client",
  `${name} /bootstrap`,
  `${name} /client`,
];

describe("The first write to a namespace", () => {
  test("registers it before; the second one takes one call", async () => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    expect(await send(objects, name)).toMatchObject(completed({ type: "put", created: true }));
    expect(objects.calls.splice(0)).toEqual(callsOfFirstWrite(name));
    expect(await send(objects, name)).toMatchObject(completed({ type: "put", created: false }));
    expect(objects.calls).toEqual([`${name} /client`]);
  });

  test("registers it only if it has an effect, when that depends on the state", async () => {
    vi.setSystemTime(Date.now());
    onTestFinished(() => void vi.useRealTimers());
    const objects = new NamespacesUnderTest();
    const name = newName();
    const ifExists = { ...put, condition: { type: "exists" } } as const;
    expect(await send(objects, name, ifExists)).toMatchObject(completed({}));
    expect(objects.calls.splice(0)).toEqual([`${name} /client`]);
    const ifAbsent = { ...put, condition: { type: "absent" } } as const;
    const result = await send(objects, name, ifAbsent);
    expect(result).toMatchObject(completed({ type: "put", created: true }));
    // The isolate has just seen that the namespace is missing.
    expect(objects.calls).toEqual(callsOfFirstWrite(name).slice(1));
  });

  test("founds it with members for its jurisdiction", async () => {
    const objects = new NamespacesUnderTest({ REGIONS: "wnam" });
    const name = newName("eu.ns-");
    expect(await send(objects, name)).toMatchObject(completed({ type: "put", created: true }));
    expect(objects.initialMembers).toEqual([[{ id: "1", region: "local" }]]);
  });

  test.each([
    ["the namespace", "/keys/a"],
    ["the namespace", ""],
    ["the registry", "/keys/a"],
    ["the registry", ""],
  ])("creates nothing while a replica of %s knows no reservations: PUT %s", async (of, path) => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    objects.older.add(of === "the registry" ? "_quorumkv" : name);
    const response = await objects.send("PUT", `/${name}${path}`, path === "" ? null : "1");
    expect(await response.json()).toMatchObject({
      code: "unavailable",
      outcome: "not_applied",
      detail: expect.stringContaining("deployment is not complete"),
    });
    expect(objects.stores.has(name)).toBe(false);
  });

  test("creates nothing if it has no effect", async () => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    const result = await send(objects, name, { type: "delete", key: "a" });
    expect(result).toMatchObject(completed({ type: "deleted", deleted: false }));
    expect(objects.calls).toEqual([`${name} /client`]);
  });

  test("creates nothing if it may not", async () => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    const refusal = { code: "namespace_not_found", outcome: "not_applied" };
    await expect(send(objects, name, put, refuseCreation)).rejects.toMatchObject(refusal);
    expect(objects.calls).toEqual([`${name} /client`]);
  });

  test("has no effect, and creates nothing, while the registry is unreachable", async () => {
    const objects = new NamespacesUnderTest();
    objects.unreachable.add("_quorumkv");
    const name = newName();
    const sending = send(objects, name, put, createForWrite, 300);
    await expect(sending).rejects.toMatchObject({ code: "unavailable", outcome: "not_applied" });
    expect(objects.calls).toEqual([`${name} /client`, `${name} /reserve`]);
    expect(objects.stores.has(name)).toBe(false);
  });

  test("succeeds if another request creates the namespace at the same time", async () => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    objects.before.set("_quorumkv /client", () => void objects.found(name));
    expect(await send(objects, name)).toMatchObject(completed({ type: "put", created: true }));
  });

  test("registers it again if it is created and deleted between the calls", async () => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    objects.before.set(`${name} /client`, async () => {
      expect((await objects.send("PUT", `/${name}`)).status).toBe(201);
      expect((await objects.send("DELETE", `/${name}?confirm=${name}`)).status).toBe(204);
    });
    expect(await send(objects, name)).toMatchObject(completed({ type: "put", created: true }));
    expect(await (await objects.send("GET", "")).json()).toMatchObject({ namespaces: [{ name }] });
  });

  test("takes effect once if its first attempt is lost", async () => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    objects.before.set(`${name} /client`, () => {
      throw new Error("Network connection lost.");
    });
    expect(await send(objects, name)).toMatchObject(completed({ type: "put", created: true }));
    expect(objects.stores.get(name)!.driver.machine.state.revision).toBe(1);
  });
});

describe("A write to a namespace that does not exist", () => {
  test.each([
    [undefined, 201],
    ["on", 201],
    ["off", 404],
  ])("in an open store with AUTO_CREATE=%s gets %i", async (AUTO_CREATE, status) => {
    const objects = new NamespacesUnderTest(AUTO_CREATE === undefined ? {} : { AUTO_CREATE });
    const name = newName();
    const response = await objects.send("PUT", `/${name}/keys/a`, "1");
    expect(response.status).toBe(status);
    expect(objects.stores.has(name)).toBe(status === 201);
    if (status === 201) return;
    const { code, outcome, detail } = await problemIn(response);
    expect([code, outcome]).toEqual(["namespace_not_found", "not_applied"]);
    expect(detail).toContain(`\`quorumkv ns create ${name}\` or PUT /v1/ns/${name}`);
    expect((await objects.send("PUT", `/${name}`)).status).toBe(201);
    expect((await objects.send("PUT", `/${name}/keys/a`, "1")).status).toBe(201);
  });

  test.each([
    [undefined, ["write"], 201],
    [undefined, ["read", "watch", "monitor"], 403],
    [undefined, ["write", "admin"], 201],
    ["off", ["write"], 404],
    ["on", ["write"], 201],
    ["on", ["read", "admin"], 403],
    [undefined, "root", 201],
  ])("with AUTO_CREATE=%s and a token for %j gets %i", async (AUTO_CREATE, can, status) => {
    const vars = AUTO_CREATE === undefined ? {} : { AUTO_CREATE };
    const objects = new NamespacesUnderTest({ ...accessControl, ...vars });
    const name = newName();
    const headers = typeof can === "string" ? rootHeaders : await objects.authorize([name], can);
    const response = await objects.send("PUT", `/${name}/keys/a`, "1", headers);
    expect(response.status).toBe(status);
    expect(objects.stores.has(name)).toBe(status === 201);
  });
});

describe("A write permission without admin", () => {
  test("creates its one namespace, also with a prefix, and manages nothing", async () => {
    const objects = new NamespacesUnderTest(accessControl);
    const [name, other] = [newName(), newName()];
    const headers = await objects.authorize([name], ["write"], ["cart/"]);
    const statusOf = async (method: string, path: string) =>
      (await objects.send(method, path, null, headers)).status;
    expect(await statusOf("PUT", `/${name}/keys/outside`)).toBe(403);
    expect(await statusOf("PUT", `/${name}`)).toBe(403);
    expect(await statusOf("PUT", `/${other}/keys/cart/1`)).toBe(403);
    expect([name, other].filter((each) => objects.stores.has(each))).toEqual([]);
    expect(await statusOf("PUT", `/${name}/keys/cart/1`)).toBe(201);
    expect(await statusOf("DELETE", `/${name}?confirm=${name}`)).toBe(403);
    expect(await (await objects.send("GET", "", null, rootHeaders)).text()).toContain(name);
  });

  test.each([[["*"]], [["NAME", "*"]], [["NAME", "other"]]])(
    "for %j creates nothing, and gets the command that does",
    async (names) => {
      const objects = new NamespacesUnderTest(accessControl);
      const name = newName();
      const namespaces = names.map((each) => each.replace("NAME", name));
      const headers = await objects.authorize(namespaces, ["write"]);
      const response = await objects.send("PUT", `/${name}/keys/a`, "1", headers);
      expect(await response.json()).toMatchObject({
        code: "namespace_not_found",
        detail: expect.stringContaining(`quorumkv ns create ${name}`),
      });
      expect(objects.stores.has(name)).toBe(false);
    },
  );

  test.each([
    ["PUT", "/keys/a", "1"],
    ["POST", "/locks/a?ttl=1m", null],
  ])("does not bring back a deleted namespace with %s %s", async (method, path, body) => {
    const objects = new NamespacesUnderTest(accessControl);
    const name = newName();
    const headers = await objects.authorize([name], ["write"]);
    const write = () => objects.send(method, `/${name}${path}`, body, headers);
    expect((await write()).status).toBeLessThan(300);
    await objects.send("DELETE", `/${name}?confirm=${name}&revoke_tokens=false`, null, rootHeaders);
    expect(await (await write()).json()).toMatchObject({
      code: "namespace_not_found",
      outcome: "not_applied",
      detail: expect.stringMatching(new RegExp(`was deleted.*quorumkv ns create ${name}`)),
    });
    expect(await (await objects.send("GET", "", null, rootHeaders)).text()).not.toContain(name);
    await objects.send("PUT", `/${name}`, null, rootHeaders);
    expect((await write()).status).toBeLessThan(300);
  });
});

test("A runtime without jurisdictions is named at once, and a retry is not advised", async () => {
  const objects = new NamespacesUnderTest();
  objects.env.REPLICA.jurisdiction = () => {
    throw new Error("Jurisdiction restrictions are not implemented in workerd.");
  };
  for (const [method, path] of [
    ["PUT", "/eu.orders/keys/a"],
    ["GET", "/fedramp.orders/keys"],
  ] as const) {
    expect(await (await objects.send(method, path)).json()).toMatchObject({
      code: "misconfigured",
      outcome: "not_applied",
      retryable: false,
      detail: expect.stringContaining("quorumkv/dev-worker"),
    });
  }
  expect((await objects.send("PUT", `/${newName()}/keys/a`)).status).toBe(201);
});

test("With AUTO_CREATE=off, a token for some keys cannot create a namespace, even with admin", async () => {
  const objects = new NamespacesUnderTest({ ...accessControl, AUTO_CREATE: "off" });
  const name = newName();
  const headers = await objects.authorize([name], ["write", "admin"], ["a"]);
  for (const path of ["", "/keys/a"]) {
    const response = await objects.send("PUT", `/${name}${path}`, null, headers);
    expect(response.status).toBe(path === "" ? 403 : 404);
  }
  expect(objects.stores.has(name)).toBe(false);
});

test("A PUT does not search without a pause for a group that it cannot find", async () => {
  const objects = new NamespacesUnderTest();
  const name = newName();
  objects.lost.add(name);
  expect((await objects.send("PUT", `/${name}?timeout=500`)).status).toBe(503);
  expect(objects.calls.length).toBeLessThan(30);
});

test("The first request with a scoped token creates the list of revoked tokens", async () => {
  const objects = new NamespacesUnderTest(accessControl);
  const headers = await objects.authorize(["a"], ["read"]);
  expect(objects.stores.has("_quorumkv")).toBe(false);
  expect((await objects.send("GET", "/a/keys/a", null, headers)).status).toBe(404);
  expect(objects.stores.has("_quorumkv")).toBe(true);
});

const exportFile = [
  { format: "quorumkv-export", version: 1, namespace: "a", revision: 1 },
  { key: "a", value: "1" },
  { done: true, count: 1, revision: 1 },
].map((line) => JSON.stringify(line));

const writes: readonly (readonly [method: string, path: string, body?: string])[] = [
  ["PUT", "/keys/a", "1"],
  ["PUT", "/keys/large", "1".repeat(2 ** 21)],
  ["POST", "/txn", '{"then":[{"op":"put","key":"a","value":"1"}]}'],
  ["POST", "/leases?ttl=1m"],
  ["POST", "/locks/a?ttl=1m"],
  ["PUT", "/history?keep=1h"],
  ["POST", "/import", exportFile.join("\n")],
  ["POST", "/import?replace", exportFile.join("\n")],
];

describe.each(writes)("%s %s", (method, path, body) => {
  test.each(["never existed", "was deleted"])(
    "creates a namespace that %s, or responds with 404 if it may not",
    async (history) => {
      const objects = new NamespacesUnderTest();
      const name = newName();
      if (history === "was deleted") {
        expect((await objects.send("PUT", `/${name}`)).status).toBe(201);
        expect((await objects.send("DELETE", `/${name}?confirm=${name}`)).status).toBe(204);
      }
      const write = (vars: object) => objects.send(method!, `/${name}${path}`, body, {}, vars);
      const refused = await write({ AUTO_CREATE: "off" });
      expect(await refused.json()).toMatchObject({
        code: "namespace_not_found",
        outcome: "not_applied",
      });
      expect((await objects.send("GET", `/${name}`)).status).toBe(404);
      const response = await write({});
      expect(response.status, await response.text()).toBeLessThan(300);
      expect((await objects.send("GET", `/${name}`)).status).toBe(200);
    },
  );
});

test("A write that its client repeats gets a record even if it has no effect", async () => {
  const objects = new NamespacesUnderTest();
  const name = newName();
  const id = { "KV-Request-Id": "r1" };
  expect((await objects.send("DELETE", `/${name}/keys/a`, null, id)).status).toBe(204);
  expect(objects.stores.has(name)).toBe(false);
  const repeated = `/${name}/keys/a?retry_floor=0`;
  expect((await objects.send("DELETE", repeated, null, id)).status).toBe(204);
  // Otherwise the first attempt could still arrive, and delete a later value.
  expect(objects.stores.get(name)?.driver.machine.state.sequence).toBe(1);
});

test("Writes to the registry bootstrap its group without a record", async () => {
  const objects = new NamespacesUnderTest();
  const result = await send(objects, "_quorumkv", put, null);
  expect(result).toMatchObject(completed({ type: "put", created: true }));
  const paths = ["/client", "/reserve", "/bootstrap", "/client"];
  expect(objects.calls).toEqual(paths.map((path) => `_quorumkv ${path}`));
});
