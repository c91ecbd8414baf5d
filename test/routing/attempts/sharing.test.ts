import { expect, test } from "vitest";
import { queueNameOf, termsOf } from "../../../src/routing/attempts/sharing.ts";
import { Deadline } from "../../../src/base/deadline.ts";
import { Connections, type Priority } from "../../../src/routing/calls/connections.ts";
import { Running } from "../../../src/routing/known/running.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

const write = { type: "delete", key: "a", requestId: "id", floor: 0 };
const read = { type: "get", key: "a" };
const leader = { kind: "leader", replica: "1" };
const first = { isFollowUp: false, isFirstAttempt: true };
const afterRefusal = { isFollowUp: true, isFirstAttempt: true };
const afterLoss = { isFollowUp: true, isFirstAttempt: false };

const nameOf = ([target, request, attempt]) => queueNameOf(termsOf(target, request, attempt)!);

test("[W8] Attempts share a call only if they would have the same target and flags alone", () => {
  const attempts = [
    [leader, write, first],
    [leader, write, afterRefusal],
    [leader, write, afterLoss],
    [{ ...leader, replica: "2" }, write, afterLoss],
    [{ kind: "hedge", replica: "1", via: "1" }, write, afterLoss],
    [{ kind: "hedge", replica: "1", via: "2" }, write, afterLoss],
    [{ kind: "takeover", replica: "2", from: "1" }, write, afterLoss],
    [{ kind: "empty", replica: "1" }, write, afterRefusal],
  ];
  expect(new Set(attempts.map(nameOf)).size).toBe(attempts.length);
  for (const [target, request, attempt] of attempts)
    expect(termsOf(target, request, attempt)).toMatchObject(attempt);
});

test("[W8] The retry of a read travels with ambiguous writes", () =>
  expect(nameOf([leader, read, afterRefusal])).toBe(nameOf([leader, write, afterLoss])));

test("[W8] A read that accepts any age does not wait with reads that need a majority", () => {
  const names = [null, 5000].map((maxStalenessMs) =>
    nameOf([leader, { ...read, accepts: { revision: 1, maxStalenessMs } }, first]),
  );
  expect(new Set([...names, nameOf([leader, read, first])]).size).toBe(3);
});

test("[W8] An attempt at a named replica has its own call", () =>
  expect(termsOf({ kind: "named", replica: "1", isMissing: null }, write, first)).toBeNull());

test("The work of a cancelled request counts only until its deadline", () =>
  inVirtualTime(async () => {
    const running = new Running();
    running.add(new Deadline(100));
    running.add(new Deadline(300));
    running.add(new Deadline(300))();
    expect([running.exceeds(1), running.exceeds(2)]).toEqual([true, false]);
    await new Promise((resolve) => setTimeout(resolve, 200));
    expect([running.exceeds(0), running.exceeds(1)]).toEqual([true, false]);
  }));

/** Leaves an orphaned call open beside the calls of other requests. Returns whether it has been ended after a second. */
async function isOrphanEnded(otherCalls: number, isWanted: boolean): Promise<boolean> {
  const ofIsolate = new Running();
  const ends: AbortController[] = [];
  const hang = (connections: Connections, priority: Priority): void => {
    const end = new AbortController();
    ends.push(end);
    const { signal } = end;
    const send = (): Promise<Response> =>
      new Promise((resolve) => signal.addEventListener("abort", () => resolve(null!)));
    void connections.use({ signal, abort: () => end.abort() }, priority, send);
  };
  const own = new Connections(5, ofIsolate);
  const isPreemptible = ({ isOrphaned }) => isOrphaned === true;
  hang(own, { rank: "urgent", isPreemptible });
  own.carry(new Promise(() => {}), () => isWanted);
  await own.follow(Promise.resolve());
  for (let i = 0; i < otherCalls; i++) hang(new Connections(5, ofIsolate), { rank: "urgent" });
  await new Promise((resolve) => setTimeout(resolve, 1000));
  const isEnded = ends[0]!.signal.aborted;
  for (const end of ends) end.abort();
  return isEnded;
}

test.for([
  ["gives way to five calls of other requests", 5, false, true],
  ["stays open beside four", 4, false, false],
  ["stays open while another request of its batch waits for it", 5, true, false],
] as const)("[W9] The call of a request that has ended %s", async ([, others, isWanted, isEnded]) =>
  expect((await inVirtualTime(() => isOrphanEnded(others, isWanted))).value).toBe(isEnded),
);
