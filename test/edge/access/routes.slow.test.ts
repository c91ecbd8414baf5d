/** Each operation of /openapi.json with each kind of token: the status follows from the documented rights. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { type Right, rights } from "../../../src/edge/permissions/principal.ts";
import { createApp } from "../../../src/edge/app.ts";
import { workersKvRoutes } from "../../../src/edge/workers-kv/routes.ts";
import { problemIn } from "../edge-under-test.ts";
import { startMs } from "../store-under-test.ts";
import { errorIn } from "../workers-kv/kv-under-test.ts";
import { GuardedStore, rootToken } from "./guarded-store.ts";
import {
  readOperations,
  samplePrefix,
  type SampleRequest,
  samples,
  workersKvPath,
  workersKvSamples,
} from "./sample-requests.ts";

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"], now: startMs });
});
afterEach(() => {
  vi.useRealTimers();
});

const operations = await readOperations();

test("Every operation has a sample, and every route is an operation", () => {
  expect(Object.keys(samples).toSorted()).toEqual(operations.map(({ id }) => id).toSorted());
  const described = operations.map(({ path }) => path.replace(/\?.*/, ""));
  const pages = /^\/(?:\*|ui(?:\/.*)?|client\/v4\/.*)?$/;
  const routes = createApp()
    .routes.map(({ path }) => path)
    .filter((path) => !pages.test(path));
  const isDescribed = (route: string): boolean => {
    const pattern = new RegExp(`^${route.replaceAll(/:\w+|\*/g, "[^/]+")}$`);
    return described.some((path) => pattern.test(path));
  };
  expect(routes.filter((route) => !isDescribed(route))).toEqual([]);
});

/** The rights of a valid token. */
interface Scope {
  readonly can: readonly Right[];
  readonly prefixes?: readonly string[];
  /** `NS` stands for the namespace of the request. */
  readonly namespaces?: readonly string[];
}

/** Neither includes the namespace of the request. */
const elsewhere = ["elsewhere"];
const otherPrefixes = ["NS-*", "NS0*", "uarded-*", "eu.guarded-*"];

interface Kind {
  readonly name: string;
  /** Returns the header `Authorization`. */
  readonly authorize: (store: GuardedStore) => Promise<string | null>;
  /** Undefined if the token is not valid. */
  readonly scope?: Scope | "root";
}

const createWith = async (store: GuardedStore, scope: Scope, ttl = "10m") =>
  store.createToken({
    ttl,
    ...scope,
    namespaces: (scope.namespaces ?? ["NS"]).map((each) => each.replace("NS", store.namespace)),
  });

const scoped = (name: string, scope: Scope): Kind => ({
  name,
  authorize: async (store) => `Bearer ${(await createWith(store, scope)).token}`,
  scope,
});

const kindsByName: readonly Kind[] = [
  { name: "no token", authorize: async () => null },
  { name: "a wrong password", authorize: async () => `Basic ${btoa(`${rootToken}:root`)}` },
  {
    name: "a token as the password",
    authorize: async (store) =>
      `Basic ${btoa(`ann:${(await createWith(store, { can: ["read", "monitor"], namespaces: ["*"] })).token}`)}`,
    scope: { can: ["read", "monitor"], namespaces: ["*"] },
  },
  { name: "a malformed token", authorize: async () => "Bearer a.b.c" },
  {
    name: "a token with another signature",
    authorize: async (store) => {
      const { token } = await createWith(store, { can: rights });
      const end = token.endsWith("AAAA") ? "BBBB" : "AAAA";
      return `Bearer ${token.slice(0, -4)}${end}`;
    },
  },
  {
    name: "an expired token",
    authorize: async (store) => {
      const { token } = await createWith(store, { can: rights }, "1s");
      vi.setSystemTime(Date.now() + 2000);
      return `Bearer ${token}`;
    },
  },
  {
    name: "a revoked token",
    authorize: async (store) => {
      const { token, id } = await createWith(store, { can: rights });
      expect((await store.fetch("DELETE", `/v1/tokens/${id}`)).status).toBe(204);
      return `Bearer ${token}`;
    },
  },
  scoped("all rights elsewhere", { can: rights, namespaces: elsewhere }),
  scoped("all rights everywhere", { can: rights, namespaces: ["*"] }),
  scoped("all rights for the keys", { can: rights, prefixes: [samplePrefix] }),
  scoped("all rights for other keys", { can: rights, prefixes: ["other/"] }),
  ...rights.flatMap((right) => [
    scoped(`only ${right}`, { can: [right] }),
    scoped(`all rights but ${right}`, { can: rights.filter((each) => each !== right) }),
    ...(right === "admin" || right === "monitor"
      ? []
      : [scoped(`only ${right} for the keys`, { can: [right], prefixes: [samplePrefix] })]),
  ]),
  { name: "a root token", authorize: async () => `Bearer ${rootToken}`, scope: "root" },
];

/** Each scope for the one namespace, also with a prefix that includes it, and with prefixes that do not. */
const kinds: readonly Kind[] = kindsByName.flatMap((kind) => {
  const { name, scope } = kind;
  if (typeof scope !== "object" || scope.namespaces !== undefined) return [kind];
  return [
    kind,
    scoped(`${name}, inside a prefix`, { ...scope, namespaces: ["guarded-*"] }),
    scoped(`${name}, outside a prefix`, { ...scope, namespaces: otherPrefixes }),
  ];
});

/** Derives from the documented rights whether a request is allowed. */
function expectedFor(request: SampleRequest, { scope }: Kind): "allowed" | 401 | 403 {
  const { needs, alternatives = [], hasNoKeys = false, isForAnyNamespace = false } = request;
  if (needs.length === 0) return "allowed";
  if (scope === undefined) return 401;
  if (scope === "root") return "allowed";
  const { can, prefixes = [""], namespaces = [] } = scope;
  if ((namespaces === elsewhere || namespaces === otherPrefixes) && !isForAnyNamespace) return 403;
  const isMet = (need: string): boolean => {
    const [right, extent] = need.split(":");
    const hasKeys =
      prefixes.includes("") || (extent !== "all" && (hasNoKeys || prefixes.includes(samplePrefix)));
    return can.some((each) => each === right) && hasKeys;
  };
  return [needs, ...alternatives].some((each) => each.every(isMet)) ? "allowed" : 403;
}

async function send(store: GuardedStore, request: SampleRequest, authorization: string | null) {
  const { method, path, body } = request;
  return store.fetch(method, path.replaceAll("NS", store.namespace), {
    token: null,
    headers: authorization === null ? {} : { Authorization: authorization },
    ...(body === undefined ? {} : { body }),
  });
}

/** Sends a request with a token of this kind, and returns what has become of it. */
async function resultOf(store: GuardedStore, request: SampleRequest, { authorize, name }: Kind) {
  const authorization = await authorize(store);
  store.calls.length = 0;
  const response = await send(store, request, authorization);
  const { status } = response;
  if (status !== 401 && status !== 403) {
    await response.body?.cancel();
    // Other errors come from the replicas: the store is empty, and has only one.
    return [400, 405, 422].includes(status) ? `${status}: the sample is invalid` : "allowed";
  }
  const code = status === 401 ? "unauthorized" : "forbidden";
  expect(await problemIn(response)).toMatchObject({ code, outcome: "not_applied" });
  // These reads, and the search of these writes, run beside the check of a token. test/service/tokens checks that they
  // show nothing and send no write.
  const ahead = [
    "getKey",
    "getMany",
    "listKeys",
    "putKey",
    "deleteKey",
    "append",
    "transact",
    "lock",
  ];
  const mayReadAhead = name === "a revoked token" && ahead.includes(request.id);
  const hasReachedReplica = store.calls.some((each) => each.startsWith(store.namespace));
  return hasReachedReplica && !mayReadAhead ? `${status}, but a replica was called` : status;
}

test.each(operations.map((each) => [each.id, each] as const))(
  "%s needs exactly the documented rights",
  async (_, request) => {
    const store = new GuardedStore();
    const results: Record<string, unknown> = {};
    for (const kind of kinds) {
      // The id of a backup is its time in seconds.
      vi.setSystemTime(Date.now() + 1000);
      results[kind.name] = await resultOf(store, request, kind);
    }
    const expected = kinds.map((kind) => [kind.name, expectedFor(request, kind)]);
    expect(results).toEqual(Object.fromEntries(expected));
  },
);

test("An error names the missing right", async () => {
  const store = new GuardedStore();
  const token = await store.tokenFor(["write"]);
  const problem = await problemIn(await store.send("GET", "/keys/a", { token }));
  expect(problem).toMatchObject({ code: "forbidden", right: "read" });
});

test("Every route of the REST API of Workers KV has a sample", () => {
  const base = workersKvPath.replace("any", ":account");
  const routes = Object.entries(workersKvRoutes).flatMap(([path, handlers]) =>
    Object.keys(handlers).map((method) => `${method} ${path.slice(base.length)}`),
  );
  expect(Object.keys(workersKvSamples).toSorted()).toEqual(routes.toSorted());
});

test.each(Object.entries(workersKvSamples))(
  "%s of Workers KV requires exactly the rights of its sample",
  async (route, [needed, body]) => {
    const store = new GuardedStore();
    const [method = "", rest = ""] = route.split(" ");
    const path = `${workersKvPath}${rest.replace(":ns", store.namespace).replace("*", "a")}`;
    const sendWith = (token: string | null) =>
      store.fetch(method, path, {
        token,
        ...(body === undefined ? {} : { body: body.replace("NS", store.namespace) }),
      });
    expect(await errorIn(await sendWith(null))).toMatchObject({ status: 401, code: 10_000 });
    const tokenFor = async (can: readonly Right[], namespaces: readonly string[]) =>
      (await createWith(store, { can, namespaces })).token;
    // A list of namespaces has only those of the token.
    const outside = route === "GET " ? [] : [elsewhere, otherPrefixes];
    const inside = [["NS"], ["guarded-*"]];
    const tokens = await Promise.all([
      ...outside.map((namespaces) => tokenFor(rights, namespaces)),
      ...needed.flatMap((right) => {
        const others = rights.filter((each) => each !== right);
        return inside.map((namespaces) => tokenFor(others, namespaces));
      }),
    ]);
    store.calls.length = 0;
    for (const token of tokens) {
      expect(await errorIn(await sendWith(token))).toMatchObject({ status: 403, code: 10_037 });
    }
    expect(store.calls.filter((name) => name.startsWith(store.namespace))).toEqual([]);
    for (const namespaces of inside)
      expect([401, 403]).not.toContain((await sendWith(await tokenFor(needed, namespaces))).status);
  },
);
