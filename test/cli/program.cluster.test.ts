// @module-tag long
/** Commands for namespaces, tokens and replicas, and those that get signals, with a cluster of `dev`. */
import { type ChildProcess, spawn } from "node:child_process";
import { mkdir, mkdtemp, readdir, rm } from "node:fs/promises";
import { request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { CliUnderTest } from "./cli-under-test.ts";
import { eventually, maxWaitMs } from "../support/eventually.ts";
import { createNamespaces } from "../support/clients/retrying-fetch.ts";

const main = join(import.meta.dirname, "../../src/cli/main.ts");
const rootToken = "root-token-of-this-test-with-40-characters";

interface Running {
  readonly child: ChildProcess;
  /** Resolves with the match when the output contains the pattern. */
  readonly printed: (pattern: RegExp) => Promise<RegExpExecArray>;
  readonly ended: Promise<{
    readonly code: number | null;
    readonly stdout: string;
    readonly stderr: string;
  }>;
}

let folder: string;
let cluster: Running;
/** The settings of the commands. */
let variables: Record<string, string>;

function start(args: readonly string[], env: Readonly<Record<string, string>> = {}): Running {
  const child = spawn(process.execPath, [main, ...args], {
    env: { ...process.env, ...variables, ...env },
    stdio: ["ignore", "pipe", "pipe"],
  });
  let [stdout, stderr] = ["", ""];
  child.stdout.on("data", (chunk: Buffer) => (stdout += chunk.toString()));
  child.stderr.on("data", (chunk: Buffer) => (stderr += chunk.toString()));
  const ended = new Promise<Awaited<Running["ended"]>>((resolve) =>
    child.on("close", (code) => resolve({ code, stdout, stderr })),
  );
  const printed = (pattern: RegExp) =>
    new Promise<RegExpExecArray>((resolve, reject) => {
      const check = () => {
        const found = pattern.exec(stdout);
        if (found) resolve(found);
      };
      child.stdout.on("data", check);
      check();
      void ended.then(() =>
        reject(new Error(`ended without ${String(pattern)}:\n${stdout}${stderr}`)),
      );
    });
  return { child, printed, ended };
}

const cli = new CliUnderTest();

/** Runs a command in this process, which is faster. */
const run = (...args: readonly string[]) => cli.run(args, { env: variables, fetch });
const output = (...args: readonly string[]) => cli.output(args, { env: variables, fetch });

const create = (name: string) => createNamespaces(variables["QUORUMKV_URL"]!, [name], rootToken);

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "quorumkv-cli-"));
  variables = { KV_ROOT_TOKEN: rootToken };
  const hosts = ["--allow-host", "kv.example", "--allow-host", "a.example,b.example"];
  cluster = start(["dev", "--port", "0", "--state", folder, "--auth", ...hosts]);
  const [, url] = await cluster.printed(/on (http:\S+), ready/);
  variables = {
    QUORUMKV_URL: url!,
    QUORUMKV_TOKEN: rootToken,
    QUORUMKV_NAMESPACE: "shop",
  };
});

afterAll(async () => {
  cluster.child.kill("SIGINT");
  expect((await cluster.ended).code).toBe(0);
  await rm(folder, { recursive: true });
});

test("namespaces, values and tokens", async () => {
  expect(await output("ns", "create", "shop", "--history", "1h")).toMatch(/^history +3600 s$/m);
  expect(await output("ns", "create", "shop", "--history", "none", "--yes")).toMatch(
    /^history +none$/m,
  );
  await output("put", "cart/1", "käse");
  expect(await output("get", "cart/1")).toBe("käse");
  expect((await run("get", "none")).code).toBe(3);

  const { token, id } = JSON.parse(
    await output("token", "create", "--can", "read", "--prefix", "cart/", "--json"),
  );
  expect(await output("get", "cart/1", "--token", token)).toBe("käse");
  expect(await run("put", "cart/1", "x", "--token", token)).toMatchObject({ code: 1, stdout: "" });
  await output("token", "revoke", id);
  expect(await output("token", "list")).toBe(`${id}\n`);

  await create("other");
  await output("put", "-n", "other", "a", "1");
  expect(await output("ns", "list")).toBe("default\nother\nshop\n");
  expect((await run("ns", "delete", "other", "--confirm", "shop")).code).toBe(2);
  await output("ns", "delete", "other", "--confirm", "other");
  expect((await run("ns", "show", "other")).code).toBe(3);
});

test("browsers may use the local store only under allowed names, and other clients under any", async () => {
  const { port } = new URL(variables["QUORUMKV_URL"]!);
  const statusOf = (path: string, host: string, headers: object) =>
    new Promise<number>((resolve, reject) => {
      const sent = request({ host: "127.0.0.1", port, path, headers: { Host: host, ...headers } });
      sent.on("response", (response) => resolve(response.resume().statusCode!));
      sent.on("error", reject).end();
    });
  const browser = { "User-Agent": "Mozilla/5.0" };
  for (const host of ["evil.example", `evil.example:${port}`]) {
    for (const path of ["/", "/ui", "/livez", "/_local", "/v1/ns", "/v1/ns/shop/keys/a", "//"]) {
      expect(await statusOf(path, host, browser), path).toBe(403);
    }
    const socket = { Connection: "Upgrade", Upgrade: "websocket", Origin: `http://${host}` };
    expect(await statusOf("/v1/ns/shop/watch", host, socket)).toBe(403);
    expect(await statusOf("/livez", host, { "User-Agent": "curl/8.0" })).toBe(200);
  }
  for (const host of ["kv.example", "a.example:80", "b.example", "localhost", "127.0.0.1"]) {
    expect(await statusOf("/livez", host, browser), host).toBe(200);
  }
});

test("replicas", async () => {
  expect(await output("cluster", "members")).toBe(
    "id  region  role   replaces\n1   local   voter\n2   local   voter\n3   local   voter\n",
  );
  const leader = await eventually(
    "a leader is known",
    async () => JSON.parse(await output("cluster", "status", "--json")).leader as string | null,
  );
  const next = leader === "1" ? "2" : "1";
  expect((await run("cluster", "transfer", next)).stderr).toBe(
    `quorumkv: replica ${next} in local is the leader\n`,
  );
  expect(await output("cluster", "status")).toMatch(new RegExp(`^${next} +local +leader`, "m"));
  // A change can take longer than the response.
  const members = () => output("cluster", "members");
  await output("cluster", "add", "--region", "local");
  await expect.poll(members).toContain("\n4   local   voter\n");
  await output("cluster", "remove", "4");
  await expect.poll(members).not.toContain("\n4");
});

test("migrate copies a namespace with a token, through the REST API of Workers KV", async () => {
  await create("old");
  await output("-n", "old", "put", "a/b", "1", "--metadata", '{"by":"é"}');
  await output("-n", "old", "put", "large", "--file", main.replace("main.ts", "run.ts"));
  const env = {
    ...variables,
    CLOUDFLARE_API_BASE_URL: `${variables["QUORUMKV_URL"]}/client/v4`,
    CLOUDFLARE_ACCOUNT_ID: "any",
    CLOUDFLARE_API_TOKEN: rootToken,
  };
  const state = join(folder, "migration.json");
  const args = ["-n", "new", "migrate", "--from-kv", "old", "--state", state];
  const { code, stderr } = await cli.run(args, { env, fetch });
  expect([code, stderr]).toEqual([0, "quorumkv: copied 2 keys, deleted 0, compared 2\n"]);
  const content = async (name: string) =>
    (await output("-n", name, "export")).split("\n").slice(1, -2);
  expect(await content("new")).toEqual(await content("old"));
});

test("a watch prints changes until it is interrupted", async () => {
  const watch = start(["watch", "--prefix", "w/", "--from", "0"]);
  await output("put", "w/1", "one");
  await watch.printed(/^\d+\tput\tw\/1\tone$/m);
  watch.child.kill("SIGINT");
  expect((await watch.ended).stderr).toBe("");
});

test("lock passes signals on, and releases the lock", async () => {
  const script =
    'process.on("SIGTERM", () => process.exit(9)); console.log("started"); setInterval(() => {}, 1000)';
  const lock = start(["lock", "job", "--", process.execPath, "-e", script]);
  await lock.printed(/started/);
  expect((await run("lock", "job", "--wait", "0", "--", "true")).code).toBe(4);
  lock.child.kill("SIGTERM");
  expect(await lock.ended).toEqual({ code: 9, stdout: "started\n", stderr: "" });
  expect((await run("get", "job")).code).toBe(3);
});

describe("demo", () => {
  let temporary: string;

  beforeAll(async () => {
    temporary = join(folder, "temporary");
    await mkdir(temporary);
  });

  // Not even the runtime leaves a file.
  afterEach(async () => expect(await readdir(temporary)).toEqual([]));

  test("reports the loss of a leader, and keeps the cluster until Ctrl-C", async () => {
    const demo = start(["demo", "--keep", "--json"], { TMPDIR: temporary });
    const result = JSON.parse((await demo.printed(/^{.*}$/m))[0]);
    expect(result).toMatchObject({ failed: 0, lost: 0 });
    expect(["1", "2", "3"].filter((id) => id !== result.oldLeader)).toContain(result.newLeader);
    expect(result.acknowledged).toBeGreaterThan(0);
    expect(result.longestGapMs).toBeGreaterThanOrEqual(result.failoverGapMs);
    demo.child.kill("SIGINT");
    const { code, stderr } = await demo.ended;
    expect(code).toBe(0);
    expect(stderr).toContain(`replica ${result.oldLeader}, the leader, was killed\n`);
    expect(stderr).toContain(`replica ${result.newLeader} is the new leader\n`);
    expect(stderr).toContain(`All ${result.acknowledged} acknowledged writes can be read`);
  });

  test("can be interrupted while it writes", async () => {
    const demo = start(["demo"], { TMPDIR: temporary });
    const [, url] = await demo.printed(/^Dashboard: (http:\S+)/m);
    expect((await fetch(url!)).status).toBe(200);
    demo.child.kill("SIGINT");
    expect(await demo.ended).toMatchObject({ code: 130, stderr: "" });
    await expect(fetch(url!)).rejects.toThrow();
  });
});

test("init leaves no temporary files when it is interrupted", async () => {
  const temporary = join(folder, "init");
  await mkdir(temporary);
  const init = start(["init", join(folder, "my-app")], { TMPDIR: temporary });
  const packed = async () => (await readdir(temporary)).length;
  await expect.poll(packed, { timeout: maxWaitMs }).toBeGreaterThan(0);
  init.child.kill("SIGINT");
  expect(await init.ended).toMatchObject({ code: 130, stdout: "" });
  expect(await packed()).toBe(0);
});

test.each(["SIGINT", "SIGHUP"] as const)(
  "after %s, verify deletes its namespace",
  async (signal) => {
    const verify = start(["verify", "--requests", "100000", "--time", "10m"]);
    const names = () => output("ns", "list", "--prefix", "verify-");
    await expect.poll(names, { timeout: maxWaitMs }).not.toBe("");
    // The terminal has ended, so its messages are lost.
    if (signal === "SIGHUP") verify.child.stderr!.destroy();
    // npx repeats the signal of a terminal.
    verify.child.kill(signal);
    verify.child.kill(signal);
    const { code, stdout, stderr } = await verify.ended;
    expect([code, stdout]).toEqual([signal === "SIGINT" ? 130 : 129, ""]);
    if (signal === "SIGINT")
      expect(stderr).toMatch(/If that is interrupted too, run: quorumkv --url/);
    expect(await names()).toBe("");
  },
);

test("after Ctrl-C during its idle time, verify --cold deletes its namespace", async () => {
  const verify = start(["verify", "--cold", "--idle", "60m"]);
  let stderr = "";
  verify.child.stderr!.on("data", (chunk: Buffer) => (stderr += chunk.toString()));
  await expect.poll(() => stderr, { timeout: maxWaitMs }).toContain("before the cold write");
  const names = (): Promise<string> => output("ns", "list", "--prefix", "verify-");
  expect(await names()).not.toBe("");
  verify.child.kill("SIGINT");
  expect(await verify.ended).toMatchObject({ code: 130, stdout: "" });
  expect(await names()).toBe("");
});
