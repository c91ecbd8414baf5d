/** The store that commands use without being told, and options that never reach them. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { locateStore } from "../../../src/cli/connection/local-store.ts";
import { onRealStores } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";

onRealStores();

let folder = "";
beforeEach(() => void (folder = mkdtempSync(join(tmpdir(), "quorumkv-project-"))));
afterEach(() => rmSync(folder, { recursive: true }));

function writeProject(quorumkv: unknown): void {
  writeFileSync(join(folder, "package.json"), `\uFEFF${JSON.stringify({ quorumkv })}`);
  writeFileSync(join(folder, ".dev.vars"), '\uFEFFKV_ROOT_TOKEN="new,old"\r\nOTHER=1\r\n');
}

test("in a project and its folders, the store is that of npm run dev", () => {
  writeProject({ basePath: "/kv", port: 5173 });
  mkdirSync(join(folder, "src"));
  expect(locateStore(join(folder, "src"), undefined)).toEqual({
    url: "http://localhost:5173/kv",
    token: "new",
    advice: expect.stringContaining("npm run dev"),
  });
});

test.each([
  ["http://127.0.0.1:8787/kv", "new"],
  ["http://localhost:8788", undefined],
  ["https://kv.example:8787/kv", undefined],
  ["no url", undefined],
])("the token of the project for %s is %s", (url, token) => {
  writeProject({ basePath: "/kv" });
  expect(locateStore(folder, url)).toEqual({ url, token, advice: "" });
});

test("other projects use a local cluster, without their token", () => {
  writeProject(undefined);
  const { url, token } = locateStore(folder, undefined);
  expect([url, token]).toEqual(["http://127.0.0.1:8787", undefined]);
});

test.each([[{ basePath: "@kv.example" }], [{ port: "1" }], [{ url: "/kv" }], [1]])(
  "the field %j is an error that shows a valid one",
  (field) => {
    writeProject(field);
    expect(() => locateStore(folder, undefined)).toThrow('like {"basePath":"/kv","port":8787}');
  },
);

const npm = { npm_config_user_agent: "npm/11.19.1", npm_lifecycle_event: "kv" };

test.each([
  [["import", "-"], { npm_config_dry_run: "true" }, "npm run kv -- --dry-run"],
  [["put", "a", "1"], { npm_config_namespace: "test" }, "npm run kv -- --namespace=test"],
  [["del", "a"], { npm_config_url: "http://b.test" }, "npm run kv -- --url=http://b.test"],
])("%j sends nothing if npm has kept %j", async (args, kept, advice) => {
  const cli = new CliUnderTest();
  const { code, stderr } = await cli.run(args, { env: { ...npm, ...kept } });
  expect([code, stderr, cli.requests]).toEqual([2, expect.stringContaining(advice), []]);
});

test("a script can pass such an option on in an environment variable", async () => {
  const env = { ...npm, npm_config_url: "http://store.test" };
  expect(await new CliUnderTest().run(["put", "a", "1"], { env })).toMatchObject({ code: 0 });
});
