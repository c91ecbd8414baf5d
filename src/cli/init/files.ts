import packageJson from "../../../package.json" with { type: "json" };
import { compatibilityDate } from "../../cluster/runtime-version.ts";

/**
 * The tools of a new project, in the versions that this package is tested with. npm runs scripts with the
 * project's own Node.js, so that of the user may be older than the tools allow.
 */
const tools = ["@cloudflare/workers-types", "node", "typescript", "vitest", "wrangler"] as const;

export interface Project {
  /** The name of the package and of the Worker. */
  readonly name: string;
  /** The file with this package, in the folder of the project. */
  readonly packedFile: string;
}

/** Returns the files of a new project, by path. */
export const projectFiles = (project: Project): Readonly<Record<string, string>> => ({
  "package.json": `${JSON.stringify(describePackage(project), null, 2)}\n`,
  "wrangler.toml": wranglerToml(project.name),
  "tsconfig.json": tsconfig,
  ".gitignore": gitignore,
  "src/index.ts": worker,
  "src/visits.ts": visits,
  "src/env.d.ts": environment,
  "test/visits.test.ts": visitsTest,
});

function describePackage({ name, packedFile }: Project): object {
  const { devDependencies } = packageJson;
  return {
    name,
    private: true,
    type: "module",
    scripts: {
      dev: "wrangler dev",
      test: "vitest run",
      types: "tsc",
      deploy: "quorumkv deploy",
    },
    dependencies: { quorumkv: `file:${packedFile}` },
    devDependencies: Object.fromEntries(tools.map((tool) => [tool, devDependencies[tool]])),
    // npm asks about those of other packages.
    allowScripts: { esbuild: true, node: true, workerd: true },
  };
}

const wranglerToml = (name: string): string => `name = "${name}"
main = "src/index.ts"
compatibility_date = "${compatibilityDate}"
# Without this flag, a store acquires locks for clients that have gone.
compatibility_flags = ["enable_request_signal"]

# Each replica of the store is one Durable Object.
[[durable_objects.bindings]]
name = "REPLICA"
class_name = "Replica"

# Never edit this entry after the first deployment: add new ones below it.
[[migrations]]
tag = "v1"
new_sqlite_classes = ["Replica"]

# \`npm run deploy\` creates this token and prints it once. Without it, anyone could read and change all data, so
# wrangler refuses to deploy. \`npm run dev\` needs none.
[secrets]
required = ["KV_ROOT_TOKEN"]

[vars]
# The replicas of a new namespace are near its first client.
REGIONS = "auto"
# Other web pages may not use the store. "https://shop.example" allows those of one site, and "*" all.
CORS_ORIGINS = ""

[observability]
enabled = true
# Browsers send the tokens of their watches in the query string.
redact_query_string = true

[observability.logs]
enabled = true
# Otherwise Cloudflare logs, and bills, a line for each request and alarm of each replica.
invocation_logs = false
`;

const tsconfig = `{
  "compilerOptions": {
    "target": "es2024",
    "lib": ["es2024"],
    "types": ["@cloudflare/workers-types"],
    "module": "esnext",
    "moduleResolution": "bundler",
    "noEmit": true,
    "strict": true,
    "skipLibCheck": true
  },
  "include": ["src", "test"]
}
`;

const gitignore = `node_modules/
.wrangler/
.quorumkv/

# Local secrets
.dev.vars*
.env*
`;

const worker = `import { QuorumKV } from "quorumkv";
import { createApp } from "quorumkv/worker";
import { countVisit } from "./visits";

// wrangler.toml names Replica, and ctx.exports below contains Store.
export { Replica, Store } from "quorumkv/worker";

/** The dashboard, and the HTTP API for other programs. */
const store = createApp({ basePath: "/kv" });

export default {
  async fetch(request, env, ctx) {
    const { pathname } = new URL(request.url);
    if (pathname.startsWith("/kv/")) return store.fetch(request, env, ctx);
    if (pathname !== "/") return new Response("Not found\\n", { status: 404 });
    // This Worker needs no token: the props grant it all rights in one namespace.
    const binding = ctx.exports.Store({ props: { namespace: "default" } });
    // cf has the location of the client, near which the store creates and reads its replicas.
    const kv = new QuorumKV(binding, { cf: request.cf });
    const page = \`<h1>Visit \${await countVisit(kv)}</h1><a href="/kv/ui">Dashboard</a>\\n\`;
    return new Response(page, { headers: { "Content-Type": "text/html; charset=utf-8" } });
  },
} satisfies ExportedHandler<Env>;
`;

const visits = `import type { QuorumKV } from "quorumkv";

/** Returns the number of this visit. No visit is lost or counted twice. */
export async function countVisit(kv: QuorumKV): Promise<number> {
  const { results } = await kv.txn().increment("visits").commit();
  const [visits] = results;
  return visits?.op === "increment" ? visits.value : 0;
}
`;

const environment = `import type { StoreEnv } from "quorumkv/worker";

declare global {
  /** The bindings and variables of wrangler.toml. Add your own here. */
  interface Env extends StoreEnv {}

  namespace Cloudflare {
    /** The type of \`ctx.exports\`. */
    interface GlobalProps {
      mainModule: typeof import("./index");
    }
  }
}
`;

const visitsTest = `import { QuorumKV } from "quorumkv";
import { type Cluster, startCluster } from "quorumkv/testing";
import { afterAll, beforeAll, expect, test } from "vitest";
import { countVisit } from "../src/visits";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster();
}, 60_000);
afterAll(() => cluster.stop());

test("no visit is lost when the leader fails", { timeout: 60_000 }, async () => {
  const kv = new QuorumKV({ url: cluster.url });
  expect(await countVisit(kv)).toBe(1);
  const { leader } = await cluster.status();
  await cluster.kill(leader!);
  expect(await countVisit(kv)).toBe(2);
});
`;
