/** An access token as the password of Basic authentication. */
import { expect, test } from "vitest";
import { createApp } from "../../../src/edge/app.ts";
import { lifetime } from "../edge-under-test.ts";
import { GuardedStore, rootToken } from "./guarded-store.ts";

const basic = (credentials: string): string =>
  `Basic ${Buffer.from(credentials).toString("base64")}`;

async function get(
  headers: Record<string, string>,
  path = "/v1/ns",
  env = new GuardedStore().env,
): Promise<Response> {
  return createApp().request(path, { headers }, env, lifetime);
}

test.each(["", "helm", "zoë"])("the user name '%s' is ignored", async (user) => {
  expect((await get({ Authorization: basic(`${user}:${rootToken}`) })).status).toBe(200);
});

test("a password can contain colons", async () => {
  const token = `a:${rootToken}:b`;
  const env = { ...new GuardedStore().env, KV_ROOT_TOKEN: token };
  expect((await get({ Authorization: basic(`ann:${token}`) }, "/v1/ns", env)).status).toBe(200);
});

test.each<[string, Record<string, string>]>([
  ["no header", {}],
  ["a wrong password", { Authorization: basic(`ann:${rootToken}x`) }],
  ["the token as the user name", { Authorization: basic(`${rootToken}:`) }],
  ["no colon", { Authorization: basic(rootToken) }],
  ["malformed base64", { Authorization: `Basic ann:${rootToken}` }],
  ["base64 of an impossible length", { Authorization: "Basic YTpiY" }],
  ["a page", { Authorization: basic(`ann:${rootToken}`), Origin: "https://other.example" }],
  ["a script tag", { Authorization: basic(`ann:${rootToken}`), "Sec-Fetch-Site": "cross-site" }],
])("the refusal of %s has no Basic challenge and no credential", async (_, headers) => {
  const response = await get(headers);
  expect(response.status).toBe(401);
  expect(response.headers.get("WWW-Authenticate")).toMatch(
    /^Bearer realm="quorumkv"(, error=\S+)?$/,
  );
  const text = await response.text();
  expect(text).not.toContain(rootToken);
  expect(text).not.toContain(headers["Authorization"]?.slice(6) ?? rootToken);
});

test.each(["/v1/ns", "/client/v4/accounts/a/storage/kv/namespaces"])(
  "the refusals of %s name the challenge and the Origin",
  async (path) => {
    expect(await (await get({}, path)).text()).toContain("no challenge for Basic authentication");
    const headers = { Authorization: basic(`ann:${rootToken}`), Origin: "http://localhost" };
    expect(await (await get(headers, path)).text()).toContain("with the header Origin");
  },
);

test("the header decides, also if the URL has a token", async () => {
  const store = new GuardedStore();
  await store.send("PUT", "/keys/a", { body: "1" });
  const { token } = await store.createToken({ namespaces: ["*"], can: ["watch"], ttl: "1m" });
  const watch = async (password: string, inUrl: string): Promise<number> => {
    const path = `/v1/ns/${store.namespace}/watch?wait=0&token=${inUrl}`;
    return (await get({ Authorization: basic(`:${password}`) }, path, store.env)).status;
  };
  expect([await watch(token, "wrong"), await watch("wrong", token)]).toEqual([200, 401]);
});

test.each([basic("proxy:secret"), "Basic !"])("an open store ignores %s", async (Authorization) => {
  const { KV_ROOT_TOKEN: _, ...env } = new GuardedStore().env;
  const response = await get({ Authorization, Origin: "https://shop.example" }, "/v1/ns", env);
  expect(response.status).toBe(200);
});
