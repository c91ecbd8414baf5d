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

/** A route and a second Worker that follow the guide, and the test of the route. */
const application = {
  "vitest.config.ts": `import { reactRouter } from "@react-router/dev/vite";
    ${workerExamples.get("vitest.config.ts")!.replace(/^ {2}\],$/m, "reactRouter()],")}`,
  "app/routes/likes.tsx": `
    import { exports } from "cloudflare:workers";
    import { QuorumKV } from "quorumkv";
    import { Form } from "react-router";
    import type { Route } from "./+types/likes";

    const open = (request: Request) => new QuorumKV(exports.Store({ props: { namespace: "default" } }), { cf: request.cf });

    export const loader = ({ request }: Route.LoaderArgs) => open(request).get("likes");
    export const action = ({ request }: Route.ActionArgs) => open(request).increment("likes");

    export default function Likes({ loaderData }: Route.ComponentProps) {
      return <Form method="post"><button>{\`\${loaderData ?? 0} likes\`}</button></Form>;
    }`,
  "routes.test.ts": `
    import { exports } from "cloudflare:workers";
    import { QuorumKV } from "quorumkv";
    import { expect, test } from "vitest";

    test("the form adds a like", async () => {
      const kv = new QuorumKV(exports.Store({ props: { namespace: "default" } }), { timeout: "50s" });
      await kv.put("likes", 41);
      const response = await exports.default.fetch("http://localhost/likes", { method: "POST" });
      expect(await response.text()).toContain("<button>42 likes</button>");
      expect(await kv.get("likes")).toBe("42");
    });`,
  "cron/index.ts": `
    import { QuorumKV } from "quorumkv";

    export default {
      async scheduled(controller, env) {
        await new QuorumKV(env.KV).deletePrefix("drafts/");
      },
    } satisfies ExportedHandler<{ KV: Fetcher }>;`,
};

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
  // The guide's other tests belong to the Worker of add-to-a-worker.md.
  const files = [...filesIn("test-routes-and-workers.md", "recipes.md")].filter(
    ([name]) => !workerExamples.has(name),
  );
  for (const [path, text] of [...Object.entries({ ...scaffold, ...application }), ...files]) {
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
