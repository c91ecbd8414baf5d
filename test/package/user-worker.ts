/** Workers of users, with a service binding `KV` to a store. */
import { build, type BuildOptions } from "esbuild";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";

export interface UserWorker {
  /** The file with its handlers. */
  readonly entry: string;
  /** The URL of the cluster. */
  readonly store: string;
  readonly vars?: Readonly<Record<string, string>>;
  /** Replacements for names of modules. */
  readonly alias?: NonNullable<BuildOptions["alias"]>;
}

const server = {
  host: "127.0.0.1",
  port: 0,
  cf: false,
  // Some packages log each request.
  handleStructuredLogs: () => {},
};

/** Bundles a Worker, and returns its settings, which give it no network. */
async function bundle(entry: string, alias: UserWorker["alias"] = {}) {
  const { outputFiles } = await build({
    entryPoints: [entry],
    alias,
    bundle: true,
    write: false,
    format: "esm",
    target: "es2025",
    conditions: ["workerd", "worker", "browser"],
    external: ["node:*", "cloudflare:*"],
    logLevel: "error",
  });
  return {
    compatibilityDate,
    modules: [{ type: "ESModule" as const, path: "worker.mjs", contents: outputFiles[0]!.text }],
    outboundService: () => new Response("this test has no network", { status: 502 }),
  };
}

/** Starts a Worker whose binding leads to a local cluster. */
export async function startUserWorker(worker: UserWorker): Promise<Miniflare> {
  const address = new URL(worker.store).host;
  return new Miniflare(
    convertV4MiniflareOptions({
      ...server,
      ...(await bundle(worker.entry, worker.alias)),
      compatibilityFlags: ["nodejs_compat"],
      bindings: worker.vars ?? {},
      serviceBindings: { KV: { external: { address, http: {} } } },
    }),
  );
}

/** Starts a Worker beside the Worker of a store with access control, so that only the props grant permissions. */
export async function startWithStore(
  entry: string,
  storeEntry: string,
  props: Record<string, string | string[]>,
): Promise<Miniflare> {
  const user = {
    ...(await bundle(entry)),
    name: "user",
    serviceBindings: { KV: { name: "store", entrypoint: "Store", props } },
  };
  const store = {
    ...(await bundle(storeEntry)),
    name: "store",
    compatibilityFlags: ["enable_request_signal"],
    bindings: { KV_ROOT_TOKEN: "a-root-token-only-for-these-tests" },
    durableObjects: { REPLICA: { className: "Replica", useSQLite: true } },
  };
  return new Miniflare(convertV4MiniflareOptions({ ...server, workers: [user, store] }));
}
