// @module-tag long
/** Runs Workers without their secret in workerd. Each gets its first request through a binding, as a new isolate can. */
import { build } from "esbuild";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { describe, expect, onTestFinished, test } from "vitest";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { inRoot } from "../support/imports.ts";

/** Calls each entrypoint without props and with them, and returns the statuses. */
const caller = `export default {
  async fetch(request, env) {
    const statuses = {};
    for (const [name, binding] of Object.entries(env)) {
      const path = name.startsWith("Store") ? "/v1/ns/default/keys/a" : "/a";
      const response = await binding.fetch("http://store" + path);
      const isRefused = (await response.text()).includes("without its secret KV_ROOT_TOKEN");
      statuses[name] = isRefused ? "refused" : response.status;
    }
    return Response.json(statuses);
  },
};`;

async function start(contents: string, file: string, bindings = {}): Promise<Miniflare> {
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: inRoot("") },
    alias: { "quorumkv/worker": inRoot(file) },
    bundle: true,
    write: false,
    format: "esm",
    external: ["cloudflare:*"],
  });
  const toModules = (text: string) => [{ type: "ESModule", path: "worker.mjs", contents: text }];
  const serviceBindings = Object.fromEntries(
    ["Store", "WorkersKV"].flatMap((entrypoint) => [
      [entrypoint, { name: "store", entrypoint }],
      [`${entrypoint}WithProps`, { name: "store", entrypoint, props: { namespace: "default" } }],
    ]),
  );
  const store = {
    name: "store",
    routes: ["store/*"],
    bindings,
    compatibilityDate,
    modules: toModules(outputFiles[0]!.text),
    durableObjects: { REPLICA: { className: "Replica", useSQLite: true } },
  };
  const miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      handleStructuredLogs: () => {},
      workers: [{ compatibilityDate, modules: toModules(caller), serviceBindings }, store],
    } as never),
  );
  onTestFinished(() => miniflare.dispose());
  return miniflare;
}

async function statusesOf(contents: string, file: string, bindings = {}): Promise<unknown> {
  return (await (await start(contents, file, bindings)).dispatchFetch("http://caller/")).json();
}

const exporting = (names: string): string => `export ${names} from "quorumkv/worker";`;
const classes = exporting("{ Replica, Store, WorkersKV }");
const app = (options: string): string => `${classes}
  import { createApp } from "quorumkv/worker";
  const store = createApp(${options});
  export default { fetch: (request, env, ctx) => store.fetch(request, env, ctx) };`;

/** The key does not exist. */
const served = { Store: 404, WorkersKV: 404, StoreWithProps: 404, WorkersKVWithProps: 404 };
const refused = { ...served, Store: "refused", WorkersKV: "refused" };

describe.each(["src/package/worker.ts", "src/package/dev-worker.ts"])("With %s", (file) => {
  test.each([
    ["exports protectedWorker", classes + exporting("{ protectedWorker as default }")],
    ["exports the default", classes + exporting("{ default }")],
    ["has an app", app("")],
    ["has only opened its app", app("{ requireToken: false }")],
  ])("a Worker that %s serves only bindings with props", async (_, contents) => {
    expect(await statusesOf(contents, file)).toEqual(refused);
  });

  test.each([
    ["exports the default", classes + exporting("{ default }")],
    ["has an app", app("")],
  ])("a Worker that %s is open with OPEN_STORE", async (_, contents) => {
    expect(await statusesOf(contents, file, { OPEN_STORE: "on" })).toEqual(served);
  });
});

test("The Worker of this repository serves only bindings with props", async () => {
  const contents = classes + exporting("{ default }");
  expect(await statusesOf(contents, "src/worker.ts")).toEqual(refused);
});

test("An undefined field reaches the store through ctx.exports, and grants nothing", async () => {
  const contents = `${classes} export default {
    fetch: (request, env, ctx) => ctx.exports.Store({ props: { namespace: undefined } }).fetch(request),
  };`;
  const miniflare = await start(contents, "src/package/worker.ts");
  const response = await miniflare.dispatchFetch("http://store/v1/ns/default/keys/a");
  expect(await response.text()).toContain("namespace: must not be undefined");
});
