/** Writes that arrive while others are in flight share a log entry. */
import { describe, expect, test } from "vitest";
import { fromBytes } from "../../../src/protocol/codec.ts";
import type { Command } from "../../../src/kv/command.ts";
import { get, DriverHarness, put, withMembers } from "../../support/replica/driver-harness.ts";

const kib = 1024;

/** A leader with a slow disk and slow followers, and the keys in each of its log entries. */
async function slowLeader(maxInFlightEntries = 2) {
  const bench = new DriverHarness({ maxInFlightEntries });
  await bench.lead();
  bench.storage.hold();
  const first = bench.driver.raft.log.last.index + 1;
  const entries = (): string[] =>
    bench.driver.raft.log
      .slice(first as never, bench.driver.raft.log.last.index, Number.POSITIVE_INFINITY)
      .map(({ data }) => fromBytes<Command[]>(data))
      .map((commands) => commands.map((each) => ("key" in each ? each.key : "")).join(" "));
  /** Both followers acknowledge all entries. */
  const catchUp = async (): Promise<void> => {
    for (const id of ["2", "3"]) bench.accept(id, bench.driver.raft.log.last.index);
    await bench.settle();
  };
  return { bench, driver: bench.driver, entries, catchUp };
}

const valueOf = (bytes: number): Uint8Array => new Uint8Array(bytes);

describe("The writes of clients", () => {
  test("are proposed at once while few are in flight, and are then queued for the next entry", async () => {
    const { driver, entries, catchUp } = await slowLeader();
    const written = ["a", "b", "c", "d", "e"].map((key) => driver.writes.write([put(key, key)]));
    expect(entries()).toEqual(["a", "b"]);
    await catchUp();
    expect(entries()).toEqual(["a", "b", "c d e"]);
    await catchUp();
    const results = (await Promise.all(written)).flat();
    expect(results.map((result) => "revision" in result && result.revision)).toEqual([
      1, 2, 3, 4, 5,
    ]);
  });

  test("[L19] share the result of an earlier attempt while that is large and pending", async () => {
    const { driver, entries, catchUp } = await slowLeader(9);
    const write = (key: string) => driver.writes.write([{ ...put(key), value: valueOf(65 * kib) }]);
    const written = ["a", "b", "a"].map(write);
    expect(entries()).toEqual(["a", "b"]);
    await catchUp();
    expect((await Promise.all(written)).flat()).toMatchObject(
      [1, 2, 1].map((revision) => ({ revision })),
    );
    void write("a");
    expect(entries()).toEqual(["a", "b", "a"]);
  });

  test("of one call share an entry, as far as they fit", async () => {
    const { driver, entries, catchUp } = await slowLeader(1);
    const large = { value: valueOf(400 * kib) };
    const written = driver.writes.write(
      ["a", "b", "c", "d"].map((key) => Object.assign(put(key, key), large)),
    );
    expect(entries()).toEqual(["a b"]);
    await catchUp();
    expect(entries()).toEqual(["a b", "c d"]);
    await catchUp();
    expect(await written).toHaveLength(4);
  });

  test("beyond the limit of the queue are dropped, and the others continue", async () => {
    const { driver, entries, catchUp } = await slowLeader(1);
    void driver.writes.write([put("first", "first")]);
    const written = Array.from({ length: 9 }, (_, i) =>
      driver.writes.write([Object.assign(put(`k${i}`, `k${i}`), { value: valueOf(1000 * kib) })]),
    );
    expect(await written.at(-1)).toEqual([{ type: "dropped" }]);
    await catchUp();
    await catchUp();
    expect(entries().slice(0, 3)).toEqual(["first", "k0", "k1"]);
  });

  test("in the queue fail when their replica loses its leadership, or stops", async () => {
    const { bench, driver } = await slowLeader(1);
    const first = driver.writes.write([put("a", "a")]);
    const second = driver.writes.write([put("b", "b")]);
    bench.depose();
    expect(await first).toEqual([{ type: "unknown" }]);
    // It was never proposed, so its outcome is certain.
    expect(await second).toMatchObject([{ type: "notLeader" }]);

    const other = await slowLeader(1);
    const [open, gathered] = ["a", "b"].map((key) => other.driver.writes.write([put(key, key)]));
    other.driver.stop();
    expect(await open).toEqual([{ type: "unknown" }]);
    expect(await gathered).toEqual([{ type: "notLeader", leader: null }]);
  });

  test("and reads fail after their replica has stopped, instead of waiting for ever", async () => {
    const { driver } = await slowLeader();
    driver.stop();
    const failed = [{ type: "notLeader", leader: null }];
    expect(await driver.writes.write([put("a", "a")])).toEqual(failed);
    expect(await driver.reads.readLinearizable([get()])).toEqual(failed);
  });

  test("end the instance if they cannot be checked, or no later write would ever be proposed", async () => {
    const bench = new DriverHarness({
      maxInFlightEntries: 1,
      wrap: (storage) =>
        withMembers(storage, {
          state: withMembers(storage.state, {
            machine: withMembers(storage.state.machine, {
              requestRecords: () => {
                throw new Error("cannot be read");
              },
            }),
          }),
        }),
    });
    await bench.lead();
    void bench.driver.writes.write([put("a")]);
    await bench.settle();
    expect(bench.aborts).toMatchObject([{ error: { message: "cannot be read" } }]);
  });
});
