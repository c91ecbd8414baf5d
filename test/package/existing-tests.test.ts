// @module-tag long
/** The tests of an application that has used Workers KV, with the configurations of the manual. They use `reset()` and fake timers. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, inject, test } from "vitest";
import { filesIn, workerExamples } from "../support/manual/worker-examples.ts";
import { createProject, root, run, tools, vitestPlugin } from "./user-project.ts";

let project: string;

beforeAll(async () => {
  const vitest = tools.filter((name) => name.startsWith("vitest@"));
  project = await createProject(inject("tarball"), vitestPlugin, ...vitest);
});

afterAll(() => rmSync(project, { recursive: true, force: true }));

const suite = (binding: string, fakeTimers: string): string => `
  import { reset } from "cloudflare:test";
  import { env, exports } from "cloudflare:workers";
  import { QuorumKV } from "quorumkv";
  import { asKVNamespace } from "quorumkv/workers-kv";
  import { afterEach, expect, test, vi } from "vitest";

  const open = () => asKVNamespace(new QuorumKV(${binding}, { timeout: "50s" }));
  afterEach(() => void vi.useRealTimers());

  test("reset() empties the store", async () => {
    await open().put("cart/1", "old");
    await reset();
    expect(await open().get("cart/1")).toBeNull();
  });

  test("a put after reset() ends under fake timers", async () => {
    await open().put("cart/1", "old");
    await reset();
    ${fakeTimers};
    await open().put("cart/1", "new");
    expect(await open().get("cart/1")).toBe("new");
  });

  test("the props apply", async () => {
    await expect(open().put("other", "1")).rejects.toThrow("KV PUT failed: 403");
  });`;

async function expectToPass(files: Readonly<Record<string, string | undefined>>): Promise<void> {
  for (const [name, text] of Object.entries(files)) writeFileSync(join(project, name), text!);
  expect(await run(project, "npx", "vitest", "run")).toMatch(/Tests +3 passed/);
}

test("They pass with the store as a second Worker", () =>
  expectToPass({
    "vitest.config.ts": filesIn("migrate.md").get("vitest.config.ts"),
    "wrangler.toml": workerExamples.get("cart.toml"),
    "cart.ts": workerExamples.get("cart.ts"),
    "app.test.ts": suite("env.KV", "vi.useFakeTimers()"),
  }));

test("They pass with the store in the same Worker, if they fake only the date", () => {
  const page = readFileSync(join(root, "docs/guides/test-routes-and-workers.md"), "utf8");
  return expectToPass({
    "vitest.config.ts": workerExamples.get("vitest.config.ts"),
    "wrangler.toml": workerExamples.get("wrangler.toml"),
    "index.ts": workerExamples.get("index.ts"),
    "app.test.ts": suite(
      'exports.Store({ props: { namespace: "shop", prefix: "cart/" } })',
      /vi\.useFakeTimers\(\{.*?\}\)/.exec(page)![0],
    ),
  });
});
