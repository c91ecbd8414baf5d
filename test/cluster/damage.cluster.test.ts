/** Local cluster: the SQLite file of one replica in each namespace is damaged while the cluster is stopped. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { isInRange, type KeyRange } from "../../src/kv/key-range.ts";
import { eventually } from "../support/eventually.ts";
import { json, PatientClient } from "../support/clients/patient-client.ts";
import { patientTimers } from "../support/clusters/rolling-cluster.ts";

/** Long values have rows of their own, and the others fill several blocks. */
const values = Object.fromEntries([
  ["long", "long-value".repeat(500)],
  ...Array.from({ length: 100 }, (_, i) => [`key/${i}`, `value-${i}-`.padEnd(400, "x")]),
]) as Record<string, string>;

function query(file: string, statement: string): Record<string, unknown>[] {
  using database = new DatabaseSync(file);
  return database.prepare(statement).all();
}

function replaceText(file: string, text: string): void {
  const before = readFileSync(file, "latin1");
  expect(before.includes(text)).toBe(true);
  writeFileSync(file, before.replaceAll(text, text.toUpperCase()), "latin1");
}

function ruinPage(file: string): void {
  const [page] = query(file, "SELECT pgoffset FROM dbstat WHERE name = 'blocks'");
  const offset = Number(page!["pgoffset"]);
  writeFileSync(file, readFileSync(file).fill(0xff, offset, offset + 32));
}

interface Case {
  readonly namespace: string;
  readonly damage: (file: string) => unknown;
  readonly hitsFollower?: true;
  /** Set if reads may miss keys until a scan. */
  readonly losesKeys?: true;
}

const cases: readonly Case[] = [
  { namespace: "changed-value", damage: (file) => replaceText(file, "value-5") },
  { namespace: "changed-row", damage: (file) => replaceText(file, "long-value") },
  { namespace: "ruined-page", damage: ruinPage },
  { namespace: "lost-table", damage: (file) => query(file, "DROP TABLE log"), hitsFollower: true },
  {
    namespace: "lost-keys",
    damage: (file) => query(file, "DELETE FROM blocks WHERE map = 2"),
    losesKeys: true,
  },
];

/** The same damage in namespaces with one replica. */
const lonely = cases.map((each) => ({ ...each, namespace: `${each.namespace}-alone` }));

const state = mkdtempSync(join(tmpdir(), "quorumkv-damage-"));
const log: string[] = [];
/** The id of the damaged replica of each namespace. */
const victims = new Map<string, string>();
let cluster: Cluster;

async function start(): Promise<void> {
  const vars = { ...patientTimers, SLEEP_AFTER_MS: "300" };
  cluster = await startCluster({ state, vars, onLog: (line) => log.push(line) });
}

async function fill({ namespace, hitsFollower }: Case): Promise<void> {
  const client = new PatientClient(cluster.url, namespace);
  const isAlone = namespace.endsWith("-alone");
  if (isAlone) await client.succeed("PUT", "", '{"replicas":1}');
  const puts = Object.entries(values).map(([key, value]) => ({ op: "put", key, value }));
  await client.succeed("POST", "/txn", `{"then":${JSON.stringify(puts)}}`);
  // A compaction moves the values from the log into the tables.
  const { index } = await json<{ index: number }>(client.succeed("POST", "/compact"));
  await eventually(
    "the compaction is done",
    async () => (await client.send("POST", `/compact?index=${index}`)).status === 200,
  );
  const { leader } = await eventually("the namespace sleeps", async () => {
    const status = await cluster.status(namespace);
    return (isAlone || status.asleep) && status;
  });
  victims.set(namespace, hitsFollower && !isAlone ? String((Number(leader) % 3) + 1) : leader!);
}

function damageFiles(): void {
  const folder = join(state, "storage/do/quorumkv-Replica");
  for (const name of readdirSync(folder).filter((each) => each.endsWith(".sqlite"))) {
    const file = join(folder, name);
    // Closing the database also moves its write-ahead log into the file.
    if (query(file, "SELECT 1 FROM sqlite_master WHERE name = 'meta'").length === 0) continue;
    const [row] = query(file, "SELECT value FROM meta WHERE name = 'group'");
    if (row === undefined) continue;
    const { namespace, id } = JSON.parse(row["value"] as string) as {
      namespace: string;
      id: string;
    };
    if (victims.get(namespace) === id)
      [...cases, ...lonely].find((each) => each.namespace === namespace)!.damage(file);
  }
}

/** Returns the values of the first export that is complete. */
const exported = (client: PatientClient): Promise<Record<string, string>> =>
  eventually("an export is complete", async () => {
    const { body } = await client.succeed("GET", "/export");
    const lines = body
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    const entries = lines.filter((line) => "key" in line).map(({ key, value }) => [key, value]);
    return lines.at(-1).done === true && Object.fromEntries(entries);
  });

beforeAll(async () => {
  await start();
  await Promise.all([...cases, ...lonely].map(fill));
  await cluster.stop();
  damageFiles();
  await start();
});

afterAll(async () => {
  await cluster.stop();
  rmSync(state, { recursive: true, force: true });
});

test.concurrent.each(cases)(
  "[J1] $namespace reaches no client and no new member",
  async ({ namespace, losesKeys }) => {
    const client = new PatientClient(cluster.url, namespace);
    const victim = victims.get(namespace)!;
    for (const key of losesKeys ? [] : ["key/5", "long"])
      expect((await client.get(key)).body).toBe(values[key]);
    expect(await exported(client)).toEqual(values);
    // The follower notices its damage when a call starts it.
    await cluster.status(namespace);

    const departure = `replica ${namespace}/${victim} has left its group`;
    await eventually(departure, () => log.some((line) => line.includes(departure)));
    const { members } = await json<{ members: { id: string }[] }>(
      client.succeed("GET", "/cluster/members"),
    );
    expect(members.map(({ id }) => id)).toEqual(["1", "2", "3", "4"].filter((id) => id !== victim));
    await client.succeed("POST", "/cluster/leader", '{"replica":"4"}');
    expect(await exported(client)).toEqual(values);
  },
);

test.concurrent.each(lonely)(
  "[J7] $namespace is rebuilt from its salvage",
  async ({ namespace }) => {
    const client = new PatientClient(cluster.url, namespace);
    const salvage = await eventually("the replica has found its damage", async () => {
      await client.send("POST", "/cluster/check");
      const { status, body } = await client.send("GET", "/export?salvage=1");
      return status === 200 && body;
    });
    const lines = salvage
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    const kept = Object.fromEntries(lines.slice(1, -1).map(({ key, value }) => [key, value]));
    const { skipped } = lines.at(-1) as { skipped: KeyRange[] };
    const wrong = Object.keys(values).filter((key) => kept[key] !== values[key]);
    expect(wrong.filter((key) => !skipped.some((range) => isInRange(key, range)))).toEqual([]);
    // SQLite can neither read nor write the table with the ruined page.
    const discard = namespace.startsWith("ruined-page");
    if (!discard && !namespace.startsWith("lost-keys"))
      expect(kept["key/99"]).toBe(values["key/99"]);

    const confirm = "I accept that acknowledged writes may be lost";
    const body = JSON.stringify({ survivor: "1", lost: [], discard, confirm });
    await eventually("the rebuild has ended", async () => {
      await client.send("POST", "/cluster/rebuild", body);
      return (await client.send("GET", "/keys/a")).status === 404;
    });
    await client.succeed("PUT", "/keys/a", "1");
    expect(await exported(client)).toEqual({ ...kept, a: "1" });
  },
);

test("Only the damaged replicas have reported damage, each of them once", () => {
  const reported = log.flatMap((line) => /replica (\S+) IS DAMAGED/.exec(line)?.[1] ?? []);
  expect(reported.toSorted()).toEqual([...victims].map((name) => name.join("/")).toSorted());
});
