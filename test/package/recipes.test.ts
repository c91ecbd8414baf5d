// @module-tag long
/** The recipes that need a user's project: docs/guides/test-routes-and-workers.md, and the script of docs/guides/recipes.md. */
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, inject, test } from "vitest";
import { filesIn, workerExamples } from "../support/manual/worker-examples.ts";
import { createProject, run, tools, vitestPlugin } from "./user-project.ts";

const packages = [
  "@react-router/dev@7.18.7",
  "react-router@7.18.7",
  "react@19",
  "react-dom@19",
  "@types/react@19",
  "vite@8.4.6",
  "zod@4",
  // React Router does not accept a later version.
  "typescript@6",
  ...tools.filter((name) => /^(?:wrangler|vitest)@/.test(name)),
];

/** The files that a project of React Router has already. */
const scaffold = {
  "wrangler.toml": workerExamples.get("wrangler.toml")!.replace("index.ts", "workers/app.ts"),
  "react-router.config.ts": "export default { future: { v8_viteEnvironmentApi: true } };",
  "app/routes.ts": 'export default [{ path: "likes", file: "routes/likes.tsx" }];',
  "app/root.tsx": `
    import { Outlet } from "react-router";
    export default () => <Outlet />;`,
  "app/entry.server.jsx": `
    import { renderToReadableStream } from "react-dom/server";
    import { ServerRouter } from "react-router";
    export default async ({ url }, status, headers, context) =>
      new Response(await renderToReadableStream(<ServerRouter context={context} url={url} />), { status, headers });`,
  "tsconfig.json": JSON.stringify({
    include: ["**/*", ".react-router/types/**/*"],
    compilerOptions: {
      strict: true,
      noEmit: true,
      skipLibCheck: true,
      module: "preserve",
      jsx: "react-jsx",
      rootDirs: [".", ".react-router/types"],
      types: ["vite/client", "@cloudflare/vitest-plugin/types"],
    },
  }),
};

let project: string;

beforeAll(async () => {
  project = await createProject(inject("tarball"), vitestPlugin, ...packages);
  const files = filesIn("test-routes-and-workers.md", "recipes.md");
  for (const [path, text] of [...Object.entries(scaffold), ...files]) {
    mkdirSync(dirname(join(project, path)), { recursive: true });
    writeFileSync(join(project, path), text);
  }
});

afterAll(() => rmSync(project, { recursive: true, force: true }));

test("The tests of a route and of a second Worker pass", async () => {
  expect(await run(project, "npx", "vitest", "run")).toMatch(/Tests +2 passed/);
});

test("The files type-check", async () => {
  await run(project, "npx", "wrangler", "types");
  await run(project, "npx", "react-router", "typegen");
  await run(project, "npx", "tsc");
});

test("The script corrects a record over HTTP", async () => {
  const program = `
    import { QuorumKV } from "quorumkv";
    import { startCluster } from "quorumkv/testing";
    import { orders } from "./orders.ts";

    const token = "a-root-token-only-for-these-tests";
    const cluster = await startCluster({ vars: { KV_ROOT_TOKEN: token } });
    try {
      const kv = new QuorumKV(cluster.url, { token, namespace: "shop", timeout: "1m" });
      await orders(kv).put("order-17", { email: "ann@example.com", state: "paid" });
      Object.assign(process.env, { QUORUMKV_URL: cluster.url, QUORUMKV_TOKEN: token });
      await import("./correct.mjs");
    } finally {
      await cluster.stop();
    }`;
  writeFileSync(join(project, "program.mjs"), program);
  expect(await run(project, process.execPath, "program.mjs")).toContain("state: 'canceled'");
});
