/** The packed file in a project with the Vite configuration of docs/guides/add-to-a-worker.md. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, inject, onTestFinished, test } from "vitest";
import { reservePort } from "../support/clusters/reserved-ports.ts";
import { withRetries } from "../support/clients/retrying-fetch.ts";
import { workerExamples } from "../support/manual/worker-examples.ts";
import { createProject, run, tools, userEnv } from "./user-project.ts";

const vite = "vite@8.4.6";
const plugin = "@cloudflare/vite-plugin@1.72.1";
const plugin2 = "@cloudflare/vite-plugin@2.4.0";

const token = "a-root-token-only-for-these-tests";
const headers = { Authorization: `Bearer ${token}` };
const viteProgram = "node_modules/vite/bin/vite.js";
const patience = { timeout: 120_000, interval: 200 };
const send = withRetries(fetch);

/** Creates a project with the guide's Worker for the HTTP API, and these further files of the guide. */
async function createViteProject(packages: string[], files: string[]): Promise<string> {
  const project = await createProject(inject("tarball"), vite, ...packages);
  for (const name of ["vite.config.ts", ...files])
    writeFileSync(join(project, name), workerExamples.get(name)!);
  writeFileSync(join(project, "index.ts"), workerExamples.get("api.ts")!);
  writeFileSync(join(project, "index.html"), "<!doctype html><title>Application</title>");
  writeFileSync(join(project, ".dev.vars"), `KV_ROOT_TOKEN=${token}\n`);
  return project;
}

/** Starts a server of Vite, which ends with the test. */
async function serve(project: string, command: "dev" | "preview") {
  const port = await reservePort();
  // The servers of concurrent tests would race for the inspector's default port.
  const config = join(project, "vite.config.ts");
  const source = readFileSync(config, "utf8");
  writeFileSync(config, source.replace("cloudflare()", "cloudflare({ inspectorPort: false })"));
  const args = [viteProgram, command, "--host", "127.0.0.1", "--port", `${port}`, "--strictPort"];
  const server = spawn(process.execPath, args, { cwd: project, env: userEnv() });
  const exit = once(server, "exit");
  const stop = async (): Promise<void> => {
    server.kill();
    await exit;
  };
  onTestFinished(stop);
  let log = "";
  for (const stream of [server.stdout, server.stderr]) stream.on("data", (text) => (log += text));
  await expect.poll(() => log, patience).toContain("Local");
  return { url: `http://127.0.0.1:${port}`, log: () => log, stop };
}

async function expectPutAndGet(url: string, body: string): Promise<void> {
  const key = `${url}/kv/v1/ns/default/keys/a`;
  const put = await send(key, { method: "PUT", headers, body });
  expect(put.ok, await put.text()).toBe(true);
  expect(await (await send(key, { headers })).text()).toBe(body);
}

async function statusOf(url: string): Promise<number> {
  const response = await fetch(url, { headers });
  await response.text();
  return response.status;
}

describe("Version 1 of the plugin", { tags: "long" }, () => {
  let project: string;

  beforeAll(async () => {
    const needed = tools.filter((name) => /^(?:wrangler|typescript)@/.test(name));
    project = await createViteProject([plugin, ...needed], ["wrangler.jsonc"]);
  });

  afterAll(() => rmSync(project, { recursive: true, force: true }));

  test("The configuration compiles as TypeScript", async () => {
    const options = "--ignoreConfig --strict --noEmit --skipLibCheck --module nodenext";
    await run(project, "npx", "tsc", ...options.split(" "), "vite.config.ts");
  });

  test("vite dev serves the store with its faults", async () => {
    const { url } = await serve(project, "dev");
    await expectPutAndGet(url, "dev");
    expect(await statusOf(`${url}/kv/_local`)).toBe(200);
  });

  test("vite build makes separate, minified modules, and vite preview serves them without faults", async () => {
    await run(project, process.execPath, viteProgram, "build");
    const folder = join(project, "dist/my_worker");
    const read = (name: string): string => readFileSync(join(folder, name), "utf8");
    const names = readdirSync(folder, { recursive: true, encoding: "utf8" });
    const modules = names.filter((name) => name.endsWith(".js")).map(read);
    expect(read("index.js").length).toBeLessThan(60_000);
    // The replica has the tables, and the edge has the errors of the HTTP API.
    const [replica, edge] = ["first_index", "no leader was found in time"].map((text) =>
      modules.filter((code) => code.includes(text)),
    );
    expect([replica!.length, edge!.length, replica![0] === edge![0]]).toEqual([1, 1, false]);
    // Without minification, a line has about 30 characters.
    const all = modules.join("");
    expect(all.length / all.split("\n").length).toBeGreaterThan(200);

    const { url } = await serve(project, "preview");
    await expectPutAndGet(url, "preview");
    expect(await statusOf(`${url}/kv/_local`)).toBe(404);
  });

  test.each(["quorumkv/worker", "quorumkv/dev-worker"])(
    "A reload of %s leaves one instance of each replica, and loses no write",
    async (entry) => {
      // Each edit gives the subclass a new identity, as a reload of all modules does for the base class.
      const program = `
      import { QuorumKV } from "quorumkv";
      import { Replica as Base } from "${entry}";
      export { Store } from "${entry}";

      const edition = crypto.randomUUID();
      export class Replica extends Base {
        constructor(ctx, env) {
          super(ctx, env);
          setInterval(() => console.log("alive", ctx.id.name, edition), 100);
        }
      }
      export default {
        async fetch(request, env, ctx) {
          const kv = new QuorumKV(ctx.exports.Store({ props: { namespace: "default" } }), { timeout: "60s" });
          // With this key, the client can retry the first write, which may time out on a slow machine.
          const count = await kv.increment("${entry}", 1, { idempotencyKey: crypto.randomUUID() });
          return Response.json({ edition, count });
        },
      };`;
      writeFileSync(join(project, "index.ts"), program);
      const config = workerExamples.get("vite.config.ts")!.replace("[devWorker]", "[]");
      writeFileSync(join(project, "vite.config.ts"), config);
      const { url, log } = await serve(project, "dev");
      const counts: number[] = [];
      const increment = async (): Promise<string> => {
        const response = await fetch(`${url}/events`);
        const body = await response.text();
        expect(response.status, `${body}\n${log().replaceAll(/^alive .*\n/gm, "")}`).toBe(200);
        const result = JSON.parse(body) as { edition: string; count: number };
        counts.push(result.count);
        return result.edition;
      };

      for (let reload = 0; reload < 3; reload++) {
        const old = await increment();
        appendFileSync(join(project, "index.ts"), "\n");
        while ((await Promise.all([increment(), increment(), increment()])).includes(old));
        await increment();
      }
      const edition = await increment();
      const start = log().length;
      const editions = () =>
        log()
          .slice(start)
          .match(/(?<=alive default\/\d+ )[\w-]{36}/g) ?? [];
      await expect.poll(() => editions().length, patience).toBeGreaterThan(30);

      // On a slow machine, the followers may replace a leader.
      const expected = /^(?:alive |.* is degraded, so a majority replaces it ).*\n/gm;
      expect(log().replaceAll(expected, "")).not.toMatch(/aborts|diverged|failed|error/i);
      expect(new Set(editions().slice(-15))).toEqual(new Set([edition]));
      expect(counts.toSorted((a, b) => a - b)).toEqual(counts.map((_, i) => i + 1));
    },
  );
});

test("Version 2 of the plugin serves and builds the store", { tags: "long" }, async () => {
  const project = await createViteProject([plugin2, "cf@1.6.0"], ["cloudflare.config.ts"]);
  onTestFinished(() => rmSync(project, { recursive: true, force: true }));
  await run(project, process.execPath, viteProgram, "build");
  for (const command of ["dev", "preview"] as const) {
    const { url, stop } = await serve(project, command);
    await expectPutAndGet(url, command);
    await stop();
  }
});
