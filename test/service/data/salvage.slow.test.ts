/** An operator gets the intact data back from replicas that are all damaged. */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { afterEach, describe, expect, test, vi } from "vitest";
import { isInRange, joinRanges, type KeyRange } from "../../../src/kv/key-range.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { Salvage } from "../../../src/replica/storage/salvage.ts";
import { DurableStorage } from "../../../src/replica/storage/storage.ts";
import { SqlLog } from "../../../src/replica/storage/tables/log.ts";
import { runInWorld } from "../../cli/cli-in-world.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { createToken, rootToken } from "../../world/access-control.ts";
import { Disk } from "../../world/disk.ts";
import { replicas } from "../../world/in-world.ts";
import type { SimulatedObject } from "../../world/object.ts";
import { findInRows } from "../../world/stored-text.ts";
import { World, type WorldOptions } from "../../world/world.ts";

afterEach(() => void vi.restoreAllMocks());

type Damage = string | ((object: SimulatedObject) => void);

const [minute, day] = [60_000, 86_400_000];
const confirm = "I accept that acknowledged writes may be lost";
const everything = [{ from: "", to: null }];
const only = (key: string): KeyRange[] => [{ from: key, to: `${key}\0` }];

/** These keys are in the checkpoint, and fill several blocks. */
const stored: Record<string, string> = {
  ...Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`k${i + 100}`, `${i}`.repeat(700)])),
  long: "precious".repeat(1000),
};
/** These writes are only in the log. */
const recent = { k100: "new", n: "2", z: "last" };
const written = { ...stored, ...recent };
const large = "L".repeat(1_100_000);

const loseKey =
  (key: string): Damage =>
  (object) => {
    const { state } = new DurableStorage({ sql: object.disk, sync: async () => {} });
    const { rows } = state.generations.present;
    rows.put(key, rows.get(key)!.modRevision, null);
    rows.flush();
  };
const flip = (column: string): string =>
  `${column} = CAST(substr(${column}, 1, length(${column}) - 6) || zeroblob(6) AS BLOB)`;
const lastBlock = "first = (SELECT max(first) FROM blocks WHERE map = 2)";
const wrongPart = `UPDATE blocks SET ${flip("part_1")} WHERE ${lastBlock}`;

/** Damages all replicas, and lets each one find that. */
async function damage(world: World, how: Damage, namespace?: string): Promise<void> {
  const objects = world.replicas(namespace).filter(({ name }) => /\/\d+$/.test(name));
  for (const object of objects) {
    object.damage(typeof how === "string" ? how : "SELECT 1");
    if (typeof how !== "string") how(object);
  }
  await world.pause(1000);
  const request = { method: "POST", body: toBytes({ version: 1, scan: "s", index: 0 }) };
  for (const { name } of Array(5).fill(objects).flat())
    await world.callObject(name, replicaPaths.check, request).catch(() => null);
  await world.pause(minute);
}

function withKeys(
  work: (world: World) => Promise<void>,
  {
    hasLarge = false,
    isVersioned = true,
    ...more
  }: Partial<WorldOptions> & { hasLarge?: boolean; isVersioned?: boolean } = {},
): Promise<void> {
  const world = new World({
    regions: replicas,
    vars: { SLEEP_AFTER_MS: "1000" },
    ...more,
  });
  return world.run(async () => {
    if (isVersioned) world.deploy();
    const put = (key: string, body: string) =>
      world.succeed("enam", "PUT", `/keys/${key}`, { body });
    const { long, ...small } = stored;
    const then = Object.entries(small).map(([key, value]) => ({ op: "put", key, value }));
    await world.succeed("enam", "POST", "/txn", { body: JSON.stringify({ then }) });
    if (hasLarge) await put("large", large);
    await put("long", long!);
    await put("n", "1");
    await world.pause(2 * day);
    await put("k100", recent.k100);
    const body = JSON.stringify({ then: [{ op: "increment", key: "n", by: 1 }] });
    await world.succeed("enam", "POST", "/txn", { body });
    await put("z", recent.z);
    await world.pause(minute);
    await work(world);
  });
}

function parse(text: string) {
  const [header, ...lines] = text
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  const last = lines.pop();
  const values: Record<string, string> = Object.fromEntries(
    lines.map(({ key, value, value_b64 }) => [key, value ?? atob(value_b64)]),
  );
  return { header, values, last };
}

const exported = async (world: World, query = "") =>
  parse((await world.succeed("enam", "GET", `/export${query}`)).text);

/** Compares without printing megabytes. */
const wrongKeys = (values: Record<string, string>, expected: Record<string, string> = written) =>
  Object.keys({ ...expected, ...values })
    .filter((key) => values[key] !== expected[key])
    .sort();

const rebuild = (world: World, fields: object = {}, namespace = "shop") =>
  world.ask("enam", "POST", `/v1/ns/${namespace}/cluster/rebuild`, {
    body: JSON.stringify({ survivor: "1", lost: ["2", "3"], confirm, ...fields }),
  });

async function rebuilt(...args: Parameters<typeof rebuild>) {
  const { status, text } = await rebuild(...args);
  expect(status, text).toBe(200);
  return JSON.parse(text);
}

/** Adds a member, lets the erasure run, and checks both replicas. */
async function expectHealthy(world: World, namespace = "shop"): Promise<void> {
  const findings = world.errors.length;
  const path = `/v1/ns/${namespace}/cluster`;
  await world.succeed("enam", "POST", `${path}/members`, { body: '{"region":"weur"}' });
  await world.pause(3 * day);
  world.deploy();
  expect(await runInWorld(world, `cluster check -n ${namespace}`)).toMatchObject({ code: 0 });
  expect(world.errors.slice(findings)).toEqual([]);
}

const rowsOf = ({ disk }: SimulatedObject): string =>
  JSON.stringify(
    disk
      .exec<{ name: string }>("SELECT name FROM sqlite_master WHERE type = 'table'")
      .toArray()
      .map(({ name }) => disk.exec(`SELECT * FROM ${name}`).toArray()),
    (_, value) => (value instanceof ArrayBuffer ? Buffer.from(value).toString("base64") : value),
  );

function failAt(statement: RegExp): void {
  const { value: exec } = Object.getOwnPropertyDescriptor(Disk.prototype, "exec")!;
  vi.spyOn(Disk.prototype, "exec").mockImplementation(function (this: Disk, query, ...values) {
    if (statement.test(query)) throw new Error("database or disk is full: SQLITE_FULL");
    return exec.call(this, query, ...values);
  });
}

const isRecent = Object.keys(recent);

test.each<[string, Damage, lost: string[] | number, skipped: readonly KeyRange[] | null]>([
  ["a lost key beside a large value", loseKey("k199"), ["k199"], everything],
  ["a wrong part of a block", wrongPart, 10, null],
  [
    "a wrong directory of a block",
    `UPDATE blocks SET ${flip("starts")} WHERE ${lastBlock}`,
    50,
    null,
  ],
  ["a wrong long value", `UPDATE long_values SET ${flip("data")}`, ["long"], only("long")],
  [
    "a wrong part of a large value",
    `UPDATE parts SET ${flip("data")} WHERE part = 1`,
    ["large"],
    only("large"),
  ],
  [
    "a wrong record of a large value",
    `UPDATE blocks SET ${flip("part_0")} WHERE map = 0`,
    ["large"],
    everything,
  ],
  ["a wrong dedup window", `UPDATE machine SET ${flip("records")}`, [], everything],
  ["a wrong meta row", "INSERT OR REPLACE INTO meta VALUES ('audit', '{')", [], []],
  ["a lost identity", "DELETE FROM meta WHERE name = 'group'", [], []],
  ["lost members", "DELETE FROM membership", [], []],
  [
    "a wrong last entry",
    `UPDATE log SET ${flip("entries")} WHERE instr(entries, CAST('last' AS BLOB))`,
    ["z"],
    everything,
  ],
  ["a wrong checkpoint", "UPDATE machine SET revision = 1", isRecent, everything],
  ["no log", "DROP TABLE log", isRecent, everything],
  ["no long values", "DROP TABLE long_values", ["long"], everything],
  ["no term", "DELETE FROM raft", [], everything],
])(
  "[J6][J7] After %s, the export and the rebuild keep all other keys",
  (name, how, lost, skipped) =>
    withKeys(
      async (world) => {
        await damage(world, how);
        expect((await world.ask("enam", "GET", "/keys/z")).status).toBe(503);

        const before = rowsOf(world.replica("1"));
        const { header, values, last } = await exported(world, "?salvage=1");
        expect(rowsOf(world.replica("1")) === before, "the export writes nothing").toBe(true);
        expect(header).toMatchObject({ partial: true });
        expect(last).toMatchObject({ done: false, count: Object.keys(values).length });
        const wrong = wrongKeys(values, name.includes("large") ? { ...written, large } : written);
        if (typeof lost === "number") {
          expect(wrong.length).toBeGreaterThan(0);
          expect(last.skipped).toEqual(everything);
          const named = Object.keys(written).filter((key) => isInRange(key, last.unreadable[0]));
          expect(named).toEqual(expect.arrayContaining(wrong));
          expect(named.length).toBeLessThanOrEqual(lost);
        } else expect({ wrong, skipped: last.skipped }).toEqual({ wrong: lost, skipped });

        expect(await rebuilt(world)).toMatchObject({
          leader: "1",
          epoch: 2,
          skipped: last.skipped,
        });
        await expectHealthy(world);
        const after = await exported(world);
        expect({ wrong: wrongKeys(after.values, values), done: after.last.done }).toEqual({
          wrong: [],
          done: true,
        });
      },
      { hasLarge: name.includes("large") },
    ),
);

test.each([
  ["a wrong manifest", "INSERT OR REPLACE INTO meta VALUES ('places', '{')"],
  ["no meta rows", "DROP TABLE meta"],
])("[J7] After %s, only a rebuild that discards the keys succeeds", (_, how) =>
  withKeys(async (world) => {
    await damage(world, how);
    expect((await exported(world, "?salvage=1")).last).toMatchObject({
      count: 0,
      skipped: everything,
    });
    expect((await rebuild(world)).text).toContain("rebuild with discard");
    await rebuilt(world, { discard: true });
    await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
    await expectHealthy(world);
    expect((await exported(world)).values).toEqual({ a: "1" });
  }),
);

test("[J6] The salvage applies no log that does not continue its checkpoint", () =>
  withKeys(async (world) => {
    // The log begins at the first entry, and would add to the stored counter again.
    const body = '{"then":[{"op":"increment","key":"n","by":1}]}';
    for (let i = 0; i < 70; i++) await world.succeed("enam", "POST", "/v1/ns/new/txn", { body });
    await world.pause(minute);
    await damage(world, "DELETE FROM machine", "new");
    const { text } = await world.succeed("enam", "GET", "/v1/ns/new/export?salvage=1");
    expect(Number(parse(text).values["n"])).toBeLessThanOrEqual(70);
    expect(parse(text).last.skipped).toEqual(everything);
  }));

test("[J7] A committed write over an unreadable value survives the rebuild", () =>
  withKeys(async (world) => {
    for (const object of world.replicas()) object.damage(`UPDATE long_values SET ${flip("data")}`);
    await world.ask("enam", "PUT", "/keys/long", { body: "again" });
    await world.pause(minute);
    const expected = { ...written, long: "again" };
    expect(wrongKeys((await exported(world, "?salvage=2")).values, expected)).toEqual([]);
    // Replica 1 has not applied the write, so it meets its damage only in the first rebuild.
    expect((await rebuild(world)).status).toBe(500);
    await rebuilt(world, { lost: [] });
    expect(wrongKeys((await exported(world)).values, expected)).toEqual([]);
  }));

test.each([
  ["ends as interrupted after a restart", { error: { code: "unavailable" } }],
  ["outlasts the expiry of the finding", { unreadable: [{ from: expect.stringMatching(/^k/) }] }],
])("[J6] An export %s", (event, last) =>
  withKeys(
    async (world) => {
      await damage(world, wrongPart);
      const { foundMs } = ((await world.describe(world.replica("1"))) as any).finding;
      if (event.includes("expiry")) await world.pause(foundMs + 10 * minute - 2000 - Date.now());
      const { body } = await world.fetch("enam", "GET", "/export?salvage=1");
      let text = "";
      const read = async (): Promise<void> => {
        for await (const chunk of body!) {
          text += Buffer.from(chunk).toString();
          if (event.includes("restart")) world.replica("1").restart();
          await world.pause(text.includes('"done":false') ? 0 : 3000);
        }
      };
      const [{ status }] = await Promise.allSettled([read()]);
      expect(status).toBe(event.includes("restart") ? "rejected" : "fulfilled");
      expect(parse(text).last).toMatchObject({ done: false, ...last });
    },
    { hasLarge: true, isVersioned: false },
  ),
);

test("[J6] An unreadable value does not explain a wrong key sum", () =>
  withKeys(async (world) => {
    for (const object of world.replicas()) object.damage(`UPDATE long_values SET ${flip("data")}`);
    await damage(world, loseKey("k199"));
    expect((await exported(world, "?salvage=1")).last.skipped).toEqual(everything);
  }));

describe("[J7] After a rebuild from a damaged replica", () => {
  test("no earlier request takes effect again, even without a checkpoint", () =>
    withKeys(async (world) => {
      await damage(world, "UPDATE machine SET revision = 1");
      await rebuilt(world);
      const headers = { "KV-Request-Id": "a".repeat(20) };
      const { text } = await world.ask("enam", "PUT", "/keys/a?retry_floor=3", {
        body: "1",
        headers,
      });
      expect(text).toContain("outcome_unknown");
    }));

  test("no revision is reused, and no earlier request takes effect again", () =>
    withKeys(async (world) => {
      const etagOf = async (key: string) =>
        (await world.succeed("enam", "GET", `/keys/${key}`)).headers.get("ETag");
      const old = await etagOf("k101");
      const increment = (headers: Record<string, string>, query = "") =>
        world.ask("enam", "POST", `/txn${query}`, {
          body: '{"then":[{"op":"increment","key":"n","by":1}]}',
          headers,
        });
      await increment({ "Idempotency-Key": "once" });
      await increment({ "KV-Request-Id": "a".repeat(20) }, "?retry_floor=0");
      for (const object of world.replicas()) object.damage("DELETE FROM membership");
      const { revision } = await rebuilt(world);
      expect([await etagOf("k101"), await etagOf("n")]).toEqual([old, `"${revision}"`]);
      expect((await increment({ "Idempotency-Key": "once" })).status).toBe(200);
      expect(
        (await increment({ "KV-Request-Id": "a".repeat(20) }, "?retry_floor=0")).text,
      ).toContain("outcome_unknown");
      expect((await world.succeed("enam", "GET", "/keys/n")).text).toBe("4");
    }));

  test("values and leases expire, the history begins anew, and a watch learns of the gap", () =>
    withKeys(async (world) => {
      await world.succeed("enam", "PUT", "/history?keep=7d");
      const { lease } = JSON.parse((await world.succeed("enam", "POST", "/leases?ttl=1h")).text);
      await world.succeed("enam", "PUT", `/keys/leased?lease=${lease}`, { body: "1" });
      const { headers } = await world.succeed("enam", "PUT", "/keys/brief?ttl=1h", { body: "1" });
      const before = headers.get("KV-Revision");
      await damage(world, loseKey("k199"));
      const { revision } = await rebuilt(world);
      const statuses = (...paths: string[]) =>
        Promise.all(paths.map(async (path) => (await world.ask("enam", "GET", path)).status));
      expect(await statuses("/keys/leased", "/keys/brief", `/keys/z?revision=${before}`)).toEqual([
        200, 200, 410,
      ]);
      expect(
        (await world.ask("enam", "GET", `/watch?prefix=k&from=${before}&wait=1`)).text,
      ).toContain("compacted");
      await world.succeed("enam", "DELETE", "/keys/z");
      await world.pause(day);
      expect(await statuses("/keys/leased", "/keys/brief", `/keys/z?revision=${revision}`)).toEqual(
        [404, 404, 200],
      );
    }));

  test("no replica keeps a lost value", () =>
    withKeys(async (world) => {
      await damage(world, loseKey("long"));
      await rebuilt(world);
      await world.pause(3 * day);
      expect(
        world.replicas().flatMap((object) => Array.from(findInRows(object, /precious/g))),
      ).toEqual([]);
    }));

  test("a deleted namespace stays deleted", () =>
    withKeys(async (world) => {
      await world.succeed("enam", "DELETE", "?confirm=shop");
      await world.pause(minute);
      for (const object of world.replicas()) object.damage("DELETE FROM membership");
      const body = JSON.stringify({ survivor: "1", lost: ["2", "3"], confirm });
      await world.succeed("enam", "POST", "/cluster/rebuild?deleted=true", { body });
      expect((await world.ask("enam", "GET", "")).status).toBe(404);
    }));
});

describe("[J7] A rebuild from a damaged replica", () => {
  test("is refused beside an intact one, and needs force for a worse survivor", () =>
    withKeys(async (world) => {
      for (const id of ["1", "2"]) world.replica(id).damage("DELETE FROM membership");
      expect((await rebuild(world)).text).toContain("replica 3 is intact, unlike 1");
      expect(
        (await rebuild(world, { survivor: "3", lost: ["1", "2"], discard: true })).text,
      ).toContain("only for a damaged survivor");
      world.replica("3").damage("DROP TABLE log");
      expect((await rebuild(world, { survivor: "3", lost: ["1", "2"] })).status).toBe(409);
      await rebuilt(world, { survivor: "3", lost: ["1", "2"], force: true });
    }));

  test("is refused while a majority is intact", () =>
    withKeys(async (world) => {
      world.replica("1").damage("DELETE FROM membership");
      expect((await rebuild(world, { discard: true })).status).toBeOneOf([404, 409]);
      expect(wrongKeys((await exported(world)).values)).toEqual([]);
    }));

  test("finds members beyond those of the settings", () =>
    withKeys(async (world) => {
      await world.succeed("enam", "POST", "/cluster/members", { body: '{"replaces":"2"}' });
      await world.pause(minute);
      for (const id of ["1", "3", "4"])
        world.replica(id).damage("INSERT OR REPLACE INTO meta VALUES ('audit', '{')");
      world.forget();
      await rebuilt(world, { survivor: "4", lost: ["1", "3"] });
      expect(wrongKeys((await exported(world)).values)).toEqual([]);
    }));

  test.each([/^INSERT INTO blocks/, /^DROP TABLE machine/, /^INSERT INTO membership/])(
    "loses nothing if %s fails",
    (statement) =>
      withKeys(async (world) => {
        await damage(world, loseKey("k199"));
        failAt(statement);
        expect((await rebuild(world)).status).toBe(500);
        vi.restoreAllMocks();
        await world.pause(minute);
        world.deploy();
        await rebuilt(world);
        expect(wrongKeys((await exported(world)).values)).toEqual(["k199"]);
      }),
  );

  test("leaves no half of its last step if that throws", () =>
    withKeys(async (world) => {
      await damage(world, loseKey("k199"));
      const termOf = () => world.replica("1").disk.exec("SELECT term FROM raft").toArray();
      const before = termOf();
      vi.spyOn(SqlLog.prototype, "reset").mockImplementation(() => {
        throw new Error("a bug");
      });
      expect((await rebuild(world)).status).toBe(500);
      await world.pause(minute);
      expect(termOf()).toEqual(before);
    }));

  test("takes the names in a block of records for no keys", () =>
    withKeys(async (world) => {
      const salvage = new Salvage(world.replica("1").disk);
      salvage.skip({ tree: 0, from: "lease/1", to: "lease/2" });
      expect(salvage.skipped).toEqual(everything);
    }));

  test("keeps its epoch and its keys if it fails to discard them", () =>
    withKeys(async (world) => {
      await damage(world, loseKey("k199"));
      // The world's abort would undo `deleteAll`, unlike that of workerd.
      const { storage } = world.replica("1").instance.replica.ctx;
      const deleteAll = vi.spyOn(storage, "deleteAll");
      failAt(/^INSERT INTO membership/);
      expect((await rebuild(world, { discard: true })).status).toBe(500);
      expect(deleteAll).not.toHaveBeenCalled();
      vi.restoreAllMocks();
      expect(wrongKeys((await exported(world, "?salvage=1")).values)).toEqual(["k199"]);
    }));

  test("shows no key to a token that cannot read", () =>
    withKeys(async (world) => {
      await damage(world, wrongPart);
      world.beginDeployment({ KV_ROOT_TOKEN: rootToken });
      world.forget();
      const { token } = await createToken(world, { namespaces: ["shop"], can: ["admin"] });
      const headers = { Authorization: `Bearer ${token}` };
      expect((await world.ask("enam", "GET", "/export?salvage=1", { headers })).status).toBe(403);
      const body = JSON.stringify({ survivor: "1", lost: ["2", "3"], confirm });
      const { text } = await world.succeed("enam", "POST", "/cluster/rebuild", { body, headers });
      expect(JSON.parse(text).skipped).toEqual(everything);
    }));

  test("continues over several requests, also after a restart and a deployment", () =>
    withKeys(
      async (world) => {
        for (let i = 0; i < 25; i++) {
          const then = Array.from({ length: 100 }, (_, j) => ({
            op: "put",
            key: `m${i}/${j}`,
            value: "v".repeat(1900),
          }));
          await world.succeed("enam", "POST", "/txn", { body: JSON.stringify({ then }) });
        }
        await world.pause(2 * day);
        await damage(world, loseKey("k199"));
        const once = async () => {
          const body = JSON.stringify({ survivor: "1", lost: [], confirm });
          return (await world.ask("enam", "POST", "/cluster/rebuild?timeout=1s", { body })).text;
        };
        expect(await once()).toContain("is copying its keys");
        world.deploy();
        const { code, stderr } = await runInWorld(world, [
          "cluster",
          "rebuild",
          "--survivor",
          "1",
          "--confirm",
          confirm,
        ]);
        expect({ code, stderr }).toEqual({ code: 0, stderr: expect.stringContaining("any key") });
        const { values } = await exported(world);
        expect(Object.keys(values)).toHaveLength(2500 + Object.keys(written).length);
      },
      { regions: replicas.slice(0, 1), hasLarge: true },
    ));
});

test("[J6] A salvage never replaces all keys, and needs a damaged replica", () =>
  withKeys(async (world) => {
    expect((await world.ask("enam", "GET", "/export?salvage=1")).text).toContain(
      "none reports damage",
    );
    await damage(world, wrongPart);
    expect((await world.ask("enam", "GET", "/export?salvage=9")).text).toContain("(1, 2, 3)");
    expect((await world.ask("enam", "GET", "/export?salvage=1&prefix=k")).status).toBe(400);
    const { text } = await world.succeed("enam", "GET", "/export?salvage=1");
    for (const body of [text, text.replace(',"partial":true', "")]) {
      const refused = await world.ask("enam", "POST", "/v1/ns/other/import?replace", { body });
      expect(refused.text).toContain("cannot replace a whole namespace");
    }
    const imported = await world.succeed("enam", "POST", "/v1/ns/other/import", { body: text });
    expect(JSON.parse(imported.text).imported).toBe(parse(text).last.count);
  }));

test("Ranges are joined, and the last of 64 covers the others", () => {
  const range = (from: string, to: string | null) => ({ from, to });
  expect(
    joinRanges([
      range("d", "e"),
      range("a", "c"),
      range("b", "bb"),
      range("e", null),
      range("x", "y"),
    ]),
  ).toEqual([range("a", "c"), range("d", null)]);
  const many = joinRanges(Array.from({ length: 100 }, (_, i) => only(`k${i + 100}`)[0]!));
  expect([many.length, many.at(-1)]).toEqual([64, range("k163", "k199\0")]);
});

describe("The steps of the manual", () => {
  const [, section] = /## All replicas are damaged\n([^]*?)\n## /.exec(
    readFileSync("docs/guides/disaster-recovery.md", "utf8"),
  )!;
  const [usual, discarding, forcing] = [...section!.matchAll(/```sh\n([^]*?)\n```/g)].map(
    ([, lines]) => lines!.split("\n"),
  );

  /** The world cannot wait for a real file, so the standard streams stand in for it. */
  function inShell(world: World) {
    const file = { name: "shop-1.ndjson", text: "" };
    const run = async (line: string) => {
      const words = line
        .replace(file.name, "-")
        .replace(" &&", "")
        .match(/"[^"]*"|\S+/g)!
        .slice(1);
      const args = words.map((word) => word.replaceAll('"', ""));
      const result = await runInWorld(world, args, { stdin: [file.text] });
      if (args[0] === "export") file.text = result.stdout;
      return result;
    };
    const follow = async (lines: readonly string[]) => {
      for (const line of lines) {
        const { code, stderr } = await run(line);
        expect(code, `${line}: ${stderr}`).toBe(0);
      }
    };
    return { file, run, follow };
  }

  test("rebuild nothing after a failed export", () => {
    const script = ['quorumkv() { echo "$1"; false; }', ...usual!].join("\n");
    expect(spawnSync("sh", ["-c", script], { encoding: "utf8" }).stdout).toBe("export\n");
  });

  const forOne = (line: string): string => line.replace(" --lost 2,3", "");

  test.each([3, 1])("keep the readable keys of %i replicas", (count) =>
    withKeys(
      async (world) => {
        const { file, run, follow } = inShell(world);
        await damage(world, loseKey("k199"));
        if (count > 1)
          expect((await run(forOne(usual![1]!))).stderr).toContain("must name all other members");
        await follow(count === 1 ? usual!.map(forOne) : usual!);
        expect(wrongKeys((await exported(world)).values)).toEqual(["k199"]);
        expect(wrongKeys(parse(file.text).values)).toEqual(["k199"]);
        expect(
          (await run("quorumkv import --replace --yes --no-safety-backup shop-1.ndjson")).stderr,
        ).toContain("cannot replace");
        expect((await run("quorumkv export --salvage 1 -o README.md")).stderr).toContain(
          "replaces no file",
        );
        await follow(["quorumkv ns delete shop --yes"]);
      },
      { regions: replicas.slice(0, count) },
    ),
  );

  test("force a survivor if each replica has lost another key", () =>
    withKeys(async (world) => {
      const { run, follow } = inShell(world);
      await damage(world, (object) => (loseKey(`k19${object.name.at(-1)}`) as any)(object));
      const [exporting, rebuilding, ...adding] = usual!;
      await follow([exporting!]);
      expect((await run(rebuilding!)).stderr).toContain("rebuild from 1 with force");
      await follow([...forcing!, ...adding]);
      expect(wrongKeys((await exported(world)).values)).toEqual(["k191"]);
    }));

  test.each([3, 1])("fill %i discarded replicas from a salvage, and from a backup", (count) =>
    withKeys(
      async (world) => {
        const { follow } = inShell(world);
        await world.succeed("enam", "POST", "/backups");
        await damage(world, loseKey("k199"));
        await follow([usual![0]!, ...(count === 1 ? discarding!.map(forOne) : discarding!)]);
        expect(wrongKeys((await exported(world)).values)).toEqual(["k199"]);
        await follow(["quorumkv backup restore -n shop --confirm shop"]);
        expect(wrongKeys((await exported(world)).values)).toEqual([]);
      },
      { regions: replicas.slice(0, count), backups: new MemoryBucket().binding },
    ),
  );

  test.each(
    [3, 1].flatMap(
      (count) =>
        [
          [count, ""],
          [count, " --discard"],
        ] as const,
    ),
  )("bring back a registry of %i replicas%s", (count, option) =>
    withKeys(
      async (world) => {
        const { follow } = inShell(world);
        await damage(world, loseKey("ns/shop"), systemNamespace);
        expect((await world.ask("enam", "GET", "/v1/ns")).status).toBe(503);
        const [first, ...others] = usual!
          .slice(1)
          .map((line) => line.replace("-n shop", `-n ${systemNamespace}`));
        await follow([
          (count === 1 ? forOne(first!) : first!) + option,
          ...others,
          "quorumkv ns create shop",
          "quorumkv ns create other",
        ]);
        const { namespaces } = JSON.parse((await world.succeed("enam", "GET", "/v1/ns")).text);
        expect(namespaces).toMatchObject([{ name: "other" }, { name: "shop" }]);
        expect(wrongKeys((await exported(world)).values)).toEqual([]);
      },
      { regions: replicas.slice(0, count) },
    ),
  );
});
