/** The log names the callers that remove data in bulk, and those that are refused. */
import { SignJWT } from "jose";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { readAccessKeys } from "../../../src/edge/access/keys.ts";
import { logRemoval } from "../../../src/edge/access/removal-log.ts";
import { createApp } from "../../../src/edge/app.ts";
import { Problem } from "../../../src/base/problem.ts";
import { logError } from "../../../src/protocol/error-log.ts";
import { lifetime } from "../edge-under-test.ts";
import { GuardedStore } from "./guarded-store.ts";

let lines: string[];
let store: GuardedStore;
let nowMs = Date.now();

const pass = (ms: number): void => void vi.setSystemTime((nowMs += ms));

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"] });
  // The log forgets the lines of earlier tests.
  pass(60_000);
  lines = [];
  store = new GuardedStore();
  for (const level of ["log", "warn", "error"] as const)
    vi.spyOn(console, level).mockImplementation((line) => void lines.push(line));
});

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

/** Signs a token as a backend does. */
async function sign(claims: object): Promise<string> {
  const scope = { namespaces: [store.namespace], prefixes: [""], can: ["read"] };
  return new SignJWT({ ...scope, jti: "id-1", exp: Math.floor(nowMs / 1000) + 600, ...claims })
    .setProtectedHeader({ alg: "HS256" })
    .sign((await readAccessKeys(store.env))!.signingKeys[0]!);
}

/** Sends a request that must succeed, and returns its body. */
async function succeed(method: string, path: string, body?: string | object): Promise<string> {
  const text = typeof body === "object" ? JSON.stringify(body) : body;
  const response = await store.send(method, path, text === undefined ? {} : { body: text });
  const received = await response.text();
  expect(response.status, received).toBeLessThan(300);
  return received;
}

const keys = (count: number): string[] => Array.from({ length: count }, (_, i) => `k${i}`);
const txn = (then: readonly object[]) => succeed("POST", "/txn", { then });
const deleteKeys = (count: number) => txn(keys(count).map((key) => ({ op: "delete", key })));
const putKeys = (count: number) => txn(keys(count).map((key) => ({ op: "put", key, value: "1" })));

async function revokeLease(attached: readonly string[]): Promise<void> {
  const { lease } = JSON.parse(await succeed("POST", "/leases?ttl=1m")) as { lease: string };
  await txn(attached.map((key) => ({ op: "put", key, value: "1", lease })));
  await succeed("DELETE", `/leases/${lease}`);
}

const workersKvPath = (): string =>
  `/client/v4/accounts/a/storage/kv/namespaces/${store.namespace}`;
const deleteInWorkersKv = (names: readonly string[]) =>
  store.fetch("POST", `${workersKvPath()}/bulk/delete`, { body: JSON.stringify(names) });

const importOwn = async (query: string) =>
  succeed("POST", `/import${query}`, await succeed("GET", "/export"));

describe("Removals", () => {
  beforeEach(async () => void (await putKeys(100)));

  /** The replica of the test cannot compact, which causes other lines. */
  const linesOfRoot = (): string[] => lines.filter((line) => line.includes("root token"));

  test.each<[string, () => Promise<unknown>]>([
    ["deleted keys by prefix in", () => succeed("DELETE", "/keys?prefix=k1")],
    ["deleted keys by prefix in", () => txn([{ op: "delete_prefix", prefix: "k1" }])],
    ["deleted 100 or more keys in", () => deleteKeys(100)],
    ["deleted 100 or more keys in", () => deleteInWorkersKv(keys(200))],
    ["deleted the namespace", () => store.fetch("DELETE", workersKvPath())],
    ["deleted the keys of a lease in", () => revokeLease(["a"])],
    ["replaced all keys of", () => importOwn("?replace")],
    ["set the history retention of", () => succeed("PUT", "/history?keep=1s")],
    ["set the history retention of", () => succeed("DELETE", "/history")],
    ["set the history retention of", () => succeed("PUT", "", { history: "1s" })],
    ["compacted the namespace", () => succeed("POST", "/compact")],
    ["deleted the namespace", () => succeed("DELETE", `?confirm=${store.namespace}`)],
    [
      "deleted all data and backups of",
      () => succeed("DELETE", `?confirm=${store.namespace}&backups`),
    ],
    [
      "deleted a backup of",
      async () => succeed("DELETE", `/backups/${JSON.parse(await succeed("POST", "/backups")).id}`),
    ],
  ])("%#: the log says who has %s a namespace", async (words, remove) => {
    await remove();
    expect(linesOfRoot()).toEqual([`the root token has ${words} ${store.namespace}`]);
  });

  test.each<[string, () => Promise<unknown>]>([
    ["an unused prefix", () => succeed("DELETE", "/keys?prefix=x")],
    ["an unused prefix in a transaction", () => txn([{ op: "delete_prefix", prefix: "x" }])],
    ["99 keys", () => deleteKeys(99)],
    ["100 keys, of which one exists", () => deleteKeys(99).then(() => deleteKeys(100))],
    ["many missing keys in Workers KV", () => deleteInWorkersKv(keys(200).slice(1))],
    ["a lease without keys", () => revokeLease([])],
    ["a dry run", () => importOwn("?replace&dry_run")],
    ["an import that adds keys", () => importOwn("?overwrite")],
    ["a namespace without new settings", () => succeed("PUT", "")],
    ["the progress of a compaction", () => succeed("POST", "/compact?index=1")],
    ["a missing backup", () => store.send("DELETE", "/backups/2027-01-31T03-00-00Z-1")],
    ["a wrong confirmation", () => store.send("DELETE", "?confirm=other")],
    [
      "the first piece of a restore",
      async () => {
        const piece = (await succeed("GET", "/export")).split("\n").slice(0, 5).join("\n");
        await succeed("POST", "/import?replace&restore=a&piece=1", `${piece}\n`);
      },
    ],
    [
      "a branch that is not executed",
      () =>
        succeed("POST", "/txn", {
          if: [{ key: "k1", exists: true }],
          then: [],
          else: [{ op: "delete_prefix", prefix: "k" }],
        }),
    ],
  ])("nothing is logged for %s", async (_, send) => {
    await send();
    expect(linesOfRoot()).toEqual([]);
  });

  test("each token appears once a minute, with its name", async () => {
    const tokens = [
      await sign({ can: ["write"], jti: "id-111111", token_name: "shop/cleanup" }),
      await sign({ can: ["write"], jti: "id-222222" }),
    ];
    for (let i = 1; i <= 6; i++) {
      if (i === 6) pass(60_000);
      await store.send("DELETE", `/keys?prefix=k${i}`, { token: tokens[i % 2]! });
    }
    expect(lines).toEqual(
      ["id-222222", "id-111111 (shop/cleanup)", "id-111111 (shop/cleanup)"].map(
        (caller) => `the token ${caller} has deleted keys by prefix in ${store.namespace}`,
      ),
    );
  });

  test("the props of a binding stay out of the log", async () => {
    const props = { namespace: store.namespace, prefix: "k1", can: ["write"] };
    const context = Object.assign(Object.create(lifetime), { props });
    const app = createApp({ isForBindings: true });
    for (const prefix of ["k1", "k2"])
      await app.request(`/v1/ns/_/keys?prefix=${prefix}`, { method: "DELETE" }, store.env, context);
    expect(lines).toEqual([
      `the binding has deleted keys by prefix in ${store.namespace}`,
      `the binding was refused in ${store.namespace}: the binding has the write permission only for other keys than this operation needs`,
    ]);
  });

  test("an unknown outcome is logged as a possible removal", async () => {
    const variables = { principal: { id: "", scope: null }, namespace: "shop" };
    const c = { get: (name: keyof typeof variables) => variables[name] };
    const problem = new Problem("outcome_unknown", "no response", { outcome: "unknown" });
    await expect(logRemoval(c as never, "prefix", Promise.reject(problem))).rejects.toBe(problem);
    expect(lines).toEqual(["the anonymous client may have deleted keys by prefix in shop"]);
  });
});

describe("Refusals", () => {
  const get = async (token: string): Promise<number> =>
    (await store.send("GET", "/keys/secret", { token })).status;

  test.each<[object, string, string]>([
    [{ exp: 1, token_name: "billing" }, "id-1 (billing)", "the token has expired"],
    [{ exp: 1, jti: "ann@example.com" }, "without a valid id", "the token has expired"],
    [{ exp: 1, jti: { toString: 1 } }, "without a valid id", "the token has expired"],
    [{ nbf: 2 ** 32 }, "id-1", "the token is not valid yet: see its claim nbf"],
    [{ exp: 2 ** 32 }, "id-1", "the token is valid for more than 366 days"],
    [{ can: ["all"] }, "id-1", "the claim can.0 of the token is missing or invalid"],
    [
      { can: ["watch"], token_name: "page" },
      "id-1 (page)",
      "this operation needs the read permission, which the token does not have",
    ],
  ])("a token with the claims %j is logged once", async (claims, caller, reason) => {
    const token = await sign(claims);
    for (let i = 0; i < 3; i++) await get(token);
    expect(lines).toEqual([`the token ${caller} was refused in ${store.namespace}: ${reason}`]);
  });

  test.each<[string, (id: string) => Promise<unknown>]>([
    ["has expired", async () => pass(601_000)],
    ["was revoked", (id) => store.fetch("DELETE", `/v1/tokens/${id}`)],
    [
      "was revoked for the namespace",
      () => succeed("DELETE", `?confirm=${store.namespace}&revoke_tokens`),
    ],
  ])("two tokens that were in use both appear if each %s", async (reason, end) => {
    await putKeys(1);
    const create = () => store.createToken({ namespaces: [store.namespace], can: ["read"] });
    const created = [await create(), await create()];
    for (const { token } of created) expect(await get(token)).toBe(404);
    for (const { id } of created) {
      await putKeys(1);
      await end(id);
    }
    pass(11_000);
    lines.length = 0;
    for (const { token } of [...created, ...created]) expect(await get(token)).toBe(401);
    expect(lines).toEqual(
      created.map(({ id }) =>
        expect.stringContaining(`${id} was refused in ${store.namespace}: the token ${reason}`),
      ),
    );
  });

  test("a token beyond the rate limit is logged", async () => {
    store = new GuardedStore({ RATE_LIMIT: { limit: async () => ({ success: false }) } });
    expect(await get(await sign({}))).toBe(429);
    expect(lines).toEqual([expect.stringMatching(/^the token id-1 was refused in .*: too many/)]);
  });

  test("the claims of a token with a wrong signature are not logged", async () => {
    expect(await get(`${(await sign({ exp: 1 })).slice(0, -8)}AAAAAAAA`)).toBe(401);
    expect(lines).toEqual([]);
  });

  test("an invalid namespace is not logged", async () => {
    await store.fetch("GET", "/v1/ns/a%0Ab/keys/a", { token: await sign({ exp: 1 }) });
    expect(lines).toEqual(["the token id-1 was refused: the token has expired"]);
  });

  test("many refused tokens cause 20 lines in a namespace and 100 in all, and displace neither errors nor removals", async () => {
    const refusalsIn = async (namespace: string): Promise<number> => {
      for (const key of keys(22)) {
        const token = await sign({ jti: `${namespace}-${key}`, exp: 1 });
        await store.fetch("GET", `/v1/ns/${namespace}/keys/a`, { token });
      }
      return lines.filter((line) => line.includes(`refused in ${namespace}:`)).length;
    };
    const counts = [];
    for (const namespace of keys(6)) counts.push(await refusalsIn(namespace));
    expect(counts).toEqual([20, 20, 20, 20, 20, 0]);
    expect(lines.filter((line) => line.startsWith("too many callers"))).toHaveLength(1);
    logError("a call", new Error("lost"));
    await putKeys(1);
    await succeed("DELETE", "/keys?all");
    expect(lines).toHaveLength(103);
  });

  test.each([
    { name: "Ann", sub: "ann" },
    { token_name: "ann@example.com" },
    { token_name: "a\n" },
    { token_name: "a".repeat(65) },
    { token_name: ["a"] },
  ])("a token with the claims %j is accepted, and has no name", async (claims) => {
    const token = await sign(claims);
    expect(await get(token)).toBe(404);
    await store.send("DELETE", "/keys/a", { token });
    expect(lines).toEqual([expect.stringMatching(/^the token id-1 was refused/)]);
  });
});

test("A new token has its name in the response, and in the trace", async () => {
  const request = { namespaces: [store.namespace], can: ["read"], name: "billing" } as const;
  const { token, id, ...rest } = await store.createToken(request);
  expect(rest).toMatchObject({ name: "billing" });
  const attributes = {};
  const span = { isTraced: true, setAttributes: (each: object) => Object.assign(attributes, each) };
  const tracing = { getActiveSpan: () => span };
  const context = Object.assign(Object.create(lifetime), { tracing });
  const init = { headers: { Authorization: `Bearer ${token}` } };
  await createApp().request(`/v1/ns/${store.namespace}/keys/a`, init, store.env, context);
  expect(attributes).toMatchObject({ "quorumkv.caller": `token ${id} (billing)` });
});
