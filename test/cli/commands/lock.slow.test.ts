import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, expect, test } from "vitest";
import { QuorumKV } from "../../../src/client/index.ts";
import { onRealStores } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";

onRealStores();

const folder = mkdtempSync(join(tmpdir(), "quorumkv-cli-"));
afterAll(() => rmSync(folder, { recursive: true }));

const node = (script: string, ...args: readonly string[]) => [
  process.execPath,
  "-e",
  script,
  ...args,
];

/** Writes and deletes a key, so that a lock is not the first write to the namespace. */
async function useNamespace(cli: CliUnderTest): Promise<void> {
  await cli.output(["put", "earlier", "1"]);
  await cli.output(["del", "earlier"]);
}

test("runs a command with the token, returns its exit code, and releases the lock", async () => {
  const cli = new CliUnderTest();
  const file = join(folder, "token");
  const script =
    "fs.writeFileSync(process.argv[1], process.env.QUORUMKV_LOCK_TOKEN); process.exit(7)";
  const command = node(script, file, "--json", "-n");
  expect(await cli.run(["lock", "job", "--", ...command])).toMatchObject({
    code: 7,
    stderr: `quorumkv: this was the first write to the namespace ${cli.store.namespace}\n`,
  });
  expect(readFileSync(file, "utf8")).toBe("1");
  expect((await cli.run(["get", "job"])).code).toBe(3);
});

test("fails with 4 if another client holds the lock", async () => {
  const cli = new CliUnderTest();
  await cli.output(["put", "job", "held", "--ttl", "1h"]);
  const { code, stderr } = await cli.run(["lock", "job", "--wait", "0", "--", "true"]);
  expect([code, stderr]).toEqual([4, expect.stringMatching(/held.* like --wait 60s\n/)]);
});

test("fails at once with 4 if the key has a value that does not expire", async () => {
  const cli = new CliUnderTest();
  await cli.output(["put", "config", "data"]);
  const { code, stderr } = await cli.run(["lock", "config", "--", "true"]);
  expect([code, stderr]).toEqual([4, expect.stringContaining("does not expire")]);
  expect(await cli.output(["get", "config"])).toContain("data");
});

test("reports a command that cannot be started", async () => {
  const cli = new CliUnderTest();
  await useNamespace(cli);
  expect(await cli.run(["lock", "job", "--", join(folder, "none")])).toMatchObject({
    code: 127,
    stderr: expect.stringMatching(/^quorumkv: cannot run .*ENOENT/),
  });
  expect((await cli.run(["lock", "job", "--", folder])).code).toBe(126);
  expect(await cli.output(["ls"])).toBe("");
});

test("does not start the command if the lock has ended before", async () => {
  const cli = new CliUnderTest();
  await useNamespace(cli);
  // The response to the first renewal takes longer than the lock lasts.
  const fetch = async (url: string, init?: RequestInit) => {
    const response = await cli.fetch(url, init);
    if (init?.method !== "DELETE") await pause(init?.method === "PUT" ? 1000 : 400);
    return response;
  };
  const args = ["lock", "job", "--ttl", "1s", "--", join(folder, "none")];
  expect(await cli.run(args, { fetch })).toMatchObject({
    code: 4,
    stderr: expect.stringMatching(/^quorumkv: the command was not started: the lock could not be/),
  });
});

test("fails with 4 if the lock is gone when the command ends, although no renewal has shown it", async () => {
  const cli = new CliUnderTest();
  await useNamespace(cli);
  const flag = join(folder, "deleted");
  const script = "setInterval(() => fs.existsSync(process.argv[1]) && process.exit(0), 5)";
  const running = cli.run(["lock", "job", "--ttl", "1h", "--", ...node(script, flag)]);
  await expect.poll(async () => (await cli.run(["get", "job"])).code).toBe(0);
  const { fetch, store } = cli;
  const kv = new QuorumKV({ url: "http://store.test", namespace: store.namespace, fetch });
  const token = (await kv.entry("job"))!.createRevision;
  const lock = `http://store.test/v1/ns/${store.namespace}/locks/job?token=${token}`;
  expect((await fetch(lock, { method: "DELETE" })).ok).toBe(true);
  writeFileSync(flag, "");
  expect(await running).toMatchObject({ code: 4, stderr: expect.stringContaining("was lost") });
});

test("ends the command and its children when the lock is lost, before others get it", async () => {
  const cli = new CliUnderTest();
  await useNamespace(cli);
  const steps = join(folder, "steps");
  const countSteps = (): number => (existsSync(steps) ? readFileSync(steps).byteLength : 0);
  const child = `process.on("SIGTERM", () => {}); setInterval(() => fs.appendFileSync(${JSON.stringify(steps)}, "."), 5)`;
  const parent = `child_process.spawn(process.execPath, ["-e", ${JSON.stringify(child)}], { stdio: "ignore" }); setInterval(() => {}, 1000)`;
  const running = cli.run(["lock", "job", "--ttl", "3s", "--", ...node(parent)]);
  await expect.poll(countSteps).toBeGreaterThan(0);
  await cli.output(["del", "job"]);
  const { fetch, store } = cli;
  const kv = new QuorumKV({ url: "http://store.test", namespace: store.namespace, fetch });
  const next = kv.lock("job").then((lock) => ({ lock, steps: countSteps() }));
  expect(await running).toMatchObject({
    code: 4,
    stderr: expect.stringMatching(/^quorumkv: the command was ended: the lock was deleted/),
  });
  const acquired = await next;
  await new Promise((resolve) => setTimeout(resolve, 200));
  expect(countSteps()).toBe(acquired.steps);
  await acquired.lock.release();
});
