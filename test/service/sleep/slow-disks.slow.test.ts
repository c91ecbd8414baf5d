/** A follower flushes before it confirms the quiesce flag, but not before it confirms a heartbeat. */
import { expect, test } from "vitest";
import type { PeerRequest } from "../../../src/protocol/peer.ts";
import { electionMinMs } from "../../world/durations.ts";
import { replicas } from "../../world/in-world.ts";
import { World } from "../../world/world.ts";

/**
 * The time for which elections may repeat if votes are late. Each election then succeeds only by chance, so no sum of timers
 * limits that time. It ends the wait for a group that never keeps a leader.
 */
const maxElectionsMs = 240_000;

/** Pauses for `ms`. Each vote request within the first `electionsMs` restarts the pause. */
async function pauseAfterElections(world: World, ms: number, electionsMs: number): Promise<void> {
  const { agenda } = world;
  const beganMs = agenda.nowMs;
  let endMs = beganMs + ms;
  world.observeCalls(({ request }) => {
    const messages = (request as Partial<PeerRequest> | null)?.messages ?? [];
    const isVote = messages.some(({ type }) => type === "requestVoteRequest");
    if (isVote && agenda.nowMs < beganMs + electionsMs) endMs = agenda.nowMs + ms;
  });
  while (agenda.nowMs < endMs) await world.pause(endMs - agenda.nowMs);
  world.observeCalls(null);
}

function expectSleep(slowMs: readonly number[], seed = 1): Promise<void> {
  const world = new World({
    seed,
    regions: replicas,
    vars: { SLEEP_AFTER_MS: "1000" },
  });
  // A vote waits for a flush of the candidate, and then for one of the voter (D2).
  const areVotesLate = 2 * Math.min(...slowMs) >= electionMinMs;
  const put = () => world.ask("weur", "PUT", "/keys/a", { body: "1" });
  /** Wakes the group, and counts the calls in the second minute after that, or after the last election. */
  const callsWhenIdle = async (electionsMs: number): Promise<number> => {
    for (let i = 0; i < 12; i++) await Promise.all([put(), world.pause(100)]);
    await world.callObject("shop/1", "/poke", { method: "POST" });
    await pauseAfterElections(world, 60_000, electionsMs);
    return (await world.count(() => world.pause(60_000))).requests;
  };
  return world.run(async () => {
    await put();
    await world.pause(60_000);
    for (const [i, ms] of slowMs.entries()) world.replica(`${i + 1}`).disk.slowMs = ms;
    expect(await callsWhenIdle(areVotesLate ? maxElectionsMs : 0)).toBe(0);
    for (const { disk } of world.replicas()) disk.slowMs = 0;
    expect(await callsWhenIdle(0)).toBe(0);
    expect((await put()).status).toBe(200);
    expect(await world.count(() => world.pause(60_000))).toMatchObject({ alarmsSet: 0 });
  });
}

test.each([
  [600, 600, 600],
  [1200, 1200, 1200],
  [1800, 1800, 1800],
  [0, 600, 2400],
  [0, 0, 3000],
])("[Q12] A group sleeps although its flushes take %i, %i and %i ms longer", (...slowMs) =>
  expectSleep(slowMs),
);

// With these seeds, the first flags fail, and each failure wakes the group.
test.each([2001, 13_001])(
  "[Q12] A group sleeps although its flags wait behind the flush of a wake, with seed %i",
  (seed) => expectSleep([1800, 1800, 1800], seed),
);
