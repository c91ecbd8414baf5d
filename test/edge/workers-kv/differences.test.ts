/** Every operation of the REST API of Workers KV, as documented by Cloudflare and here. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { onRealStores, startMs } from "../store-under-test.ts";
import { newName } from "../namespaces/namespaces-under-test.ts";
import { KvUnderTest } from "./kv-under-test.ts";

onRealStores();

const page = readFileSync(
  join(import.meta.dirname, "../../../docs/reference/details/adapters.md"),
  "utf8",
);
const [, ownSection = ""] = /\n## Clients of Workers KV\n([^]*?)(?:\n## |$)/.exec(page) ?? [];
const section = ownSection.replaceAll(/\s+/g, " ");

interface Row {
  readonly method: string;
  /** Below the path of the namespaces. `shop` has the title `Shop`, and the key `a`. */
  readonly path: string;
  readonly body?: string | object;
  readonly headers?: Readonly<Record<string, string>>;
  /** The status in Workers KV. */
  readonly workersKv: number;
  /** The status here, and the text that documents the difference; left out if they are equal. */
  readonly here?: readonly [status: number, text: string];
}

const formType = "multipart/form-data; boundary=b";
const formOf = (name: string, value: string): string =>
  `--b\r\nContent-Disposition: form-data; name="value"\r\n\r\n1\r\n` +
  `--b\r\nContent-Disposition: form-data; name="${name}"\r\n\r\n${value}\r\n--b--`;
const form = { headers: { "Content-Type": formType } } as const;
const pastSeconds = startMs / 1000 - 1;
const keys = (count: number) => Array.from({ length: count }, String);

const rows: Readonly<Record<string, Row>> = {
  "list namespaces": { method: "GET", path: "?per_page=1000", workersKv: 200 },
  "create a namespace": { method: "POST", path: "", body: { title: "New" }, workersKv: 200 },
  "create it again": { method: "POST", path: "", body: { title: "Shop" }, workersKv: 400 },
  "create one with a similar title": {
    method: "POST",
    path: "",
    body: { title: "shop" },
    workersKv: 200,
    here: [400, "Two titles that give the same id exclude each other"],
  },
  "get a namespace": { method: "GET", path: "/shop", workersKv: 200 },
  "get a missing namespace": { method: "GET", path: "/missing", workersKv: 404 },
  "rename a namespace": { method: "PUT", path: "/shop", body: { title: "New" }, workersKv: 200 },
  "delete a namespace": { method: "DELETE", path: "/shop", workersKv: 200 },
  "get a value": { method: "GET", path: "/shop/values/a", workersKv: 200 },
  "get a missing value": { method: "GET", path: "/shop/values/b", workersKv: 404 },
  "get metadata": { method: "GET", path: "/shop/metadata/a", workersKv: 200 },
  "put a value": { method: "PUT", path: "/shop/values/b", body: "1", workersKv: 200 },
  "put a value in a missing namespace": {
    method: "PUT",
    path: "/missing/values/b",
    body: "1",
    workersKv: 404,
    here: [200, "The first write creates a namespace"],
  },
  "put a value for 30 s": {
    method: "PUT",
    path: "/shop/values/b?expiration_ttl=30",
    body: "1",
    workersKv: 400,
    here: [200, "Values expire after 1 s or more"],
  },
  "put a value for 20 years": {
    method: "PUT",
    path: `/shop/values/b?expiration_ttl=${20 * 365 * 86_400}`,
    body: "1",
    workersKv: 200,
    here: [400, "at most ten years"],
  },
  "put an expired value": {
    method: "PUT",
    path: `/shop/values/b?expiration=${pastSeconds}`,
    body: "1",
    workersKv: 400,
    here: [200, "may be up to two days in the past"],
  },
  "put a key of 513 bytes": {
    method: "PUT",
    path: `/shop/values/${"x".repeat(513)}`,
    body: "1",
    workersKv: 414,
    here: [200, "Keys have up to 2,048 bytes"],
  },
  "put a key with dots": {
    method: "PUT",
    path: "/shop/values/a%2F..%2Fb",
    body: "1",
    workersKv: 200,
    here: [400, "`.` and `..` between slashes [do not work]"],
  },
  "put metadata": {
    method: "PUT",
    path: "/shop/values/b",
    ...form,
    body: formOf("metadata", '{"by":"ann"}'),
    workersKv: 200,
  },
  "put metadata of 1025 bytes": {
    method: "PUT",
    path: "/shop/values/b",
    ...form,
    body: formOf("metadata", JSON.stringify("x".repeat(1023))),
    workersKv: 413,
  },
  "put metadata of 1000 bytes beyond ASCII": {
    method: "PUT",
    path: "/shop/values/b",
    ...form,
    body: formOf("metadata", JSON.stringify("é".repeat(499))),
    workersKv: 200,
    here: [413, "with each character beyond ASCII as an escape"],
  },
  "put metadata in several fields": {
    method: "PUT",
    path: "/shop/values/b",
    ...form,
    body: formOf("metadata[by]", "ann"),
    workersKv: 200,
    here: [400, "Fields like `metadata[by]`, which Workers KV ignores, are refused"],
  },
  "put with a condition": {
    method: "PUT",
    path: "/shop/values/a",
    headers: { "If-Match": '"1"' },
    body: "1",
    workersKv: 200,
    here: [400, "Conditions such as `If-Match` are refused"],
  },
  "delete a value": { method: "DELETE", path: "/shop/values/a", workersKv: 200 },
  "delete a missing value": { method: "DELETE", path: "/shop/values/b", workersKv: 200 },
  "list keys": { method: "GET", path: "/shop/keys?limit=1000", workersKv: 200 },
  "list 1001 keys": { method: "GET", path: "/shop/keys?limit=1001", workersKv: 400 },
  "list 5 keys": {
    method: "GET",
    path: "/shop/keys?limit=5",
    workersKv: 400,
    here: [200, "A page has from 1 to 1,000 keys"],
  },
  "list the keys of a missing namespace": {
    method: "GET",
    path: "/missing/keys",
    workersKv: 404,
    here: [200, "a missing one is listed as empty"],
  },
  "get 100 values": {
    method: "POST",
    path: "/shop/bulk/get",
    body: { keys: keys(100) },
    workersKv: 200,
  },
  "get 101 values": {
    method: "POST",
    path: "/shop/bulk/get",
    body: { keys: keys(101) },
    workersKv: 400,
    here: [200, "up to 128 can be read at once"],
  },
  "put many values": {
    method: "PUT",
    path: "/shop/bulk",
    body: keys(200).map((key) => ({ key, value: "1" })),
    workersKv: 200,
  },
  "put many values, one of them expired": {
    method: "PUT",
    path: "/shop/bulk",
    body: [{ key: "b", value: "1", expiration: pastSeconds }],
    workersKv: 400,
    here: [200, "It skips pairs that expired more than two days ago"],
  },
  "delete many values": {
    method: "POST",
    path: "/shop/bulk/delete",
    body: keys(200),
    workersKv: 200,
  },
  "delete many values as Wrangler does": {
    method: "DELETE",
    path: "/shop/bulk",
    body: keys(200),
    workersKv: 200,
  },
};

test.each(Object.entries(rows))("%s", async (_, { method, path, body, headers, ...statuses }) => {
  const { workersKv, here } = statuses;
  const kv = new KvUnderTest();
  // Tests share the leader cache of the process, so each has namespaces of its own.
  const suffix = newName("-");
  const send = (to: string, at: string, content?: string | object, more: Row["headers"] = {}) => {
    const text = typeof content === "object" ? JSON.stringify(content) : (content ?? null);
    const [url, own] = [at, text].map(
      (each) => each?.replaceAll(/\b(?:[Ss]hop|New|missing)\b/g, `$&${suffix}`) ?? null,
    );
    return kv.fetch(to, url!, { body: own, headers: more });
  };
  await send("POST", "", { title: "Shop" });
  expect((await kv.fetch("PUT", `/shop${suffix}/values/a`, { body: "1" })).status).toBe(200);
  const { status } = await send(method, path, body, headers);
  expect(status).toBe(here?.[0] ?? workersKv);
  if (here === undefined) return;
  expect(status).not.toBe(workersKv);
  expect(section).toContain(here[1]);
});
