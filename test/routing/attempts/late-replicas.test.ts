/** How long the steps of a request wait for a replica, and what they record about it. */
import { expect, test } from "vitest";
import { Deadline, pause } from "../../../src/base/deadline.ts";
import { callBatcher } from "../../../src/routing/calls/batcher-call.ts";
import { ReplicaGroupClient } from "../../../src/routing/calls/client.ts";
import { sendClientBatch } from "../../../src/routing/calls/client-batch.ts";
import { waitUnlessDelayed } from "../../../src/routing/calls/hedged-call.ts";
import { dueMs } from "../../../src/routing/calls/lateness.ts";
import { mayTakeOverFrom } from "../../../src/routing/attempts/leader-facts.ts";
import { unlessReplaced } from "../../../src/routing/attempts/late-calls.ts";
import { maxColdStartMs } from "../../../src/protocol/cold-starts.ts";
import { FakeGroup } from "../../support/edge/fake-group.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

/** Replica 1 hangs. The timers are the default ones. */
function groupOf(namespace: string): { fake: FakeGroup; group: ReplicaGroupClient } {
  const fake = new FakeGroup(namespace);
  fake.choose = (id) => (id === "1" ? "hangs" : "follows 1");
  const env = { ...fake.env(), ELECTION_MIN_MS: "2000", ELECTION_MAX_MS: "4000" };
  return { fake, group: new ReplicaGroupClient(env, namespace, { clientRegion: null }) };
}

test("[G10] No follower takes over from a leader whose load explains the delay", async () => {
  const { group } = groupOf("loaded");
  await inVirtualTime(async () => {
    expect(mayTakeOverFrom(group, "1")).toBe(true);
    group.known.load.noteResponse({ isLoaded: true });
    expect(mayTakeOverFrom(group, "1")).toBe(false);
  });
});

test("[E29] A candidate counts as the leader once, and gives way to the winner of its term", () => {
  const { leader } = groupOf("candidate").group.known;
  leader.observeHint("1", 1);
  leader.observeCandidate("2", 2);
  expect(leader.successorOf("1", 1)).toBe("2");
  leader.forget("2");
  leader.observeServer({ replica: "1", region: "local", role: "leader", term: 1, epoch: 1 });
  leader.observeCandidate("2", 2);
  expect(leader.id).toBe("1");
  leader.observeCandidate("2", 3);
  const { term } = leader;
  leader.observeHint("3", 3);
  expect(leader.successorOf("2", term)).toBe("3");
});

test.each([
  [100, false],
  [2000, true],
])(
  "[W7] After a call that was cancelled after %i ms, an isolate avoids its batcher: %s",
  async (ms, avoids) => {
    const { group } = groupOf(`cancelled-${ms}`);
    const fetch = (_: string, { signal }: RequestInit) =>
      pause(10_000, signal!).then(() => signal!.throwIfAborted());
    Object.assign(group.env.REPLICA, { get: () => ({ fetch }) });
    const { value } = await inVirtualTime(async () => {
      const end = new AbortController();
      setTimeout(() => end.abort(), ms);
      await callBatcher(group, { region: "enam", index: 0 }, null, new Deadline(5000, end.signal));
      return group.known.batchers.avoids("enam");
    });
    expect(value).toBe(avoids);
  },
);

test("A request waits only once for a replica that others have overtaken", async () => {
  const { group } = groupOf("overtaken");
  const never = new Promise(() => {});
  const { value, tookMs } = await inVirtualTime(async () => [
    await waitUnlessDelayed(group, "1", never),
    await waitUnlessDelayed(group, "1", never),
  ]);
  expect([value, tookMs]).toEqual([[false, false], dueMs(group, "1", "delayed")]);
});

test.each([
  ["that other voters can confirm shows", true],
  ["that may wait for the other voters does not show", false],
])("A silent read %s that its replica is unreachable", async (_, canConfirm) => {
  const { group } = groupOf(`silent-${canConfirm}`);
  const { value } = await inVirtualTime(async () => {
    const read = { type: "get", key: "a", metadataOnly: false } as const;
    const deadline = new Deadline(dueMs(group, "1", "silent") + 1);
    await sendClientBatch(group, "1", [read], deadline, { canConfirm }).catch(() => null);
    return group.health.isUnreachable("1");
  });
  expect(value).toBe(canConfirm);
});

test.each([
  ["no leader checks while its leader may be starting", false, []],
  ["leader checks once its followers have started", true, ["2", "3"]],
])("A late write without a takeover sends %s", async (_, haveStarted, checked) => {
  const { fake, group } = groupOf(`starting-${haveStarted}`);
  await inVirtualTime(async () => {
    group.known.leader.observeServer({
      replica: "1",
      region: "local",
      role: "leader",
      term: 1,
      epoch: 1,
    });
    if (haveStarted) for (const id of ["2", "3"]) group.health.noteInMemory(id);
    await unlessReplaced(group, "1", pause(maxColdStartMs));
  });
  expect([...new Set(fake.pokes)]).toEqual(checked);
});
