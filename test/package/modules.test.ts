/** The store as separate modules, as wrangler bundles a project with the packed file. */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { SourceMap } from "node:module";
import { join } from "node:path";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { afterAll, beforeAll, expect, inject, onTestFinished, test } from "vitest";
import { projectFiles } from "../../src/cli/init/files.ts";
import { withRetries } from "../support/clients/retrying-fetch.ts";
import { createProject, root, run } from "./user-project.ts";

const program = `
import { QuorumKV } from "quorumkv";
import { createApp, Replica as Base } from "quorumkv/worker";
export { Store } from "quorumkv/worker";

const all = [];
let peerCalls = 0;
export class Replica extends Base {
  constructor(ctx, env) {
    super(ctx, env);
    all.push(this.counts);
  }
  callPeer(to, call) {
    peerCalls++;
    return super.callPeer(to, call);
  }
}

const store = createApp({ basePath: "/kv" });
export default {
  async fetch(request, env, ctx) {
    const { pathname } = new URL(request.url);
    if (pathname.startsWith("/kv/")) return store.fetch(request, env, ctx);
    if (pathname === "/subclass") return Response.json([peerCalls > 0, all.some(({ requests }) => requests > 0)]);
    if (pathname === "/stack") {
      const broken = { REPLICA: null, get KV_ROOT_TOKEN() { throw new Error(); } };
      return Promise.resolve(store.fetch(request, broken, ctx)).catch(({ stack }) => new Response(stack));
    }
    const kv = new QuorumKV(ctx.exports.Store({ props: { namespace: "default" } }), { timeout: "50s" });
    return Response.json(await kv.increment("visits"));
  },
};`;

let project: string;
let modules: readonly string[];

beforeAll(async () => {
  project = await createProject(inject("tarball"));
  const files = projectFiles({ name: "app", packedFile: "", devToken: "" });
  mkdirSync(join(project, "src"));
  writeFileSync(join(project, "src/index.ts"), program);
  writeFileSync(join(project, "wrangler.toml"), files["wrangler.toml"]!);
  const wrangler = join(root, "node_modules/wrangler/bin/wrangler.js");
  await run(project, process.execPath, wrangler, "deploy", "--dry-run", "--outdir", "out");
  const chunks = readdirSync(join(project, "out/quorumkv")).filter((name) => name.endsWith(".js"));
  modules = ["index.js", ...chunks.map((name) => `quorumkv/${name}`)];
});

afterAll(() => rmSync(project, { recursive: true, force: true }));

const read = (path: string): string => readFileSync(join(project, path), "utf8");

async function start(registry: string, bindings = {}) {
  const miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      modules: modules.map((path) => ({ type: "ESModule", path, contents: read(`out/${path}`) })),
      compatibilityDate: /^compatibility_date = "(.*)"/m.exec(read("wrangler.toml"))![1]!,
      compatibilityFlags: registry === "legacy" ? ["legacy_module_registry"] : [],
      durableObjects: { REPLICA: { className: "Replica", useSQLite: true } },
      bindings: { KV_ROOT_TOKEN: "a-root-token-only-for-these-tests", ...bindings },
    }),
  );
  onTestFinished(() => miniflare.dispose());
  const send = withRetries((url, init) => miniflare.dispatchFetch(url, init as never) as never);
  return async (path: string): Promise<string> => (await send(`http://app${path}`, {})).text();
}

test("The main module has the application and its client, and not the store", () => {
  expect(read("out/index.js").length).toBeLessThan(60_000);
});

test.each([
  ["new", "off"],
  ["new", "on"],
  ["legacy", "off"],
  ["legacy", "on"],
])(
  "Concurrent first requests succeed with the %s registry and batchers %s",
  async (registry, BATCHERS) => {
    const get = await start(registry, { BATCHERS });
    const [page, ...visits] = await Promise.all(["/kv/ui", "/", "/", "/"].map(get));
    expect([page!.includes("<html"), visits.toSorted()]).toEqual([true, ["1", "2", "3"]]);
    expect([await get("/"), await get("/subclass")]).toEqual(["4", "[true,true]"]);
  },
);

test("A stack trace leads to a source line", async () => {
  const stack = await (await start("new"))("/stack");
  const [, file, line, column] = /(quorumkv\/[\w-]+\.js):(\d+):(\d+)/.exec(stack)!;
  const map = new SourceMap(JSON.parse(read(`node_modules/quorumkv/dist/worker/${file}.map`)));
  expect(map.findOrigin(Number(line), Number(column))).toMatchObject({
    fileName: expect.stringMatching(/src\/edge\/access\/[\w-]+\.ts$/),
  });
});

test("quorumkv deploy names the folder of a package that is installed in a parent folder", async () => {
  const inner = join(project, "inner");
  for (const path of ["src", "wrangler.toml"])
    cpSync(join(project, path), join(inner, path), { recursive: true });
  const cli = join(project, "node_modules/quorumkv/dist/cli.js");
  await expect(run(inner, process.execPath, cli, "deploy", "--dry-run")).rejects.toThrow(
    'Set it to "../node_modules/quorumkv/dist/worker"',
  );
});
