/** Reads on a follower that has restarted and not booted. The test plays its leader, replica 2. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { toBytes } from "../../../src/protocol/codec.ts";
import { asIndex, asTerm, type Entry } from "../../../src/raft/types.ts";
import { append, DriverHarness, entryId, get, put } from "../../support/replica/driver-harness.ts";
import { lineOf, stateOf } from "./driver-group.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] }));
afterEach(() => void vi.useRealTimers());

const noop = (term: number, index: number): Entry => ({
  term: asTerm(term),
  index: asIndex(index),
  type: "noop",
  data: new Uint8Array(),
});

const write = (term: number, index: number, value: string): Entry => ({
  ...noop(term, index),
  type: "command",
  data: toBytes([put(value, "a")]),
});

/**
 * Starts a bounded read, for which the leader of `term` confirms index 2. The follower has applied the value "old" at
 * index 1, and has stored `second` without knowing whether it is committed.
 */
async function readWith(
  second: Entry,
  term: number,
): Promise<{ readonly follower: DriverHarness; readonly line: Promise<string> }> {
  const earlier = new DriverHarness();
  earlier.driver.receiveRequest("2", [
    append({ entries: [write(1, 1, "old"), second], leaderCommit: 1 }),
  ]);
  await earlier.settle();
  earlier.storage.state.settle();
  await earlier.storage.durable();
  earlier.driver.stop();
  const follower = new DriverHarness({ disk: earlier.disk });
  follower.readIndex = () => Promise.resolve({ index: asIndex(2), epoch: 1, term });
  follower.driver.replay();
  const level = { type: "bounded", maxStalenessMs: 1000 } as const;
  const line = follower.driver.reads.readAtLevel({ ...get(), level }, follower.nowMs).then(lineOf);
  return { follower, line };
}

/** The leader sends its committed write of the value "new" at index 2. */
function commitWrite({ driver }: DriverHarness, term: number): void {
  const entries = [write(term, 2, "new")];
  driver.receiveRequest("2", [append({ term, prev: entryId(1, 1), entries, leaderCommit: 2 })]);
}

describe("[R29] A passive follower", () => {
  test("serves its state if the other entries are of the leader's term and have no commands", async () => {
    const { follower, line } = await readWith(noop(1, 2), 1);
    expect(await stateOf(line)).toBe("old bounded 0");
    expect(follower.driver.raft.hasStarted).toBe(false);
  });

  test("waits for a stored command that it has not recorded as committed", async () => {
    const { follower, line } = await readWith(write(1, 2, "new"), 1);
    expect(await stateOf(line)).toBe("open");
    commitWrite(follower, 1);
    expect(await line).toBe("new bounded 0");
  });

  test("waits for the write of a newer leader in place of its own entry without a command", async () => {
    const { follower, line } = await readWith(noop(1, 2), 2);
    expect(await stateOf(line)).toBe("open");
    commitWrite(follower, 2);
    expect(await line).toBe("new bounded 0");
  });
});
