import { reset } from "cloudflare:test";
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import { defaultConsistencyCheck } from "../../src/replica/settings.ts";
import { eventually } from "../support/eventually.ts";
import { evict } from "./evict.ts";
import { GroupUnderTest, putRequest, sleepSoon } from "./group-under-test.ts";

sleepSoon();

/** Fewer than in production, because each is a write of its own. */
const entriesPerConsistencyCheck = 32;
const inProduction = { ...defaultConsistencyCheck };

beforeAll(() => void Object.assign(defaultConsistencyCheck, { entriesPerConsistencyCheck }));
afterAll(() => void Object.assign(defaultConsistencyCheck, inProduction));

afterEach(async () => {
  vi.restoreAllMocks();
  await reset();
});

/** Puts a key until the replicas have compared their states once more. */
async function passAgreedIndex(group: GroupUnderTest): Promise<void> {
  const start = (await group.settled()).commitIndex;
  const end = (Math.floor(start / entriesPerConsistencyCheck) + 1) * entriesPerConsistencyCheck;
  while ((await group.settled()).commitIndex <= end + 1) {
    // Each call is an entry. Many are sent at a time, as from many edges.
    await Promise.all(Array.from({ length: 16 }, () => group.serve(putRequest("busy", "x"))));
  }
}

/** Changes rows on a replica's disk, like disk corruption, and restarts it, since its memory is still correct. */
async function tamper(group: GroupUnderTest, id: string, ...keys: string[]): Promise<void> {
  await group.written([id]);
  await group.onDisk(id, (storage) => {
    const value = new TextEncoder().encode("wrong");
    for (const key of keys)
      storage.state.table.put(key, { ...storage.state.table.get(key)!, value });
    storage.state.settle();
  });
  await evict(group.stub(id));
}

/** Reads a value from one replica, whatever the others have. */
async function valueOn(group: GroupUnderTest, id: string, key: string): Promise<string> {
  const read = { type: "get", key, metadataOnly: false, level: { type: "any" } } as const;
  const [result] = (await group.ask(id, [read])).results;
  return result?.type === "value" ? new TextDecoder().decode(result.value!) : result!.type;
}

/** The log lines about divergence. */
const linesOf = (spy: { readonly mock: { readonly calls: unknown[][] } }): string[] =>
  spy.mock.calls.map(([line]) => String(line)).filter((line) => /DIVERGED|repaired/.test(line));

describe.each(["follower", "leader"] as const)("When a row of the %s is changed", (role) => {
  test("the divergence is detected when the key is written, logged once, and repaired", async () => {
    const errors = vi.spyOn(console, "error").mockImplementation(() => {});
    const warnings = vi.spyOn(console, "warn").mockImplementation(() => {});
    const group = new GroupUnderTest();
    for (const key of ["a", "b", "c"]) await group.put(key, "right");
    const leader = await group.settled();
    const id = role === "leader" ? leader.id : group.ids.find((each) => each !== leader.id)!;
    await tamper(group, id, "a", "b");
    expect(await valueOn(group, id, "b")).toBe("wrong");
    // Without writes to the corrupted rows, the divergence is not visible.
    await passAgreedIndex(group);
    expect(linesOf(errors)).toEqual([]);

    await group.put("a", "new");
    await passAgreedIndex(group);
    await eventually("the replica is repaired", () => linesOf(warnings).length > 0);
    expect(linesOf(errors)).toEqual([
      expect.stringMatching(
        new RegExp(`^replica ${group.namespace}/${id} HAS DIVERGED: its state at \\d+ is not`),
      ),
    ]);
    expect(linesOf(warnings)).toEqual([
      expect.stringMatching(`^replica ${group.namespace}/${id} is repaired`),
    ]);
    const { stateHash } = await group.settled();
    for (const each of group.ids) {
      expect(await group.status(each)).toMatchObject({ stateHash, diverged: false });
      expect(await valueOn(group, each, "b")).toBe("right");
      expect(await valueOn(group, each, "a")).toBe("new");
    }
    expect(await group.get("b")).toBe("right");
  });
});

test("A diverged replica serves no requests and does not lead, even after a restart", async () => {
  const errors = vi.spyOn(console, "error").mockImplementation(() => {});
  const group = new GroupUnderTest();
  await group.put("a", "right");
  const leader = await group.settled();
  const [id, other] = group.ids.filter((each) => each !== leader.id) as [string, string];
  await tamper(group, id, "a");
  await group.put("a", "new");
  // Both followers need the last entry, or the healthy one cannot win the election below.
  await group.settled();
  // Marked directly, so that nothing repairs the replica before the test has checked it.
  await group.inside(id, (_, { storage }) => {
    const audit = { digests: [], verifiedIndex: 0, divergedIndex: 1_000_000, changes: 1 };
    storage.sql.exec("INSERT OR REPLACE INTO meta VALUES ('audit', ?)", JSON.stringify(audit));
  });
  await evict(group.stub(id));
  expect(await group.status(id)).toMatchObject({ diverged: true, role: "follower" });
  const { results } = await group.ask(id, [
    { type: "get", key: "a", metadataOnly: false },
    putRequest("a", "by the wrong one"),
  ]);
  expect(results.map(({ type }) => type)).toEqual(["notLeader", "notLeader"]);
  // Whatever happens to the leader, only the other replica can take over.
  const { term } = leader;
  await group.inside(leader.id, (_, { storage }) => {
    const audit = { digests: [], verifiedIndex: 0, divergedIndex: 1_000_000, changes: 1 };
    storage.sql.exec("INSERT OR REPLACE INTO meta VALUES ('audit', ?)", JSON.stringify(audit));
  });
  await group.crash(leader.id);
  const next = await group.settled();
  expect(next).toMatchObject({ id: other, diverged: false });
  expect(next.term).toBeGreaterThan(term);
  expect(await group.get("a")).toBe("new");
  expect(linesOf(errors)).toEqual([]);
});
