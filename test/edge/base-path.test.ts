import { expect, test } from "vitest";
import { createApp } from "../../src/edge/app.ts";
import { createApp as createStoreApp } from "../../src/package/worker.ts";
import { RealStore } from "../support/edge/real-store.ts";
import { EdgeUnderTest, lifetime } from "./edge-under-test.ts";

const namespace = "below-a-path";
const store = new RealStore(namespace);
const app = createApp({ basePath: "/api/kv" });

const send = async (method: string, path: string, init: RequestInit = {}) =>
  app.request(path, { method, ...init }, store.env, lifetime);

test("The API is below the base path, and nothing beside it", async () => {
  const path = `/v1/ns/${namespace}/keys/a%2Fb%252F?ttl=1h`;
  const headers = { "KV-Metadata": "1" };
  expect((await send("PUT", `/api/kv${path}`, { headers, body: "value" })).status).toBe(201);
  const read = await send("GET", `/api/kv/v1/ns/${namespace}/keys/a%2Fb%252F`);
  expect(await read.text()).toBe("value");
  expect(read.headers.get("KV-Metadata")).toBe("1");
  expect(read.headers.has("KV-Expires")).toBe(true);
  for (const other of [`/v1/ns/${namespace}/keys/a`, "/api", "/api/kvs", "/"]) {
    const response = await send("GET", other);
    expect(response.status, other).toBe(404);
    expect(await response.text()).toContain("is not below /api/kv");
  }
});

test("Links and examples include the base path", async () => {
  for (const path of ["/api/kv", "/api/kv/"]) {
    const text = await (await send("GET", path)).text();
    expect(text).toContain("http://localhost/api/kv/v1/ns/default/keys/hello");
    expect(text).toContain("http://localhost/api/kv/docs");
    expect(text).not.toMatch(/localhost\/(?!api\/kv)/);
  }
  const headers = { Accept: "text/html" };
  for (const path of ["", "/docs", "/problems/bad-key"]) {
    const page = await (await send("GET", `/api/kv${path}`, { headers })).text();
    const links = [...page.matchAll(/href="([^#"][^"]*)"/g)].map(([, link]) => link!);
    expect(links.length).toBeGreaterThan(0);
    for (const link of new Set(links)) expect((await send("GET", link)).status, link).toBe(200);
    expect(page).not.toMatch(/localhost\/(?!api\/kv)/);
  }
  const document = await (await send("GET", "/api/kv/openapi.json")).json<object>();
  expect(document).toMatchObject({ servers: [{ url: "/api/kv" }] });
});

test("Errors name the full path", async () => {
  const problem = await (await send("GET", "/api/kv/v1/ns/-/keys/a")).json();
  expect(problem).toMatchObject({
    type: "/api/kv/problems/bad-namespace",
    instance: "/api/kv/v1/ns/-/keys/a",
  });
  const { detail } = await (await send("GET", "/api/kv/nothing")).json<{ detail: string }>();
  expect(detail).toBe(
    "there is no path /api/kv/nothing; http://localhost/api/kv/docs lists all paths",
  );
});

test("A redirect to another replica stays below the base path", async () => {
  const { group } = EdgeUnderTest.withLeader();
  const path = `/kv/v1/ns/${group.namespace}/replicas/2/keys/a%2Fb?timeout=1s`;
  const response = await createApp({ basePath: "/kv" }).request(
    path,
    { method: "PUT", body: "x" },
    group.env(),
    lifetime,
  );
  expect(response.status).toBe(307);
  expect(response.headers.get("Location")).toBe(path.replace("replicas/2", "replicas/1"));
});

test.each(["kv", "/kv/", "/", "/a//b", "/:ns", "/*"])("%s is no base path", (basePath) => {
  expect(() => createStoreApp({ basePath })).toThrow("basePath must have a slash before each part");
});
