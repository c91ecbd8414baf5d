// @module-tag long
/**
 * Popular packages with a local cluster. Each program in `programs` does the main job of one, as its users need it.
 * Install scripts do not run, and peers are installed only if a program needs them.
 *
 * Not tested:
 * - `@astrojs/cloudflare` installs Wrangler, which takes longer than all others. `astro` is tested in Node, with the
 *   same driver.
 * - `@opennextjs/cloudflare`, apart from its caches. runtimes.test.ts tests `next` itself.
 * - `@upstash/ratelimit` sends Lua scripts, which a store does not run.
 */
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, beforeAll, expect, inject, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { compareWithPackages } from "../adapters/originals/packages.ts";
import { compileExamples } from "../support/manual/examples.ts";
import { createProject, root, run } from "./user-project.ts";
import { startUserWorker, startWithStore } from "./user-worker.ts";
import { schemas, usage } from "./validators.ts";

/** With their major versions, or minor ones below 1.0, so that a change of an interface fails no test. */
const packages = [
  "@astrojs/node@11",
  "@auth/core@0.41",
  "@auth/unstorage-adapter@2",
  "@auth/upstash-redis-adapter@2",
  "@cloudflare/kv-asset-handler@0.5",
  "@cloudflare/workers-oauth-provider@1",
  "@epic-web/cachified@5",
  "@fastify/rate-limit@11",
  "@graphql-mesh/cache-cfw-kv@0.108",
  "@hono-rate-limiter/cloudflare@0.2",
  "@hono/session@0.2",
  "@modelcontextprotocol/client@2",
  "@modelcontextprotocol/sdk@1",
  "@modelcontextprotocol/server@2",
  "@openauthjs/openauth@0.4",
  "@opennextjs/cloudflare@1",
  "@react-router/cloudflare@8",
  "arktype@3",
  "astro@7",
  "better-auth@1",
  "cache-manager@7",
  "cacheable@2",
  "cachified-adapter-cloudflare-kv@2",
  "connect-redis@10",
  "express-rate-limit@8",
  "express-session@1",
  "express@5",
  "fastify@5",
  "got@16",
  "hono-rate-limiter@0.5",
  "hono@4",
  "keyv5@npm:keyv@5",
  "keyv@6",
  "nitropack@2",
  "rate-limiter-flexible@11",
  "react-router@8",
  "react@19",
  "unstorage@1",
  "valibot@1",
  "zod@4",
];

/** For the examples of the manual. */
const types = [
  "@cloudflare/workers-types@4",
  "@types/express-session@1",
  "@types/express@5",
  "@types/node@26",
];

/** For some hundred packages on a busy machine. */
const installMs = 20 * 60_000;

const guard = pathToFileURL(join(root, "test/support/programs/only-loopback.ts")).href;
let project: string;
let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster();
  const options = ["--ignore-scripts", "--omit=peer"];
  project = await createProject(...options, inject("tarball"), ...packages, ...types);
  cpSync(join(root, "test/package/programs"), join(project, "programs"), { recursive: true });
  console.log(await run(project, "npm", "ls", "--depth=0"));
}, installMs);

afterAll(async () => {
  await cluster.stop();
  rmSync(project, { recursive: true, force: true });
});

test.each([
  "astro",
  "cache-manager",
  "cacheable",
  "collections",
  "connect-redis",
  "express-rate-limit",
  "fastify-rate-limit",
  "got",
  "keyv",
  "limiters-in-outage",
  "mcp",
  "rate-limiter-flexible",
])("%s in Node", async (name) => {
  const program = join(project, "programs/in-node.mjs");
  await run(project, process.execPath, "--import", guard, program, name, cluster.url);
});

test.each([
  "auth-js",
  "better-auth",
  "cachified",
  "graphql-mesh",
  "hono-rate-limiter",
  "hono-rate-limiter-cloudflare",
  "hono-session",
  "kv-asset-handler",
  "mcp",
  "oauth-provider",
  "openauth",
  "opennext",
  "react-router",
  "unstorage",
])("%s in a Worker", async (name) => {
  const worker = await startUserWorker({
    entry: join(project, "programs/in-worker.mjs"),
    store: cluster.url,
    vars: { NAMESPACE: name },
    alias: { program: join(project, `programs/${name}.mjs`) },
  });
  try {
    const response = await worker.dispatchFetch("https://app.example/");
    expect(await response.text()).toBe("passed");
  } finally {
    await worker.dispose();
  }
});

test.each(Object.entries(schemas))(
  "%s types and validates records and jobs",
  async (name, schema) => {
    const file = `${name}.ts`;
    writeFileSync(join(project, file), schema + usage);
    const options =
      "--ignoreConfig --strict --noEmit --skipLibCheck --module nodenext --types node";
    await run(project, join(root, "node_modules/.bin/tsc"), ...options.split(" "), file);
    await run(project, process.execPath, "--import", guard, file, cluster.url, name.toLowerCase());
  },
);

test("a cron trigger drains a queue through a service binding with scoped props", async () => {
  const workers = await startWithStore(
    join(project, "programs/cron.mjs"),
    join(project, "node_modules/quorumkv/dist/worker/index.js"),
    { namespace: "shop", prefix: "app/", can: ["read", "write"] },
  );
  const url = "https://app.example/";
  const post = async (user: object): Promise<string> =>
    (await workers.dispatchFetch(url, { method: "POST", body: JSON.stringify(user) })).text();
  try {
    expect(await post({ id: "ann", email: "a" })).toBe("saved");
    expect(await post({ id: "bob", email: "b" })).toBe("saved");
    expect(await post({ id: "cy", email: "a" })).toBe("not_unique");
    expect(await post({ id: "dan", email: "d", isOutside: true })).toBe("forbidden");
    // The second event finds no job.
    for (let event = 0; event < 2; event++) {
      const worker = await workers.getWorker();
      expect(await worker.scheduled({ cron: "* * * * *" })).toMatchObject({ outcome: "ok" });
      expect(await (await workers.dispatchFetch(url)).json()).toEqual({
        users: [
          { id: "ann", value: { email: "a", mails: 1 } },
          { id: "bob", value: { email: "b", mails: 0 } },
        ],
        dead: [
          { data: "bob", attempts: 1, error: "Error: no mailbox", failedAt: expect.any(String) },
        ],
      });
    }
  } finally {
    await workers.dispose();
  }
});

compareWithPackages((name) => import(createRequire(join(project, "package.json")).resolve(name)));

test("nitropack keeps its storage and its cached pages in a store", async () => {
  const folder = join(project, "programs/nitro");
  const nitropack = join(project, "node_modules/.bin/nitropack");
  await run(folder, process.execPath, "--import", guard, nitropack, "build");
  const entry = join(folder, ".output/server/index.mjs");
  const read = async (path: string): Promise<unknown> => {
    const worker = await startUserWorker({ entry, store: cluster.url });
    try {
      return await (await worker.dispatchFetch(`https://app.example${path}`)).json();
    } finally {
      await worker.dispose();
    }
  };
  expect([await read("/cart"), await read("/cart")]).toEqual([{ items: 1 }, { items: 2 }]);
  expect([await read("/page"), await read("/page")]).toEqual([{ rendered: 1 }, { rendered: 1 }]);
});

test("the examples of docs/guides/integrations.md compile with the packages", async () => {
  const page = readFileSync(join(root, "docs/guides/integrations.md"), "utf8");
  // Each section alone, since the types of some packages change those of others.
  for (const section of page.split(/^(?=## )/m)) {
    const errors = await compileExamples(new Map([["integrations.md", section]]), project);
    expect(errors, section.split("\n", 1)[0]).toEqual([]);
  }
});
