/** The ten anomalies of the Hermitage test suite. Each test interleaves transactions, and begins with ann in team red and bob in team blue. */
import { expect, test } from "vitest";
import type { QuorumKV } from "../../src/client/index.ts";
import { transact, type Tx } from "../../src/structures/collection.ts";
import { codeOf, withStore } from "./store.ts";
import { players } from "./teams.ts";

type Find = (tx: Tx, team: string, kv: QuorumKV) => Promise<string[]>;

const byIndex = async (store: Tx | QuorumKV, where: string) =>
  (await players(store).list({ index: "team", where })).items.map(({ id }) => id);
const byId: Find = async (tx, team) =>
  (await players(tx).list()).items.filter(({ value }) => value === team).map(({ id }) => id);
const outside: Find = (_, team, kv) => byIndex(kv, team);

/** Begins a transaction that the test drives step by step. It has one attempt. */
function begin(kv: QuorumKV, find: Find) {
  const end = Promise.withResolvers<void>();
  let tx: Tx;
  const outcome = codeOf(
    transact(kv, (attempt) => {
      if (tx) throw new Error("conflict");
      tx = attempt;
      return end.promise;
    }),
  );
  return {
    get: (id: string) => players(tx).get(id),
    put: (id: string, team: string) => players(tx).put(id, team),
    find: (team: string) => find(tx, team, kv),
    async commit() {
      end.resolve();
      const code = await outcome;
      expect(["no error", "Error: conflict"]).toContain(code);
      return code === "no error";
    },
    async abort() {
      end.reject(new Error("aborted"));
      await outcome;
    },
  };
}

/** Returns true if a read gives this result, and false if it gives another or has a conflict. */
async function shows(read: Promise<unknown>, result: string): Promise<boolean> {
  if ((await codeOf(read)) === "precondition_failed") return false;
  return String(await read) === result;
}

type Session = ReturnType<typeof begin>;

/** Each schedule returns true if its anomaly has occurred. */
const schedules: Record<string, (a: Session, b: Session, c: Session) => Promise<boolean>> = {
  async "G0, write cycle"(a, b, c) {
    await a.put("ann", "a");
    await b.put("ann", "b");
    await b.put("bob", "b");
    await a.put("bob", "a");
    expect(await a.commit()).toBe(true);
    await b.commit();
    return (await c.find("a")).length === 1;
  },
  async "G1a, aborted read"(a, b, c) {
    await a.put("ann", "green");
    const early = await b.find("green");
    await a.abort();
    return early.length > 0 || shows(c.find("green"), "ann");
  },
  async "G1b, intermediate read"(a, b, c) {
    await a.put("ann", "green");
    const early = await b.find("green");
    await a.put("ann", "gold");
    expect(await a.commit()).toBe(true);
    return early.length > 0 || shows(c.find("green"), "ann");
  },
  async "G1c, circular information flow"(a, b) {
    await a.put("ann", "a");
    await b.put("bob", "b");
    return (await shows(a.find("b"), "bob")) || shows(b.find("a"), "ann");
  },
  async "OTV, observed transaction vanishes"(a, b, c) {
    await a.put("ann", "a");
    await a.put("bob", "a");
    await a.commit();
    await b.put("ann", "b");
    expect(await c.get("ann")).toBe("a");
    await b.put("bob", "b");
    expect(await b.commit()).toBe(true);
    return shows(c.get("bob"), "b");
  },
  async "PMP, predicate-many-preceders"(a, b) {
    await a.find("green");
    await b.put("eve", "green");
    expect(await b.commit()).toBe(true);
    return shows(a.find("green"), "eve");
  },
  async "P4, lost update"(a, b) {
    for (const each of [a, b]) await each.put("ann", `${await each.get("ann")}+`);
    expect(await a.commit()).toBe(true);
    return b.commit();
  },
  async "G-single, read skew"(a, b) {
    await a.find("red");
    await b.put("ann", "blue");
    await b.put("bob", "red");
    expect(await b.commit()).toBe(true);
    return shows(a.get("bob"), "red");
  },
  async "G2-item, write skew"(a, b) {
    await a.get("bob");
    await b.get("ann");
    await a.put("ann", "blue");
    await b.put("bob", "red");
    expect(await a.commit()).toBe(true);
    return b.commit();
  },
  async "G2, write skew on a predicate"(a, b) {
    await a.find("green");
    await b.find("green");
    await a.put("eve", "green");
    await b.put("joe", "green");
    expect(await a.commit()).toBe(true);
    return b.commit();
  },
};

const findAnomalies = (find: Find, isCutOff: boolean) =>
  withStore(async (store) => {
    const { kv, world } = store;
    if (isCutOff) for (const other of "12") world.cut("3", other);
    const found: string[] = [];
    for (const [name, schedule] of Object.entries(schedules)) {
      await kv.deletePrefix("players");
      await transact(kv, (tx) =>
        Promise.all([players(tx).put("ann", "red"), players(tx).put("bob", "blue")]),
      );
      const far = () => begin(store.open({ from: "weur" }), find);
      const sessions = [far(), begin(kv, find), far()] as const;
      if (await schedule(...sessions)) found.push(name.split(",")[0]!);
      for (const session of sessions) await session.abort();
    }
    return found;
  });

test.each([
  ["by index", false, byIndex],
  ["by index", true, byIndex],
  ["by id", false, byId],
  ["by id", true, byId],
])("Lists %s allow no anomaly; nearest replica cut off: %s", async (_, isCutOff, find) => {
  expect(await findAnomalies(find, isCutOff)).toEqual([]);
});

test("Lists through the client allow the anomalies with predicates", async () => {
  expect(await findAnomalies(outside, false)).toEqual(["PMP", "G-single", "G2"]);
});
