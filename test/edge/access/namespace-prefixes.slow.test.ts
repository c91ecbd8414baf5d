/** Permissions for a prefix of namespaces. routes.slow.test.ts checks them for each route. */
import { expect, test } from "vitest";
import { type Right, rights } from "../../../src/edge/permissions/principal.ts";
import { createApp } from "../../../src/edge/app.ts";
import { Deadline } from "../../../src/base/deadline.ts";
import { nameVerification, systemNamespace } from "../../../src/protocol/limits.ts";
import { bearer, createToken, withAccessControl } from "../../world/access-control.ts";
import { lifetime, problemIn } from "../edge-under-test.ts";
import { GuardedStore } from "./guarded-store.ts";
import { workersKvPath } from "./sample-requests.ts";
import { Group } from "../../../src/routing/group.ts";

type Send = (method: string, path: string, body?: string) => Promise<Response>;
type Grant = (
  store: GuardedStore,
  namespaces: readonly string[],
  can?: readonly Right[],
) => Promise<Send>;

const withToken: Grant = async (store, namespaces, can = rights) => {
  const { token } = await store.createToken({ namespaces, can });
  return (method, path, body) => store.fetch(method, path, { token, ...(body && { body }) });
};

const withProps: Grant = async (store, namespaces, can = rights) => {
  const app = createApp({ isForBindings: true });
  const context = { ...lifetime, props: { namespaces, can } };
  return async (method, path, body) =>
    app.request(path, { method, ...(body && { body }) }, store.env, context);
};

const credentials = [
  ["token", withToken],
  ["binding", withProps],
] as const;

/** Adds names to the registry, without the cost of their replicas. */
async function register(store: GuardedStore, names: readonly string[]): Promise<void> {
  const registry = Group.open(store.env, systemNamespace, { context: lifetime });
  const value = new TextEncoder().encode("{}");
  for (let i = 0; i < names.length; i += 100) {
    const then = names
      .slice(i, i + 100)
      .map((name) => ({ type: "put", key: `ns/${name}`, value, contentType: null }) as const);
    const draft = { type: "transaction", if: [], then, else: [] } as const;
    await registry.execute(draft, { deadline: new Deadline(60_000) });
  }
}

interface Page {
  readonly namespaces: readonly { readonly name: string }[];
  readonly cursor: string | null;
}

async function pagesOf(send: Send, query: string, first: string | null = null) {
  const pages: string[][] = [];
  let cursor = first;
  do {
    const response = await send("GET", `/v1/ns?${query}${cursor ? `&cursor=${cursor}` : ""}`);
    const page = await response.json<Page>();
    pages.push(page.namespaces.map(({ name }) => name));
    ({ cursor } = page);
  } while (cursor !== null);
  return pages;
}

test.each(credentials)("A %s has exactly the names with its prefix", async (_, grant) => {
  const store = new GuardedStore();
  const copy = nameVerification("shop");
  const cases: readonly (readonly [pattern: string, inside: string[], outside: string[]])[] = [
    ["tenant-*", ["tenant-a", "tenant--b"], ["tenant", "tenants", "a-tenant-a", "eu.tenant-a"]],
    ["tenant*", ["tenant", "tenants"], ["tenan"]],
    ["eu.*", ["eu.a"], ["eu", "europe", "us.a", nameVerification("eu.a")]],
    ["v*", ["vault", "verify-email"], [copy, systemNamespace]],
    ["verify-*", ["verify-email"], [copy]],
    ["*", ["a", "eu.a", copy], [systemNamespace]],
  ];
  for (const [pattern, inside, outside] of cases) {
    const send = await grant(store, [pattern]);
    const allowed: string[] = [];
    for (const name of [...inside, ...outside])
      if ((await send("GET", `/v1/ns/${name}/cluster`)).status !== 403) allowed.push(name);
    expect([pattern, allowed]).toEqual([pattern, inside]);
  }
});

test.each(["*-a", "a*b", "a**", "**", "_*", "_quorumkv*", "-*", "A*", "xx.*", "a?", " *", "a/*"])(
  "%j is refused in a token and in props",
  async (pattern) => {
    const store = new GuardedStore();
    const advice = "a prefix with * at its end like tenant-*";
    await expect(withToken(store, [pattern])).rejects.toThrow(advice);
    const send = await withProps(store, [pattern]);
    const problem = await problemIn(await send("GET", "/v1/ns/a/keys/a"));
    expect(problem).toMatchObject({ code: "misconfigured" });
    expect(problem.detail).toContain(advice);
  },
);

test("A write with a prefix creates its namespace only with admin", () =>
  withAccessControl(async (world) => {
    const write = async (namespaces: readonly string[], can: readonly Right[]) => {
      const { token } = await createToken(world, { namespaces, can });
      const sent = { body: "1", ...bearer(token) };
      return (await world.ask("enam", "PUT", "/v1/ns/tenant-a/keys/a", sent)).status;
    };
    for (const others of [[], ["other"], ["tenant-a"]])
      expect(await write(["tenant-*", ...others], ["write"])).toBe(404);
    expect(await write(["tenant-*"], ["write", "admin"])).toBe(201);
  }));

test.each(credentials)("A %s for a prefix cannot create a token", async (_, grant) => {
  const send = await grant(new GuardedStore(), ["tenant-a*"]);
  for (const pattern of ["tenant-*", "tenant-a*", "tenant-ab"]) {
    const body = JSON.stringify({ namespaces: [pattern], can: ["read"], ttl: "1m" });
    expect((await send("POST", "/v1/tokens", body)).status).toBe(403);
  }
});

test("Pages of any size list each visible namespace once, in order", async () => {
  const store = new GuardedStore();
  const visible = ["a", "b-1", "b-2", "b-21", "c", "d", "d1", "vault", "vote", "z"];
  const hidden = ["a1", "b", "b_1", "c1", "e", nameVerification("e"), "zz"];
  await register(store, [...visible, ...hidden]);
  const patterns = ["z", "v*", "d*", "b-2*", "b-*", "b-1", "c", "a", "none-*", "missing"];
  const send = await withToken(store, patterns);
  for (let limit = 1; limit <= visible.length + 1; limit++) {
    const pages = await pagesOf(send, `limit=${limit}`);
    expect(pages.flat()).toEqual(visible);
    expect(pages).toHaveLength(Math.ceil(visible.length / limit));
  }
  expect(await pagesOf(send, "prefix=b-2")).toEqual([["b-2", "b-21"]]);
  expect(await pagesOf(send, "prefix=e")).toEqual([[]]);
  // The cursor of another client grants nothing.
  const { cursor } = await (await store.fetch("GET", "/v1/ns?limit=1")).json<Page>();
  expect(await pagesOf(send, "limit=100", cursor)).toEqual([visible.slice(1)]);
  const { result } = await (
    await send("GET", workersKvPath)
  ).json<{
    result: { id: string }[];
  }>();
  expect(result.map(({ id }) => id)).toEqual(visible);
});

test("A list of 10,000 namespaces reads only those of the prefix", async () => {
  const store = new GuardedStore();
  const named = (prefix: string, length: number): string[] =>
    Array.from({ length }, (_, i) => `${prefix}${String(i).padStart(4, "0")}`);
  const tenants = named("tenant-", 2500);
  await register(store, [...named("other-", 7000), ...tenants, ...named("user-", 500)]);
  const send = await withProps(store, ["tenant-*"]);
  store.calls.length = 0;
  const pages = await pagesOf(send, "limit=1000");
  expect(pages.map(({ length }) => length)).toEqual([1000, 1000, 500]);
  expect(pages.flat()).toEqual(tenants);
  expect(store.calls.length).toBeLessThanOrEqual(3 * pages.length);
});

test.each(credentials)("A %s sees only the backups and metrics of its prefix", async (_, grant) => {
  const store = new GuardedStore();
  const [own, other] = [`${store.namespace}-a`, store.namespace];
  const ids: string[] = [];
  for (const name of [own, other]) {
    await store.fetch("PUT", `/v1/ns/${name}/keys/a`, { body: "1" });
    const created = await store.fetch("POST", `/v1/ns/${name}/backups`);
    const { id } = JSON.parse(await created.text()) as { id: string };
    ids.push(id);
  }
  const send = await grant(store, [`${store.namespace}-*`]);
  expect(await (await send("GET", "/v1/backups")).json()).toEqual({ namespaces: [{ name: own }] });
  const paths = [
    `/v1/ns/${own}/backups/${ids[0]}/0001.ndjson.gz`,
    `/v1/ns/${other}/backups/${ids[1]}/0001.ndjson.gz`,
    `/metrics?ns=${own}`,
    `/metrics?ns=${own}&ns=${other}`,
    `/metrics?ns=${systemNamespace}`,
  ];
  const responses = await Promise.all(paths.map((path) => send("GET", path)));
  expect(responses.map(({ status }) => status)).toEqual([200, 403, 200, 403, 403]);
});
