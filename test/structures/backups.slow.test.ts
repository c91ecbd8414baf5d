/** Exports, backups and restores of collections and queues, and the limits that the manual names. */
import { expect, test } from "vitest";
import { z } from "zod";
import type { QuorumKV } from "../../src/client/index.ts";
import { collection, transact } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { fetchInWorld, runInWorld } from "../cli/cli-in-world.ts";
import { MemoryBucket } from "../support/edge/memory-bucket.ts";
import { codeOf, type Store, withStore } from "./store.ts";

const User = z.object({ email: z.string(), team: z.string() });
const users = collection("users", User, {
  unique: { email: (user) => user.email },
  index: { team: (user) => [user.team, -1.5] },
});
const mails = queue("mails", z.string(), { timeout: "60s" });
const doomed = queue("mails", z.string(), { retries: [] });

const odd = [" ", "a b", "\0\t\r\n\x7f", "😀", "é\u2028\uFFFF", ".", "..", "a/../b", '%20"\\!'];

/** Writes records, and a job in each state. Returns the receipt of the running job. */
async function fill(kv: QuorumKV): Promise<string> {
  for (const text of odd) await users(kv).put(text, { email: text, team: text });
  await users(kv).put("guest", { email: "guest", team: "guests" }, { ttl: "80s" });
  await mails(kv).enqueue("dead");
  await doomed(kv).fail((await mails(kv).claim())!.receipt, "no mailbox");
  await mails(kv).enqueue("running");
  const { receipt } = (await mails(kv).claim())!;
  await mails(kv).enqueue("delayed", { delay: "70s" });
  await mails(kv).enqueue("waiting", { once: "😀 ." });
  return receipt;
}

/** Changes records, entries and jobs of `fill`. */
async function change(kv: QuorumKV, receipt: string): Promise<void> {
  await users(kv).delete("😀");
  await users(kv).put("thief", { email: "😀", team: "thieves" });
  await users(kv).put("a b", { email: "moved", team: "moved" });
  await mails(kv).ack(receipt);
  await mails(kv).claim();
}

/** Runs a command that must succeed, and returns its output. */
async function cli({ world }: Store, args: string | string[], input = ""): Promise<string> {
  const { code, stdout, stderr } = await runInWorld(world, args, { stdin: [input] });
  expect(code, stderr).toBe(0);
  return stdout;
}

/** Returns the lines of the keys in an export. */
const keysOf = (file: string): string[] => file.trimEnd().split("\n").slice(1, -1);

/** Returns a time that `--at` accepts, with no write near it. */
async function quietTime({ world }: Store): Promise<string> {
  await world.pause(2000);
  const time = new Date(Date.now()).toISOString();
  await world.pause(2000);
  return time;
}

const withBackups = (work: (store: Store) => Promise<void>): Promise<void> =>
  withStore(
    async (store) => {
      await cli(store, "ns create shop --history 24h");
      await work(store);
    },
    { backups: new MemoryBucket().binding },
  );

const namesOf = async (kv: QuorumKV, prefix: string): Promise<string[]> =>
  (await Array.fromAsync(kv.keys({ prefix: prefix || null }))).map(({ name }) => name);

/** Each record is in both indexes, no entry is left over, and each job has one receipt and its data. */
async function expectConsistent(kv: QuorumKV): Promise<void> {
  const { items } = await users(kv).list({ limit: 1000 });
  const byTeam = (await users(kv).list({ index: "team", limit: 1000 })).items;
  expect(byTeam.map(({ id }) => id).toSorted()).toEqual(items.map(({ id }) => id).toSorted());
  const found = await Promise.all(items.map(({ value }) => users(kv).find("email", value.email)));
  expect(found).toEqual(items);
  expect(await kv.count({ prefix: "users:unique/" })).toBe(items.length);
  expect(await kv.count({ prefix: "users:index/" })).toBe(items.length);
  const ids = async (prefix: string) =>
    (await namesOf(kv, prefix)).map((name) => name.split("/").at(-1)!).toSorted();
  expect(await ids("mails:due/")).toEqual(await ids("mails:data/"));
}

async function drained(kv: QuorumKV): Promise<string[]> {
  const jobs: string[] = [];
  await mails(kv).drain(({ data, attempt }) => void jobs.push(`${data} ${attempt}`));
  return jobs;
}

/** Saves the state, and returns a function that restores it into a namespace, whose name it returns. */
type Method = (store: Store) => Promise<() => Promise<string>>;

const methods: Record<string, Method> = {
  async "import into an empty namespace"(store) {
    const file = await cli(store, "export");
    return () => cli(store, "import -n copy", file).then(() => "copy");
  },
  async "import --replace"(store) {
    const file = await cli(store, "export");
    return () => cli(store, "import --replace", file).then(() => "shop");
  },
  async "backup restore"(store) {
    await cli(store, "backup create");
    return () => cli(store, "backup restore --confirm shop").then(() => "shop");
  },
};

const restoreAt: Method = async (store) => {
  const time = await quietTime(store);
  return () => cli(store, `restore --yes --at ${time}`).then(() => "shop");
};

test.each(Object.entries({ ...methods, "restore --at": restoreAt }))(
  "%s keeps records, indexes, TTLs and the state of each job",
  (_, save) =>
    withBackups(async (store) => {
      const receipt = await fill(store.kv);
      const before = keysOf(await cli(store, "export"));
      const restore = await save(store);
      await change(store.kv, receipt);
      const namespace = await restore();
      expect(keysOf(await cli(store, `export -n ${namespace}`))).toEqual(before);

      const kv = store.open({ namespace });
      await expectConsistent(kv);
      for (const text of odd) {
        const { items } = await users(kv).list({ index: "team", where: text });
        expect(items).toEqual([{ id: text, value: { email: text, team: text } }]);
      }
      expect(await codeOf(users(kv).put("new", { email: "😀", team: "" }))).toBe("not_unique");
      expect(await mails(kv).enqueue("again", { once: "😀 ." })).toBeNull();
      expect((await mails(kv).dead.list()).items).toMatchObject([{ value: { data: "dead" } }]);
      expect(await drained(kv)).toEqual(["waiting 1"]);
      await store.world.pause(80_000);
      expect(await drained(kv)).toEqual(["running 2", "delayed 1"]);
      expect(await users(kv).get("guest")).toBeNull();
      await expectConsistent(kv);
    }),
);

test.each(["import --replace", "backup restore"])(
  "%s is consistent after writes during the copy",
  (method) =>
    withBackups(async (store) => {
      const { kv } = store;
      await fill(kv);
      // These keys lie between the queue and the collection, and fill several pages of an export.
      for (let i = 0; i < 6; i++) await kv.put(`padding/${i}`, "x".repeat(900_000));
      const rounds = { count: 0, isOver: false };
      const write = async (id: string): Promise<void> => {
        while (!rounds.isOver) {
          const text = String(++rounds.count);
          await transact(kv, async (tx) => {
            await users(tx).put(id, { email: text, team: text });
            await mails(tx).enqueue(text);
            tx.increment("writes");
            tx.increment("count");
          });
        }
      };
      const writers = odd.map((id, i) => store.world.pause(35 * i).then(() => write(id)));
      await store.world.pause(1000);
      const begun = rounds.count;
      const restore = await methods[method]!(store);
      expect(rounds.count).toBeGreaterThan(begun);
      rounds.isOver = true;
      await Promise.all(writers);

      const restored = store.open({ namespace: await restore() });
      await expectConsistent(restored);
      // The counters are on both sides of the padding.
      const writes = Number(await restored.get("writes"));
      expect(writes).toBeGreaterThan(0);
      expect(writes).toBeLessThan(rounds.count);
      expect(Number(await restored.get("count"))).toBe(writes);
      expect(await restored.count({ prefix: "mails:due/" })).toBe(3 + writes);
    }),
);

test("restore --prefix needs both prefixes of a collection", () =>
  withBackups(async (store) => {
    const receipt = await fill(store.kv);
    const before = keysOf(await cli(store, "export"));
    const restore = `restore --yes --ignore-indexes --at ${await quietTime(store)} --prefix`;
    await change(store.kv, receipt);
    await cli(store, `${restore} users/`);
    expect(await users(store.kv).get("😀")).not.toBeNull();
    expect(await users(store.kv).find("email", "😀")).toBeNull();
    await cli(store, `${restore} users:`);
    await cli(store, `${restore} mails:`);
    expect(keysOf(await cli(store, "export"))).toEqual(before);
  }));

test("An import that merges admits a duplicate, which rewrite reports, and a doubled job commits once", () =>
  withBackups(async (store) => {
    const { kv } = store;
    const receipt = await fill(kv);
    const file = await cli(store, "export");
    await change(kv, receipt);
    await cli(store, "import --ignore-indexes --overwrite", file);
    expect((await users(kv).list()).items.filter(({ value }) => value.email === "😀")).toHaveLength(
      2,
    );
    expect((await users(kv).rewrite()).failed).toMatchObject([
      { id: "thief", error: { code: "not_unique" } },
    ]);
    await store.world.pause(61_000);
    const claims = [await mails(kv).claim(), await mails(kv).claim(), await mails(kv).claim()];
    const twice = claims.filter((job) => job!.data === "waiting");
    expect(twice).toHaveLength(2);
    for (const job of twice) await mails(kv).ack(job!.receipt, (tx) => tx.increment("sent"));
    expect(await kv.get("sent")).toBe("1");
  }));

test("After an import without metadata, the indexes still find each record", () =>
  withBackups(async (store) => {
    await fill(store.kv);
    const rows = keysOf(await cli(store, "export")).map((line) => {
      const { key, value } = JSON.parse(line) as Record<string, string>;
      return { key, value };
    });
    await cli(store, "import -n copy", JSON.stringify(rows));
    const kv = store.open({ namespace: "copy" });
    expect((await users(kv).find("email", "😀"))?.id).toBe("😀");
    expect(await users(kv).count({ index: "team" })).toBe(await users(kv).count());
    expect(await users(kv).rewrite()).toEqual({ failed: [], cursor: null });
    await expectConsistent(kv);
  }));

test("restore without --include-extended lets the entries of a changed record outlive it", () =>
  withBackups(async (store) => {
    const { kv } = store;
    await users(kv).put("ann", { email: "a", team: "red" }, { ttl: "30s" });
    const restore = `restore --yes --at ${await quietTime(store)}`;
    await users(kv).put("ann", { email: "a", team: "blue" }, { ttl: "1h" });
    await cli(store, restore);
    await store.world.pause(30_000);
    expect(await kv.count({ prefix: "users:unique/" })).toBe(1);
    // The entry has no effect without its record.
    expect(await users(kv).find("email", "a")).toBeNull();
    await users(kv).put("bob", { email: "a", team: "red" });
    await expectConsistent(kv);
  }));

test("A restore in several transactions is consistent only at its end", () =>
  withBackups(async (store) => {
    const { kv, world } = store;
    const writeAll = async (email: string): Promise<void> => {
      for (const part of "ab") {
        await transact(kv, async (tx) => {
          const ids = Array.from({ length: 20 }, (_, i) => part + i);
          await Promise.all(ids.map((id) => users(tx).put(id, { email: email + id, team: email })));
        });
      }
    };
    await writeAll("old");
    const restore = `restore --yes --at ${await quietTime(store)}`;
    await writeAll("new");
    const inIndex: number[] = [];
    const { code } = await runInWorld(world, restore, {
      async fetch(url, init) {
        const response = await fetchInWorld(world)(url, init);
        if (!url.endsWith("/txn")) return response;
        const all = Array.from({ length: 20 }, (_, i) => users(kv).find("email", `olda${i}`));
        inIndex.push((await Promise.all(all)).filter(Boolean).length);
        return response;
      },
    });
    expect(code).toBe(0);
    expect(inIndex[0]).toBeLessThan(20);
    expect(inIndex.at(-1)).toBe(20);
    await expectConsistent(kv);
  }));
