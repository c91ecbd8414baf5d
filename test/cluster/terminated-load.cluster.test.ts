/** A request that the runtime terminates while it loads code, as Cloudflare does at its CPU limit. */
import { join, relative } from "node:path";
import { build, type Plugin } from "esbuild";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { expect, onTestFinished, test } from "vitest";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { inRoot } from "../support/imports.ts";

/**
 * Local workerd has no CPU limit. The `abort` of an object also terminates JavaScript and keeps the isolate. A separate
 * module runs outside of its request, where `abort` is refused, and where `abortIsolate` has only that effect.
 */
const program = (isSplit: boolean): string => `
  import { abortIsolate, DurableObject } from "cloudflare:workers";
  import worker from "./worker.ts";

  let onMap;
  globalThis.Map = new Proxy(Map, { construct: (...all) => (onMap?.(), Reflect.construct(...all)) });

  export class Limited extends DurableObject {
    fetch(request) {
      onMap = () => ((onMap = undefined), ${isSplit} ? abortIsolate() : this.ctx.abort());
      return worker.fetch(request, this.env, this.ctx);
    }
  }

  export default {
    async fetch(request, env, ctx) {
      try {
        if (request.headers.has("Limited")) await env.LIMITED.getByName("a").fetch(request);
        else await worker.fetch(request, env, ctx);
        return new Response(globalThis.isolate ?? "served");
      } catch {
        return new Response(globalThis.isolate ?? "failed");
      }
    },
  };`;

/** The real `abortIsolate` would end the process of local workerd. */
const recordAbort: Plugin = {
  name: "record-abort",
  setup(esbuild) {
    esbuild.onResolve({ filter: /^cloudflare:workers$/ }, ({ path, importer }) =>
      importer === inRoot("src/worker.ts") ? { path, namespace: "spy" } : { external: true },
    );
    esbuild.onLoad({ filter: /^/, namespace: "spy" }, () => ({
      contents: `
        import { abortIsolate as real } from "cloudflare:workers";
        export { DurableObject, WorkerEntrypoint } from "cloudflare:workers";
        export const abortIsolate = () => { globalThis.isolate = real && "replaced"; };`,
    }));
  },
};

async function start(splitting: boolean) {
  const outdir = inRoot("out");
  const { outputFiles } = await build({
    stdin: { contents: program(splitting), resolveDir: inRoot("src") },
    outdir,
    bundle: true,
    splitting,
    format: "esm",
    write: false,
    plugins: [recordAbort],
  });
  const modules = outputFiles
    .toSorted(
      (a, b) =>
        Number(b.path === join(outdir, "stdin.js")) - Number(a.path === join(outdir, "stdin.js")),
    )
    .map(({ path, text }) => ({
      type: "ESModule" as const,
      path: relative(outdir, path),
      contents: text,
    }));
  const miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      handleStructuredLogs: () => {},
      modules,
      compatibilityDate,
      compatibilityFlags: ["enable_request_signal", "new_module_registry"],
      bindings: { OPEN_STORE: "on" },
      durableObjects: { LIMITED: "Limited" },
    }),
  );
  onTestFinished(() => miniflare.dispose());
  return async (path: string, headers = {}): Promise<string> =>
    (await miniflare.dispatchFetch(`http://store${path}`, { headers })).text();
}

test.each([
  ["one file", false],
  ["separate modules", true],
])("A Worker of %s gives up its isolate only after a terminated load", async (_, splitting) => {
  const whole = await start(splitting);
  const paths = ["/healthz", "/healthz", "/ui", "/openapi.json"];
  expect(await Promise.all(paths.map((path) => whole(path)))).toEqual(paths.map(() => "served"));

  const terminated = await start(splitting);
  expect(await terminated("/healthz", { Limited: "1" })).toBe("failed");
  expect(await terminated("/healthz")).toBe("replaced");
});
