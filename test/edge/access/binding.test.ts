import { expect, test } from "vitest";
import { QuorumKV, type QuorumKVError } from "../../../src/client/index.ts";
import { Tokens } from "../../../src/client/namespaces.ts";
import { createApp } from "../../../src/edge/app.ts";
import { lifetime } from "../edge-under-test.ts";
import { GuardedStore } from "./guarded-store.ts";

/** Creates a client as a Worker does whose service binding to the store has these props. */
function bind(store: GuardedStore, props?: unknown, namespace?: string): QuorumKV {
  const app = createApp({ isForBindings: true });
  const context = { ...lifetime, props } as unknown as ExecutionContext;
  const binding = {
    fetch: async (url: string, init?: RequestInit) =>
      app.fetch(new Request(url, init), store.env, context),
  };
  return new QuorumKV(binding, namespace === undefined ? {} : { namespace });
}

async function codeOf(call: Promise<unknown>): Promise<string> {
  try {
    await call;
    return "ok";
  } catch (error) {
    const { code, outcome } = error as QuorumKVError;
    return `${code} ${outcome}`;
  }
}

test("Props take the place of a token", async () => {
  const store = new GuardedStore();
  const { namespace } = store;
  const kv = bind(store, { namespace });
  await kv.put("a", "1");
  expect(await kv.get("a")).toBe("1");
  expect(await bind(store, { namespace }, namespace).get("a")).toBe("1");
  expect(await codeOf(bind(store, { namespace }, "elsewhere").get("a"))).toBe(
    "forbidden not_applied",
  );
});

test("A client with a binding behaves like one with a URL", async () => {
  const store = new GuardedStore();
  const app = createApp({ isForBindings: true });
  const context = { ...lifetime, props: { namespace: store.namespace } };
  let isLost = false;
  const binding = {
    fetch: async (url: string, init?: RequestInit) => {
      const response = await app.fetch(new Request(url, init), store.env, context);
      if (!isLost) return response;
      isLost = false;
      throw new TypeError("fetch failed");
    },
  };
  const kv = new QuorumKV(binding);
  await kv.put("n", "1", { metadataJson: "12345678901234567890" });
  isLost = true;
  expect((await kv.txn().increment("n").commit()).results).toMatchObject([{ value: 2 }]);
  expect(await kv.session().get("n")).toBe("2");
  const changes = kv.watch();
  await kv.update("n", (old) => `${old}0`, { ttl: undefined });
  expect((await changes.next()).value).toMatchObject({
    value: "20",
    metadataJson: "12345678901234567890",
  });
  await changes.return();
});

test("Props restrict keys and rights", async () => {
  const store = new GuardedStore();
  const kv = bind(store, { namespace: store.namespace, prefix: "cart/", can: ["write"] });
  expect(await codeOf(kv.put("cart/1", "x"))).toBe("ok");
  expect(await codeOf(kv.put("other", "x"))).toBe("forbidden not_applied");
  await expect(kv.get("cart/1")).rejects.toThrow(
    "this operation needs the read permission, which the binding does not have",
  );
  expect(await codeOf(kv.list({ prefix: "cart/" }))).toBe("forbidden not_applied");
});

test("The right monitor shows the state of the named namespace, and nothing else", async () => {
  const store = new GuardedStore();
  const app = createApp({ isForBindings: true });
  const { namespace } = store;
  const context = { ...lifetime, props: { namespace, can: ["monitor"] } };
  const statusOf = async (path: string) =>
    (await app.request(path.replace("NS", namespace), {}, store.env, context)).status;
  expect(await statusOf("/metrics?ns=NS")).toBe(200);
  expect(await statusOf("/v1/ns/NS/cluster")).toBe(200);
  expect(await statusOf("/readyz?ns=NS")).toBe(200);
  for (const path of ["/metrics?ns=NS&ns=other", "/v1/ns/other/cluster", "/readyz?ns=other"])
    expect([path, await statusOf(path)]).toEqual([path, 403]);
  for (const path of ["", "/keys", "/keys/a", "/history", "/export", "/cluster/members"])
    expect([path, await statusOf(`/v1/ns/NS${path}`)]).toEqual([path, 403]);
});

test("Props without rights keep the names of writes that release 0.2 has recorded", async () => {
  const store = new GuardedStore();
  const { namespace } = store;
  // The rights of that release.
  const token = await store.tokenFor(["read", "write", "watch", "admin"]);
  const headers = { "Idempotency-Key": "once", "Content-Type": "text/plain" };
  await store.send("PUT", "/keys/a", { token, body: "1", headers });
  const context = { ...lifetime, props: { namespace } };
  const repetition = await createApp({ isForBindings: true }).request(
    `/v1/ns/${namespace}/keys/a`,
    { method: "PUT", body: "1", headers },
    store.env,
    context,
  );
  expect(repetition.headers.get("Idempotency-Replayed")).toBe("true");
});

test("A watch needs no token that ends", async () => {
  const store = new GuardedStore();
  const kv = bind(store, { namespace: store.namespace });
  await kv.put("a", "1");
  for await (const event of kv.watch({ from: 0 })) {
    expect(event).toMatchObject({ key: "a" });
    break;
  }
});

test("Props cannot reach the namespace of the store, or its tokens", async () => {
  const store = new GuardedStore();
  const app = createApp({ isForBindings: true });
  const context = { ...lifetime, props: { can: ["read", "admin"] } };
  const ask = async (path: string) => (await app.request(path, {}, store.env, context)).status;
  expect(await ask("/v1/tokens")).toBe(403);
  expect(await ask("/v1/ns/_quorumkv/cluster")).toBe(403);
});

test("Without props, a Worker needs a token like any other client", async () => {
  const store = new GuardedStore();
  for (const props of [undefined, {}]) {
    expect(await codeOf(bind(store, props).get("a"))).toBe("unauthorized not_applied");
    for (const namespace of [undefined, "shop"])
      await expect(bind(store, props, namespace).put("a", "1")).rejects.toThrow(
        /needs props with at least one field.*ctx\.exports\.Store\(\{ props/,
      );
  }
  const open = new GuardedStore({ KV_ROOT_TOKEN: undefined } as object);
  await bind(open).put("a", "1");
  expect(await bind(open, undefined, "default").get("a")).toBe("1");
});

test("A binding to the default entrypoint without props is told about props, too", async () => {
  const store = new GuardedStore();
  const fetch = async (url: string, init?: RequestInit) =>
    createApp().fetch(new Request(url, init), store.env, lifetime);
  await expect(new QuorumKV({ fetch }).get("a")).rejects.toThrow("needs props");
  const overHttp = new QuorumKV({ url: "http://store", fetch });
  await expect(overHttp.get("a")).rejects.toThrow("Authorization: Bearer");
});

test("Props also restrict callers of an open store", async () => {
  const store = new GuardedStore({ KV_ROOT_TOKEN: undefined } as object);
  const kv = bind(store, { namespace: store.namespace, can: ["read"] });
  expect(await codeOf(kv.put("a", "1"))).toBe("forbidden not_applied");
});

test.each([
  [{ prefixes: "shop" }, "props: unknown field prefixes"],
  [{ namespaces: "shop" }, 'namespaces: must be of type array, not "shop"'],
  [{ namespaces: [] }, "namespaces: must have at least 1 item"],
  [{ namespace: "a", namespaces: ["a*"] }, "namespace and namespaces exclude each other"],
  [{ namespace: "tenant-*" }, 'for a prefix, use namespaces: ["tenant-*"]'],
  [{ namespace: "*" }, 'namespace: must be a valid namespace, not "*"'],
  [{ can: "read" }, 'can: must be of type array, not "read"'],
  [{ can: [] }, "can: must have at least 1 item"],
  [{ "": "shop" }, "props: unknown field"],
  [{ namespaces: [undefined] }, "namespaces.0: must be of type string, but is missing"],
  [{ namespace: 1 }, "namespace: must be of type string, not 1"],
  [{ namespaces: ["a", "*b"] }, "namespaces.1: must be a valid namespace, a prefix"],
  [{ namespaces: Array(65).fill("a") }, "at most 64, not 65"],
  [{ prefix: "\ud800" }, "prefix: must be well-formed Unicode"],
  [{ prefix: null }, "prefix: must be of type string, not null"],
  [{ can: ["raed"] }, "can.0: must be "],
])("Invalid props %j are an error", async (props, message) => {
  const call = bind(new GuardedStore(), props).get("a");
  await expect(call).rejects.toMatchObject({ code: "misconfigured", status: 500 });
  await expect(call).rejects.toThrow(message);
});

test.each([
  ["namespace", { namespace: undefined }],
  ["namespace", { namespace: undefined, namespaces: undefined }],
  ["namespace", { namespace: undefined, can: ["read"] }],
  ["namespaces", { namespaces: undefined, prefix: "a" }],
  ["prefix", { namespace: "default", prefix: undefined }],
  ["can", { namespaces: ["*"], can: undefined }],
])("An undefined %s in the props %o grants nothing", async (field, props) => {
  const store = new GuardedStore();
  for (const namespace of [undefined, store.namespace]) {
    const call = bind(store, props, namespace).get("a");
    await expect(call).rejects.toMatchObject({ code: "misconfigured", outcome: "not_applied" });
    await expect(call).rejects.toThrow(`${field}: must not be undefined; give it a value`);
  }
});

test("Either namespace or namespaces can be undefined, since the other one limits the binding", async () => {
  const store = new GuardedStore();
  const { namespace } = store;
  for (const props of [
    { namespace, namespaces: undefined },
    { namespace: undefined, namespaces: [namespace] },
  ]) {
    expect(await codeOf(bind(store, props, namespace).put("a", "1"))).toBe("ok");
    expect(await codeOf(bind(store, props, "elsewhere").get("a"))).toBe("forbidden not_applied");
  }
});

test("An invalid secret stops the store for bindings too", async () => {
  const store = new GuardedStore({ KV_ROOT_TOKEN: "short" });
  const call = bind(store, { namespace: store.namespace }).get("a");
  await expect(call).rejects.toMatchObject({ code: "misconfigured" });
});

test("Requests from the internet have no props", async () => {
  const store = new GuardedStore();
  const context = { ...lifetime, props: { namespace: store.namespace } };
  const path = `/v1/ns/${store.namespace}/keys/a`;
  expect((await createApp().request(path, {}, store.env, context)).status).toBe(401);
});

test("A binding manages tokens only with a root token and without props", async () => {
  const { env } = new GuardedStore();
  const app = createApp({ isForBindings: true });
  const create = (props: object, token?: string) => {
    const context = { ...lifetime, props } as unknown as ExecutionContext;
    const fetch = async (url: string, init?: RequestInit) =>
      app.fetch(new Request(url, init), env, context);
    const tokens = new Tokens({ fetch }, { token });
    return tokens.create({ namespaces: ["a"], prefixes: [""], can: ["read"], ttl: "1h" });
  };
  expect(await codeOf(create({}, env.KV_ROOT_TOKEN))).toBe("ok");
  expect(await codeOf(create({}))).toBe("unauthorized not_applied");
  for (const token of [undefined, env.KV_ROOT_TOKEN])
    await expect(create({ namespaces: ["*"] }, token)).rejects.toThrow("binding without props");
});
