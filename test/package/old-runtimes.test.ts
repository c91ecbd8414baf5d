// @module-tag long
/** The oldest wrangler and test runner that docs/reference/details/workers.md names, each in a project with its own workerd. */
import { appendFileSync, copyFileSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, inject, onTestFinished, test } from "vitest";
import { codeBelow, completeSettings, workerExamples } from "../support/manual/worker-examples.ts";
import { createProject, root, run } from "./user-project.ts";
import { startWranglerDev } from "./wrangler-dev.ts";

const guide = readFileSync(join(root, "docs/reference/details/workers.md"), "utf8");

/** The guide's wrangler.toml, with the date and the flags for older tools. */
const settings = completeSettings.replace(
  /^compatibility_date.*\n/m,
  codeBelow("../reference/details/workers.md", "Older versions of wrangler"),
);

const simultaneousCalls = `
  test("simultaneous increments lose no count", async () => {
    const kv = new QuorumKV(exports.Store({ props: { namespace: "default" } }));
    await Promise.all(Array.from({ length: 10 }, () => kv.increment("count")));
    expect(await kv.get("count")).toBe("10");
  });`;

async function projectWith(...packages: readonly string[]): Promise<string> {
  const project = await createProject(inject("tarball"), ...packages);
  onTestFinished(() => rmSync(project, { recursive: true, force: true }));
  return project;
}

test("the store works in the oldest supported wrangler", async () => {
  const [, oldest] = /wrangler ([\d.]+) or later/.exec(guide)!;
  const project = await projectWith(`wrangler@${oldest}.0`);
  const bucket = '[[r2_buckets]]\nbinding = "BACKUPS"\nbucket_name = "backups"\n';
  writeFileSync(join(project, "wrangler.toml"), settings + bucket);
  writeFileSync(join(project, ".dev.vars"), `KV_ROOT_TOKEN=${"t".repeat(32)}\n`);
  copyFileSync(join(import.meta.dirname, "programs/old-runtime.mjs"), join(project, "index.ts"));

  const wrangler = join(project, "node_modules/.bin/wrangler");
  const { url } = await startWranglerDev(project, [wrangler, "dev"]);
  await expect.poll(async () => (await fetch(url)).text()).toBe("ready");
  expect(await (await fetch(url, { method: "POST" })).json()).toEqual({
    read: { by: "ann" },
    cached: "1",
    large: 1_500_000,
    succeeded: true,
    watched: ["put", "expire"],
    keys: ["a", "count"],
    created: true,
    imported: "10",
    replicas: 3,
  });
});

// Its runtime is that of wrangler 4.124, which has `tracing` without `getActiveSpan`.
test("the guide's tests pass with the last @cloudflare/vitest-pool-workers", async () => {
  const pool = "@cloudflare/vitest-pool-workers";
  const [, version] = new RegExp(`\`${pool}\` ([\\d.]+\\d)`).exec(guide)!;
  const project = await projectWith(`${pool}@${version}.0`, "vitest@4");
  const alias = 'resolve: { alias: { "quorumkv/worker": "quorumkv/dev-worker" } },';
  const config = workerExamples.get("vitest.config.ts")!.replace("@cloudflare/vitest-plugin", pool);
  writeFileSync(join(project, "vitest.config.ts"), config.replace("plugins:", `${alias} plugins:`));
  writeFileSync(join(project, "wrangler.toml"), settings);
  for (const name of ["index.ts", "index.test.ts", "faults.test.ts"])
    writeFileSync(join(project, name), workerExamples.get(name)!);
  appendFileSync(join(project, "index.test.ts"), simultaneousCalls);
  expect(await run(project, "npx", "vitest", "run")).toMatch(/Tests +3 passed/);
});
