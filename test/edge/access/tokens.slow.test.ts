/** Tokens: which are accepted, by whom they are created, and how they end. */
import { SignJWT, UnsecuredJWT } from "jose";
import { afterEach, describe, expect, test, vi } from "vitest";
import { problemIn } from "../edge-under-test.ts";
import { GuardedStore, rootToken } from "./guarded-store.ts";

const signingKey = "signing-key-".padEnd(40, "k");
const olderKey = "older-key-".padEnd(40, "o");

afterEach(() => {
  vi.useRealTimers();
});

interface Claims {
  readonly [name: string]: unknown;
}

/** Signs a token as a backend does. */
const sign = (claims: Claims, { key = signingKey, alg = "HS256" } = {}): Promise<string> =>
  new SignJWT(claims).setProtectedHeader({ alg }).sign(new TextEncoder().encode(key));

const inOneHour = (): number => Math.floor(Date.now() / 1000) + 3600;

const claimsFor = (store: GuardedStore): Claims => ({
  jti: "by-a-backend",
  exp: inOneHour(),
  namespaces: [store.namespace],
  prefixes: [""],
  can: ["read", "write"],
});

const statusWith = async (store: GuardedStore, token: string | null): Promise<number> =>
  (await store.send("PUT", "/keys/a", { token, body: "1" })).status;

describe("A root token", () => {
  test("has all rights, and is compared completely", async () => {
    const store = new GuardedStore();
    expect(await statusWith(store, rootToken)).toBe(201);
    for (const wrong of [rootToken.slice(1), `${rootToken}x`, rootToken.toUpperCase(), "x"]) {
      expect(await statusWith(store, wrong)).toBe(401);
    }
  });

  test("can be replaced while both are valid", async () => {
    const next = "next-root-token-".padEnd(40, "y");
    const store = new GuardedStore({ KV_ROOT_TOKEN: `${next}, ${rootToken}` });
    expect([await statusWith(store, next), await statusWith(store, rootToken)]).toEqual([201, 200]);
    const derived = await store.tokenFor(["write"]);
    expect(await statusWith(store, derived)).toBe(200);
  });

  test.each([
    ["an empty secret", { KV_ROOT_TOKEN: "" }],
    ["a short secret", { KV_ROOT_TOKEN: "x".repeat(31) }],
    ["a short second secret", { KV_ROOT_TOKEN: `${rootToken},` }],
    ["three secrets", { KV_ROOT_TOKEN: [rootToken, rootToken, rootToken].join() }],
    ["a secret with a space", { KV_ROOT_TOKEN: `${rootToken} ${rootToken}` }],
    ["a short signing key", { KV_TOKEN_KEYS: "short" }],
    ["only a signing key", { KV_ROOT_TOKEN: undefined, KV_TOKEN_KEYS: signingKey }],
  ])("%s closes the store", async (_, vars) => {
    const store = new GuardedStore(vars as object);
    for (const token of [null, rootToken, ""]) {
      const response = await store.send("GET", "/keys/a", { token });
      const { code, detail } = await problemIn(response);
      expect(code).toBe("misconfigured");
      expect(detail).toMatch(/KV_ROOT_TOKEN|KV_TOKEN_KEYS/);
      expect(detail).not.toContain("x".repeat(20));
    }
    expect(store.calls).toEqual([]);
  });
});

test("An open store ignores tokens, and has none", async () => {
  const store = new GuardedStore({ KV_ROOT_TOKEN: undefined as unknown as string });
  for (const token of [null, "anything"]) expect(await statusWith(store, token)).toBeLessThan(300);
  const response = await store.fetch("GET", "/v1/tokens", { token: null });
  expect(await problemIn(response)).toMatchObject({ code: "forbidden" });
});

describe("A scoped token", () => {
  const open = () => new GuardedStore({ KV_TOKEN_KEYS: `${signingKey},${olderKey}` });

  test("can be signed by a backend, with either key", async () => {
    const store = open();
    expect(await statusWith(store, await sign(claimsFor(store)))).toBe(201);
    expect(await statusWith(store, await sign(claimsFor(store), { key: olderKey }))).toBe(200);
  });

  test("is valid at once if the clock of the backend is ahead", async () => {
    const store = open();
    const inSeconds = (s: number): number => Math.floor(Date.now() / 1000) + s;
    const sendWith = async (claims: Claims) =>
      store.send("PUT", "/keys/a", {
        token: await sign({ ...claimsFor(store), ...claims }),
        body: "1",
      });
    expect((await sendWith({ nbf: inSeconds(30) })).status).toBe(201);
    const refused = async (claims: Claims) => (await problemIn(await sendWith(claims))).detail;
    expect(await refused({ nbf: inSeconds(90) })).toContain("not valid yet");
    expect(await refused({ exp: inSeconds(-1) })).toBe("the token has expired");
    expect(await refused({ exp: "soon" })).toContain("the claim exp");
  });

  test.each<[string, (claims: Claims) => Promise<string> | string]>([
    ["signed with another key", (claims) => sign(claims, { key: "another-key-".padEnd(40, "a") })],
    ["signed with the root token", (claims) => sign(claims, { key: rootToken })],
    ["signed with HS512", (claims) => sign(claims, { alg: "HS512" })],
    ["without a signature", (claims) => new UnsecuredJWT(claims).encode()],
    ["that has expired", (claims) => sign({ ...claims, exp: inOneHour() - 3601 })],
    ["that is not valid yet", (claims) => sign({ ...claims, nbf: inOneHour() })],
    ["that is valid for two years", (claims) => sign({ ...claims, exp: inOneHour() + 63_072_000 })],
    ["without an expiry", (claims) => sign({ ...claims, exp: undefined })],
    ["without an id", (claims) => sign({ ...claims, jti: undefined })],
    ["without prefixes", (claims) => sign({ ...claims, prefixes: undefined })],
    ["without namespaces", (claims) => sign({ ...claims, namespaces: undefined })],
    ["without rights", (claims) => sign({ ...claims, can: [] })],
    ["with an unknown right", (claims) => sign({ ...claims, can: ["read", "root"] })],
    ["with text for a list", (claims) => sign({ ...claims, namespaces: "*" })],
    [
      "that was changed",
      async (claims) => {
        const [head, , signature] = (await sign(claims)).split(".");
        const changed = btoa(JSON.stringify({ ...claims, namespaces: ["*"] })).replace(/=+$/, "");
        return `${head}.${changed}.${signature}`;
      },
    ],
  ])("%s is rejected", async (_, create) => {
    const store = open();
    const token = await create(claimsFor(store));
    const response = await store.send("PUT", "/keys/a", { token, body: "1" });
    expect(response.headers.get("WWW-Authenticate")).toContain('error="invalid_token"');
    const { code, detail } = await problemIn(response);
    expect(code).toBe("unauthorized");
    expect(detail).not.toContain(token);
    expect(store.calls.filter((name) => name.startsWith(store.namespace))).toEqual([]);
  });

  test("ends at its time, also if it was used before", async () => {
    const store = open();
    const token = await store.tokenFor(["write"]);
    expect(await statusWith(store, token)).toBe(201);
    vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 601_000 });
    expect(await statusWith(store, token)).toBe(401);
  });

  test.each([
    { can: ["read"] },
    // Too long for a header.
    {
      namespaces: ["a"],
      can: ["read"],
      prefixes: ["a", "b", "c"].map((each) => each.repeat(2000)),
    },
    { namespaces: [], can: ["read"] },
    { namespaces: ["No"], can: ["read"] },
    { namespaces: ["a"], can: ["everything"] },
    { namespaces: ["a"], prefix: "a", can: ["read"] },
    { namespaces: ["a"], can: ["read"], ttl: "367d" },
    { namespaces: ["a"], can: ["read"], ttl: "soon" },
    { namespaces: ["a"], can: ["read"], ttl: null },
    // It would allow nothing.
    { namespaces: ["a"], can: ["admin"], prefixes: ["b"] },
    { namespaces: ["a"], can: ["monitor", "admin"], prefixes: ["b"] },
  ])("is not created for %j", async (request) => {
    const body = JSON.stringify({ ttl: "10m", ...request });
    const response = await open().fetch("POST", "/v1/tokens", { body });
    expect((await problemIn(response)).code).toBe("bad_body");
  });

  test("is not created if it is too long for a header", async () => {
    const request = { namespaces: ["a"], can: ["read"], ttl: "10m" };
    const create = (prefixes: readonly string[]) =>
      open().fetch("POST", "/v1/tokens", { body: JSON.stringify({ ...request, prefixes }) });
    const long = ["a", "b", "c", "d"].map((each) => each.repeat(1900));
    expect((await create(long.slice(1))).status).toBe(201);
    const { code, detail } = await problemIn(await create(long));
    expect([code, detail]).toEqual(["bad_body", expect.stringContaining("the limit is 8000")]);
  });
});

describe("A revoked token", () => {
  test("is rejected here at once, and by other edges within 10 s", async () => {
    const store = new GuardedStore();
    const other = store.otherEdge();
    const { token, id } = await store.createToken({ namespaces: ["*"], can: ["write"] });
    expect([await statusWith(store, token), await statusWith(other, token)]).toEqual([201, 200]);
    expect((await store.fetch("DELETE", `/v1/tokens/${id}`)).status).toBe(204);
    expect(await statusWith(store, token)).toBe(401);
    const startMs = Date.now();
    vi.useFakeTimers({ toFake: ["Date"], now: startMs });
    const statuses: number[] = [];
    for (let ms = 0; ms < 12_000; ms += 1000) {
      vi.setSystemTime(startMs + ms);
      statuses.push(await statusWith(other, token));
      // Lets the edge read the revocations in the background.
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    expect(statuses.lastIndexOf(200)).toBeLessThan(9);
    expect(statuses.at(-1)).toBe(401);
    const listed = await store.fetch("GET", "/v1/tokens");
    expect(await listed.json()).toEqual({ revoked: [{ id }] });
  });

  test("is not accepted while the revocations cannot be read", async () => {
    const store = new GuardedStore();
    const token = await store.tokenFor(["write"]);
    expect(await statusWith(store, token)).toBe(201);
    store.unreachable.add("_quorumkv");
    expect(await statusWith(store, token)).toBe(200);
    vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 9000 });
    expect(await statusWith(store, token)).toBe(503);
    expect(await statusWith(store, rootToken)).toBe(200);
  });

  test("is not accepted if a replica fails while it lists them", async () => {
    const store = new GuardedStore();
    const { id } = await store.createToken({ namespaces: ["*"], can: ["write"] });
    await store.fetch("DELETE", `/v1/tokens/${id}`);
    const other = store.otherEdge();
    const token = await store.tokenFor(["write"]);
    const get = other.env.REPLICA.get.bind(other.env.REPLICA);
    const getOnce = vi.fn(get).mockImplementation(() => {
      throw new Error("unreachable");
    });
    // The first call only asks for the newest revision.
    Object.assign(other.env.REPLICA, { get: getOnce.mockImplementationOnce(get) });
    const response = await other.send("PUT", "/keys/a", { token, body: "1" });
    expect(await problemIn(response)).toMatchObject({
      code: "unavailable",
      outcome: "not_applied",
    });
  });

  test.each(["3600", "1h", "-1", "", "1789734190000"])(
    "cannot have tokenExpires=%s",
    async (text) => {
      const store = new GuardedStore();
      const response = await store.fetch("DELETE", `/v1/tokens/a?tokenExpires=${text}`);
      expect((await problemIn(response)).code).toBe("bad_parameter");
      expect(await (await store.fetch("GET", "/v1/tokens")).json()).toEqual({ revoked: [] });
    },
  );

  test("needs a valid id", async () => {
    const response = await new GuardedStore().fetch("DELETE", "/v1/tokens/a%20b");
    expect((await problemIn(response)).code).toBe("bad_parameter");
  });
});

describe("A token in the URL", () => {
  const watch = (store: GuardedStore, token: string, path = "/watch?wait=0&") =>
    store.send("GET", `${path}token=${token}`, { token: null });

  test("can only watch", async () => {
    const store = new GuardedStore();
    expect((await watch(store, await store.tokenFor(["watch"]))).status).toBe(200);
    for (const token of [await store.tokenFor(["watch", "read"]), rootToken]) {
      expect((await watch(store, token)).status).toBe(401);
    }
  });

  test("does not end an EventSource while no token can be checked", async () => {
    const store = new GuardedStore();
    const token = await store.tokenFor(["watch"]);
    store.unreachable.add("_quorumkv");
    const headers = { Accept: "text/event-stream" };
    const ask = (path: string) =>
      store.send("GET", `${path}token=${token}`, { token: null, headers });
    const response = await ask("/watch?");
    // Any other status would end it for good.
    expect(response.status).toBe(200);
    expect(response.headers.get("Content-Type")).toBe("text/event-stream; charset=utf-8");
    expect(await response.text()).toMatch(/^retry: 1000\n: .*"code":"unavailable"/);
    expect((await ask("/watch?wait=1&")).status).toBe(503);
    const wrong = await store.send("GET", "/watch?token=wrong", { token: null, headers });
    expect(wrong.status).toBe(401);
  });

  test("is accepted for no other path", async () => {
    const store = new GuardedStore();
    const token = await store.tokenFor(["watch"]);
    expect((await watch(store, token, "/keys/watch?")).status).toBe(401);
    expect((await watch(store, token, "/keys?")).status).toBe(401);
  });
});

test("Requests above the limit of a token are rejected without a call to a replica", async () => {
  const keys: string[] = [];
  const limit = async ({ key }: { readonly key: string }) => {
    keys.push(key);
    return { success: keys.filter((each) => each === key).length <= 2 };
  };
  // With a bucket, the store's first check of a token would call the registry in the background.
  const store = new GuardedStore({ RATE_LIMIT: { limit }, BACKUPS: undefined });
  const { token, id } = await store.createToken({ namespaces: ["*"], can: ["write"] });
  for (const status of [201, 200]) expect(await statusWith(store, token)).toBe(status);
  const calls = store.calls.length;
  const refused = await store.send("PUT", "/keys/a", { token, body: "1" });
  expect(await problemIn(refused)).toMatchObject({ code: "rate_limited", outcome: "not_applied" });
  expect(store.calls).toHaveLength(calls);
  expect(await statusWith(store, rootToken)).toBe(200);
  expect(new Set(keys)).toEqual(new Set(["root", id]));
});

test("Errors are logged with the id of the token, and without the query", async () => {
  const store = new GuardedStore();
  const { token, id } = await store.createToken({ namespaces: ["*"], can: ["watch"] });
  const ask = () => store.send("GET", `/watch?wait=0&token=${token}`, { token: null });
  expect((await ask()).status).toBe(200);
  const log = vi.spyOn(console, "error").mockImplementation(() => {});
  Object.defineProperty(store.env, "RATE_LIMIT", {
    get() {
      throw new Error("a defect");
    },
  });
  expect((await ask()).status).toBe(500);
  const line = log.mock.calls.flat().join(" ");
  log.mockRestore();
  expect(line).toContain(id);
  expect(line).not.toContain(token);
  expect(line).not.toContain("wait=0");
});

test("a request without prefixes gets no token, and learns how to ask for all keys", async () => {
  const body = JSON.stringify({ namespaces: ["a"], prefixes: undefined, can: ["read"] });
  const response = await new GuardedStore().fetch("POST", "/v1/tokens", { body });
  expect(await response.json()).toMatchObject({
    code: "bad_body",
    detail: 'prefixes: must be a list like ["cart/"], or [""] for all keys, but is missing',
  });
});

test("a token without ttl lasts one day", async () => {
  const body = JSON.stringify({ namespaces: ["a"], prefixes: [""], can: ["read"] });
  const beforeMs = Date.now();
  const response = await new GuardedStore().fetch("POST", "/v1/tokens", { body });
  const { expires } = await response.json<{ expires: number }>();
  expect(expires - 86_400).toBeGreaterThanOrEqual(beforeMs / 1000);
  expect(expires - 86_400).toBeLessThanOrEqual(Date.now() / 1000 + 1);
});
