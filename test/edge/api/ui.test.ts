import { expect, test } from "vitest";
import { createApp } from "../../../src/edge/app.ts";
import { EdgeUnderTest, gist, lifetime } from "../edge-under-test.ts";

const edge = new EdgeUnderTest();
const files = ["/ui", "/ui/app.js", "/ui/style.css"];

test.each(files)("%s needs no token, and allows no code or style but its own", async (path) => {
  const response = await edge.fetch(path, {}, { KV_ROOT_TOKEN: "r".repeat(32) });
  expect(response.status).toBe(200);
  const policy = response.headers.get("Content-Security-Policy")!.split("; ");
  expect(policy).toEqual(
    expect.arrayContaining([
      "default-src 'none'",
      "script-src 'self'",
      "style-src 'self'",
      "connect-src 'self'",
      "frame-ancestors 'none'",
    ]),
  );
  expect(policy.join()).not.toMatch(/unsafe|\*|https?:/);
  expect(response.headers.get("X-Content-Type-Options")).toBe("nosniff");
  expect(response.headers.get("Referrer-Policy")).toBe("no-referrer");
});

test.each(files)("%s is sent only once while it stays the same", async (path) => {
  const first = await edge.fetch(path);
  const headers = { "If-None-Match": first.headers.get("ETag")! };
  const second = await edge.fetch(path, { headers });
  expect([second.status, await second.text()]).toEqual([304, ""]);
  const head = await edge.fetch(path, { method: "HEAD" });
  expect([head.status, head.body]).toEqual([200, null]);
  expect(await gist(await edge.fetch(path, { method: "POST" }))).toBe(
    "405 method_not_allowed not_applied",
  );
});

test("the page finds its files also below a base path", async () => {
  const app = createApp({ basePath: "/api/kv" });
  const page = await (await app.request("/api/kv/ui", {}, {}, lifetime)).text();
  const links = [...page.matchAll(/(?:src|href)="(?!data:)([^"]+)"/g)].map(([, link]) => link!);
  expect(links).toHaveLength(2);
  for (const link of links) {
    const { status } = await app.request(
      new URL(link, "http://kv/api/kv/ui").href,
      {},
      {},
      lifetime,
    );
    expect(status, link).toBe(200);
  }
});

test("the second script is served only to the first script of its release", async () => {
  const script = await (await edge.fetch("/ui/app.js")).text();
  const [name] = /pages\.js\?v=[\w-]+/.exec(script)!;
  expect((await edge.fetch(`/ui/${name}`)).status).toBe(200);
  expect((await edge.fetch("/ui/pages.js?v=other")).status).toBe(404);
});

test("a slash at the end leads to the page", async () => {
  const app = createApp({ basePath: "/kv" });
  const { status, headers } = await app.request("/kv/ui/", {}, {}, lifetime);
  expect([status, headers.get("Location")]).toEqual([308, "/kv/ui"]);
});

test("/ links to the dashboard", async () => {
  expect(await (await edge.fetch("/")).text()).toContain("http://localhost/ui\n");
  const page = await edge.fetch("/", { headers: { Accept: "text/html" } });
  expect(await page.text()).toContain('<a href="/ui">');
});
