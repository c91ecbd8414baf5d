/** The HTML of /docs, of the welcome page and of the pages of errors. */
import { createHash } from "node:crypto";
import { expect, test } from "vitest";
import { createApp } from "../../../src/edge/app.ts";
import { operations } from "../../../src/edge/api-docs/operations.ts";
import { problemKinds } from "../../../src/base/problem.ts";
import { EdgeUnderTest, lifetime, type ProblemBody } from "../edge-under-test.ts";
import { onRealStores, type Sent, StoreUnderTest } from "../store-under-test.ts";

onRealStores();

const edge = EdgeUnderTest.withLeader();
const docs = await (await edge.fetch("/docs")).text();
const browser = { headers: { Accept: "text/html" } };
const pages = ["/", "/docs", "/problems/bad-key"];

const capture = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map(([, first]) => first!);

/** Returns the HTML of an operation. */
const operationIn = (page: string, id: string): string =>
  capture(page, /<details(.*?)<\/details>/gs).find((each) => each.includes(` id="${id}"`)) ?? "";

const textOf = (html: string): string =>
  html
    .replaceAll(/<[^>]*>/g, "")
    .replaceAll("&#39;", "'")
    .replaceAll("&quot;", '"')
    .replaceAll("&amp;", "&")
    .replaceAll(/\s+/g, " ");

const commandIn = (page: string, id: string): string =>
  textOf(capture(operationIn(page, id), /<pre>(.*?)<\/pre>/gs)[0]!);

const errorsListedFor = (id: string): string[] =>
  capture(operationIn(docs, id), /href="\/problems\/([\w-]+)"/g).map((name) =>
    name.replaceAll("-", "_"),
  );

test("/docs shows each operation once, at the anchor of its id, with its full path", () => {
  const ids = capture(docs, / id="([^"]+)"/g);
  expect(ids).toEqual([...new Set(ids)]);
  expect(ids).toEqual(expect.arrayContaining(["errors", ...capture(docs, /href="#([^"]+)"/g)]));
  for (const { id, method, path, summary } of operations) {
    const html = operationIn(docs, id);
    expect(textOf(html), id).toContain(`${method} ${path} ${summary}`);
    expect(capture(html, /<code>(\{\w+\})<\/code>/g), id).toEqual(capture(path, /(\{\w+\})/g));
  }
});

test("/docs begins with the operations on keys", () => {
  expect(capture(docs, /<h2[^>]*>([^<]*)/g)[0]).toBe("Keys");
  const ids = capture(docs, /class="api-body" id="(\w+)"/g);
  expect(ids.slice(0, 4)).toEqual(["getKey", "putKey", "deleteKey", "listKeys"]);
});

test.each([
  ["putKey", ["Request", "Parameters", "Headers", "Body", "Permissions", "Statuses"]],
  ["isLive", ["Request", "Permissions", "Statuses"]],
])("%s has a heading for each of its parts", (id, headings) => {
  expect(capture(operationIn(docs, id), /<h4>([^<]*)/g)).toEqual(headings);
});

test.each([
  ["transact", "Needs an access token with read and write."],
  ["getNamespace", "Needs an access token with read, or admin for all keys."],
  ["isReady", "with read, or monitor. Without ?ns, this operation is public."],
  ["createToken", "Needs a root token."],
  ["isLive", "None: this operation is public."],
])("%s names its permissions", (id, text) => {
  expect(textOf(operationIn(docs, id))).toContain(text);
});

test("/docs lists only parameters with which a method can succeed", () => {
  const levels = (id: string) =>
    ["?consistency", "?max_staleness", "KV-Consistency"].filter((name) =>
      operationIn(docs, id).includes(`<code>${name}</code>`),
    );
  expect(levels("getKey")).toHaveLength(3);
  expect(levels("transact")).toHaveLength(3);
  for (const id of ["putKey", "deleteKey", "deleteKeys", "lock", "keepHistory"]) {
    expect(levels(id)).toEqual([]);
  }
});

test.each([
  ["getKey", "200 304 400 401 403 404 410 412 414 429 500 503"],
  ["putKey", "200 201 400 401 403 404 409 412 413 414 422 429 500 503 507"],
  ["isLive", "200 403 429 500"],
])("%s lists the statuses %s", (id, statuses) => {
  expect(capture(operationIn(docs, id), />(\d{3})<\/code>/g).join(" ")).toBe(statuses);
});

test("Each error belongs to an operation, unless it means that there is no such operation", () => {
  const listed = new Set(operations.flatMap(({ id }) => errorsListedFor(id)));
  expect(Object.keys(problemKinds).filter((code) => !listed.has(code))).toEqual([
    "method_not_allowed",
  ]);
});

const mistakes: readonly [query: string, sent: Sent][] = [
  ["", {}],
  ["other=1", {}],
  ["revision=999", {}],
  ["at=1", {}],
  ["cursor=x", {}],
  ["lease=1.a", {}],
  [`prefix=${"a".repeat(2000)}`, {}],
  ["ttl=1m", { headers: { "Idempotency-Key": "" } }],
  ["token=7", {}],
  ["consistency=session", { headers: { "KV-Bookmark": "x" } }],
  ["", { headers: { "If-Match": "x y" } }],
  ["", { headers: { "If-Match": '"999"' } }],
  ["", { headers: { "KV-Metadata": "{" } }],
  ["", { headers: { "Content-Type": "a".repeat(2000) } }],
  ["", { body: '{"keys":[""]}' }],
  ["", { body: '{"if":[{"key":"none","exists":true}],"then":[]}' }],
];

// Most other operations need several replicas, or keep their response open.
const onOneReplica = operations.filter(({ path }) =>
  /\}\/(?:keys|txn|get|leases|locks|history|export|import|backups\/)/.test(path),
);

test.each(onOneReplica.map((each) => [each.id, each] as const))(
  "%s lists the errors with which it responds to mistakes",
  async (id, { method, path }) => {
    const store = new StoreUnderTest();
    await store.put("other");
    const below = path.replace("/v1/ns/{namespace}", "").replaceAll(/\{\w+\}/g, "a");
    const codes = new Set<string>();
    for (const [query, sent] of mistakes) {
      if (method === "GET" && sent.body !== undefined) continue;
      const response = await store.send(method, `${below}?${query}`, sent);
      const text = await response.text();
      if (response.status >= 400) codes.add((JSON.parse(text) as ProblemBody).code);
    }
    expect(codes).toContain("bad_parameter");
    expect([...codes.difference(new Set(errorsListedFor(id)))]).toEqual([]);
  },
);

test("Requests have the store's address and base path, and a token only if they need one", async () => {
  const { env } = new StoreUnderTest();
  const app = createApp({ basePath: "/kv" });
  const load = async (vars: object) =>
    (await app.request("https://shop.example/kv/docs", {}, { ...env, ...vars }, lifetime)).text();
  const getKey = "curl -i https://shop.example/kv/v1/ns/default/keys/cart%2F42";
  expect(commandIn(await load({}), "getKey")).toBe(getKey);
  const page = await load({ KV_ROOT_TOKEN: "t".repeat(32) });
  expect(commandIn(page, "getKey")).toBe(`${getKey} -H "Authorization: Bearer $QUORUMKV_TOKEN"`);
  expect(commandIn(page, "isLive")).toBe("curl https://shop.example/kv/livez");
  for (const { id } of operations) expect(commandIn(page, id)).toContain("//shop.example/kv/");
});

test.each(["/", "/docs"])("%s shows the host as text", async (path) => {
  const { env } = new StoreUnderTest();
  const url = `http://a"b'c&lt$&{ns}.example${path}`;
  const page = await (await createApp().request(url, browser, env, lifetime)).text();
  const hosts = new Set(capture(page, /http:\/\/([^/<]*)/g));
  expect([...hosts]).toEqual(["a&quot;b&#39;c&amp;lt$&amp;{ns}.example"]);
});

test.each(pages)("%s has the dashboard's style sheet, and links to the dashboard", async (path) => {
  const page = await (await edge.fetch(path, browser)).text();
  expect(page).toContain('<link rel="stylesheet" href="/ui/style.css"');
  expect(page).toContain('href="/ui"');
});

test.each(pages)("The policy of %s allows only its own script and style", async (path) => {
  const response = await edge.fetch(path, browser);
  const page = await response.text();
  const hashes = (pattern: RegExp): string =>
    capture(page, pattern)
      .map((text) => `'sha256-${createHash("sha256").update(text).digest("base64")}'`)
      .join(" ");
  expect(response.headers.get("Content-Security-Policy")?.split("; ")).toEqual([
    "default-src 'none'",
    `script-src ${hashes(/<script>(.*?)<\/script>/gs)}`,
    `style-src 'self' ${hashes(/<style>(.*?)<\/style>/gs)}`,
    "form-action 'none'",
    "frame-ancestors 'none'",
    "base-uri 'none'",
    "require-trusted-types-for 'script'",
  ]);
});

test("/docs lists retry_floor after all other parameters", () => {
  const ids = operations.filter(({ query }) => query?.includes("retry_floor")).map(({ id }) => id);
  expect(ids).toContain("transact");
  for (const id of ids) {
    expect(capture(operationIn(docs, id), /<dt><code>\?(\w+)/g).at(-1), id).toBe("retry_floor");
  }
});
