// @module-tag long
/** Local cluster: backups in a bucket, and the commands of the manual that set up, restore and remove a store. */
import { randomBytes } from "node:crypto";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { CliUnderTest } from "../cli/cli-under-test.ts";
import { settled } from "../support/clusters/cluster-status.ts";
import { HttpApi } from "../support/clients/http-api.ts";

const docs = join(import.meta.dirname, "../../docs/guides");
const cli = new CliUnderTest();
let state: string;
let cluster: Cluster;

const start = () => startCluster({ replicas: 3, backups: true, state });

beforeAll(async () => {
  state = await mkdtemp(join(tmpdir(), "quorumkv-backups-"));
  cluster = await start();
});

afterAll(async () => {
  await cluster.stop();
  await rm(state, { recursive: true });
});

type Environment = Readonly<Record<string, string>>;

/** Runs a line of a shell: a command, two with `&&`, or a loop over the output of another. */
async function runLine(
  line: string,
  env: Environment = { QUORUMKV_URL: cluster.url },
): Promise<string> {
  const [, first, second] = /^(.+?) && (.+)$/.exec(line) ?? [];
  if (first !== undefined && second !== undefined)
    return (await runLine(first, env)) + (await runLine(second, env));
  const [, list, body] = /^for ns in \$\((.+)\); do (.+); done$/.exec(line) ?? [];
  if (list !== undefined && body !== undefined) {
    const names = (await runLine(list, env)).trim().split("\n");
    for (const name of names) await runLine(body.replace("$ns", name), env);
    return "";
  }
  const [program, ...args] = Array.from(
    line.matchAll(/"([^"]*)"|(\S+)/g),
    ([, quoted, plain]) => quoted ?? plain!,
  );
  expect(program).toBe("quorumkv");
  const inTemporaryFolder = args.map((arg) => (arg.endsWith(".ndjson") ? join(state, arg) : arg));
  return cli.output(inTemporaryFolder, { env, fetch });
}

/** Runs the first commands of a section, as they are written there unless `adapt` changes them. */
async function follow(
  page: string,
  section: string,
  env?: Environment,
  adapt = (line: string) => line,
): Promise<string> {
  const text = await readFile(join(docs, page), "utf8");
  const [, commands = ""] = new RegExp(`## ${section}\n[^]*?\`\`\`sh\n([^]*?)\`\`\``).exec(text)!;
  let output = "";
  for (const line of commands.trim().split("\n")) output += await runLine(adapt(line), env);
  return output;
}

const valuesOf = async (namespace: string): Promise<unknown> => {
  const { json } = await new HttpApi(cluster.url, namespace).send("GET", "/keys?values");
  return (json as { keys: { name: string; value: string }[] }).keys.map(
    ({ name, value }) => `${name}=${value}`,
  );
};

test("A backup of the cron trigger is restored as in the manual, also after losses", async () => {
  const shop = new HttpApi(cluster.url, "shop");
  const settings = { regions: ["weur", "enam", "apac"], replicas: 3, history: 3600 };
  await shop.send("PUT", "", JSON.stringify(settings));
  const inWorkersKv = "/client/v4/accounts/any/storage/kv/namespaces";
  await shop.ask("PUT", `${inWorkersKv}/shop`, JSON.stringify({ title: "Our shop" }));
  await shop.put("a", "1");
  await shop.put("b", "1");
  await new HttpApi(cluster.url, "eu.orders").put("c", "1");
  expect((await shop.ask("POST", "/_local/cron")).status).toBe(200);
  await shop.put("a", "2");
  await shop.delete("b");

  expect(await follow("backups.md", "Restore")).toMatch(/Z-2 +2 +0\.\d KB/);
  expect(await valuesOf("shop-copy")).toEqual(["a=1", "b=1"]);
  expect(await valuesOf("shop")).toEqual(["a=2"]);
  await follow("backups.md", "Replace the keys of a namespace");
  expect(await valuesOf("shop")).toEqual(["a=1", "b=1"]);
  await follow("backups.md", "Verify a backup");
  expect((await runLine("quorumkv ns list")).split("\n")).toEqual([
    "eu.orders",
    "shop",
    "shop-copy",
    "",
  ]);

  // The first two replicas.
  await shop.put("a", "3");
  await settled({ status: () => cluster.status("shop") });
  const [first, second, third] = (await cluster.status("shop")).replicas.map(({ id }) => id);
  for (const id of [first!, second!]) await cluster.kill(id);
  await follow("disaster-recovery.md", "The quorum is lost permanently", undefined, (line) =>
    line.replace("--survivor 3 --lost 1,2", `--survivor ${third} --lost ${first},${second}`),
  );
  expect(await valuesOf("shop")).toEqual(["a=1", "b=1"]);
  const reachableReplicas = async () =>
    (await cluster.status("shop")).replicas.filter(({ reachable }) => reachable);
  await expect.poll(reachableReplicas).toHaveLength(3);
  expect((await shop.put("a", "4")).status).toBe(200);

  // All objects of the store.
  await cluster.stop();
  await rm(join(state, "storage/do"), { recursive: true });
  cluster = await start();
  expect(await valuesOf("shop")).toEqual([]);
  await follow("disaster-recovery.md", "Loss of the store");
  expect(await valuesOf("shop")).toEqual(["a=1", "b=1"]);
  const { json } = await new HttpApi(cluster.url, "shop").send("GET", "");
  expect(json).toMatchObject(settings);
  expect((await new HttpApi(cluster.url, "shop").ask("GET", inWorkersKv)).text).toContain(
    '"title":"Our shop"',
  );
  expect(await valuesOf("eu.orders")).toEqual(["c=1"]);
});

test("After a backup was restored, only the payments that it lacks are applied again", async () => {
  const bank = new HttpApi(cluster.url, "bank");
  const payAll = async (...ids: string[]): Promise<unknown> => {
    const body = JSON.stringify({ then: [{ op: "increment", key: "balance", by: 1 }] });
    for (const id of ids)
      expect((await bank.send("POST", "/txn", body, { "Idempotency-Key": id })).status).toBe(200);
    return valuesOf("bank");
  };
  await payAll("first");
  await runLine("quorumkv backup create -n bank");
  await payAll("second");
  await runLine("quorumkv backup restore -n bank --confirm bank");
  expect(await payAll("first")).toEqual(["balance=1"]);
  expect(await payAll("second", "second")).toEqual(["balance=2"]);
});

test("The commands of the guide to production work in a store with access control", async () => {
  const token = "a-root-token-only-for-these-tests";
  const store = await startCluster({
    backups: true,
    vars: { KV_ROOT_TOKEN: token },
  });
  onTestFinished(() => store.stop());
  const root = { QUORUMKV_URL: store.url, QUORUMKV_TOKEN: token };
  const followGuide = (section: string) => follow("go-to-production.md", section, root);

  await followGuide("Create the namespaces");
  expect(await runLine("quorumkv cluster members -n shop", root)).toMatch(/weur[^]*eeur[^]*enam/);
  const created = await followGuide("Give each client its permissions");
  const client = { ...root, QUORUMKV_TOKEN: created.trim() };
  await runLine("quorumkv put -n shop cart/42 shoes", client);
  await expect(runLine("quorumkv backup create -n shop", client)).rejects.toThrow("admin");
  expect(await followGuide("Keep a history")).toMatch(/history +86400 s/);
  await followGuide("Turn on backups");
  await follow("erase-data.md", "Remove a store", root);
  expect(await readFile(join(state, "shop.ndjson"), "utf8")).toContain("shoes");
  expect(await runLine("quorumkv ns list", root)).toBe("");
});

test.each([
  ["long", randomBytes(750_000).toString("base64")],
  ["well compressed", "x".repeat(1_000_000)],
])("Other requests are answered during a backup of %s values and its restore", async (_, value) => {
  const large = new HttpApi(cluster.url, "large");
  for (let n = 0; n < 12; n++) expect((await large.put(`k${n}`, value)).status).toBeLessThan(300);
  /** Runs a command, and counts the requests that are answered meanwhile. */
  const run = async (command: string): Promise<{ output: string; answers: number }> => {
    const end = new AbortController();
    let answers = 0;
    const askRepeatedly = async (): Promise<void> => {
      for (; !end.signal.aborted; answers++) await large.get("other");
    };
    const running = runLine(`quorumkv --namespace large backup ${command} --json`);
    const [output] = await Promise.all([running.finally(() => end.abort()), askRepeatedly()]);
    return { output, answers };
  };
  const backup = await run("create");
  expect(JSON.parse(backup.output)).toMatchObject({ count: 12 });
  const restore = await run("restore --confirm large");
  expect(JSON.parse(restore.output)).toMatchObject({ imported: 12 });
  expect(Math.min(backup.answers, restore.answers)).toBeGreaterThan(5);
});
