/** The directory of a local cluster: mistakes that are reported before it starts, and change nothing. */
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { checkOptions } from "../../src/cluster/foreground.ts";
import { startCluster } from "../../src/cluster/start.ts";
import { openStateFolder } from "../../src/cluster/state.ts";

let state: string;
beforeEach(() => {
  state = mkdtempSync(join(tmpdir(), "quorumkv-state-"));
});
afterEach(() => rmSync(state, { recursive: true }));

/** Writes a file below the directory. */
function write(path: string, text: string): void {
  mkdirSync(join(state, path, ".."), { recursive: true });
  writeFileSync(join(state, path), text);
}

const files = (): string[] =>
  readdirSync(state, { recursive: true, encoding: "utf8" }).toSorted((a, b) => (a < b ? -1 : 1));

test.each([false, true])("files of another program stay (fresh: %s)", async (fresh) => {
  write("storage/logs/laravel.log", "important");
  const before = files();
  await expect(startCluster({ state, fresh })).rejects.toThrow("files of another program");
  expect(files()).toEqual(before);
});

test.each([".DS_Store", "Thumbs.db"])("%s is not the file of another program", async (name) => {
  write(`storage/${name}`, "");
  const folder = await openStateFolder(state, 3, false);
  await folder.release();
  expect(files()).toContain("cluster.json");
});

test("npm start does not start an open cluster if npm has kept --auth", () => {
  const main = join(import.meta.dirname, "../../src/cluster/main.ts");
  const npm = { npm_config_user_agent: "npm/11", npm_lifecycle_event: "start" };
  // The invalid port ends a run that overlooks the option.
  const { stderr } = spawnSync(process.execPath, [main, "--port", "none"], {
    env: { ...npm, npm_config_auth: "true" },
    encoding: "utf8",
  });
  expect(stderr).toContain("npm run start -- --auth");
});

test("inside workerd, startCluster names the way that works there", async () => {
  vi.stubGlobal("navigator", { userAgent: "Cloudflare-Workers" });
  onTestFinished(() => void vi.unstubAllGlobals());
  await expect(startCluster({ state: "" })).rejects.toThrow("new QuorumKV(exports.Store(");
});

test.each(["", "[]", "null", '{"nodes":3}'])(
  "a cluster.json with %j is not overwritten",
  async (text) => {
    write("cluster.json", text);
    write("storage/do/quorumkv-Replica/a", "data");
    await expect(startCluster({ state, fresh: true })).rejects.toThrow("cluster.json is not of");
    expect(readFileSync(join(state, "cluster.json"), "utf8")).toBe(text);
    expect(files()).toContain("storage/do/quorumkv-Replica/a");
  },
);

test("data of a cluster with another number of replicas stays", async () => {
  write("cluster.json", '{"replicas":5,"process":null,"runtime":null}');
  await expect(startCluster({ state })).rejects.toThrow("holds a cluster of 5 replicas, not 3");
});

test("fresh deletes nothing if the port is taken", async () => {
  write("cluster.json", '{"replicas":3,"process":null,"runtime":null}');
  write("storage/do/quorumkv-Replica/a", "data");
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  const start = startCluster({ state, fresh: true, port });
  await expect(start).rejects.toThrow(`cannot serve port ${port}`);
  server.close();
  expect(files()).toContain("storage/do/quorumkv-Replica/a");
});

test("an empty option is no default", async () => {
  await expect(startCluster({ state: "", fresh: true })).rejects.toThrow("must not be empty");
  for (const name of ["state", "port", "replicas", "regions"]) {
    expect(() => checkOptions({ [name]: "" }), name).toThrow("empty");
  }
  expect(() => checkOptions({ allowHost: [""] })).toThrow("--allow-host");
});
