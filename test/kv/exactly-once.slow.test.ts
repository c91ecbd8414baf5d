import { describe, expect, test } from "vitest";
import type { PutCommand } from "../../src/kv/command.ts";
import { dedupWindowSize } from "../../src/kv/dedup/dedup-window.ts";
import { Random } from "../../src/raft/random.ts";
import { StateMachineHarness, describeResult, utf8 } from "../support/kv/state-machine-harness.ts";

/** Pending requests. Each is sent once or more; some attempts are delayed, some lost. */
const clients = 40;
const rounds = 180;

/**
 * Tests the argument in dedup-window.ts: a request's floor is never above the sequence at which it
 * was first sent. Each request writes a key of its own, so a version above 1 is a second effect.
 */
describe.each([1, 2])("Random duplicates, seed %i:", (seed) => {
  test("no request takes effect twice, and restarts change no result", () => {
    const random = new Random(seed);
    const steady = new StateMachineHarness();
    const restarted = new StateMachineHarness();
    const attempts: PutCommand[] = [];
    const firstResults = new Map<string, string>();
    const seen = { duplicates: 0, expired: 0, forgotten: 0 };
    let requests = 0;

    for (let round = 0; round < rounds; round++) {
      do attempts.push(newRequest(`${requests++}`));
      while (attempts.length < clients);
      // Half of the new requests are applied at once, at the sequence right after their floor.
      const first = random.between(0, 1) === 0 ? [attempts.at(-1)!] : [];
      const turn = [first, ...turnOf(random.between(1, 4))];
      const [results, same] = [steady.applyEntries(turn), restarted.applyEntries(turn)];
      expect(same).toEqual(results);
      turn.flat().forEach((command, i) => check(command, describeResult(results[i]!)));
      // Small steps, so that attempts reach the end of the window one by one; and sometimes
      // almost the whole window at once.
      const gap = round % 60 === 1 ? dedupWindowSize - random.between(0, 20) : random.between(0, 2);
      for (const harness of [steady, restarted]) harness.fill(gap);
      if (random.between(0, 9) === 0) restarted.restart();
      expect(restarted.state).toEqual(steady.state);
    }
    expect(Math.min(...Object.values(seen)), JSON.stringify(seen)).toBeGreaterThan(0);

    function newRequest(requestId: string): PutCommand {
      const { sequence } = steady.state;
      // Any earlier sequence is a valid floor. Those around the end of the window are the
      // critical ones.
      const age = [
        0,
        random.between(0, 3),
        dedupWindowSize - random.between(0, 3),
        dedupWindowSize * 2,
      ];
      const floor = Math.max(0, sequence - age[random.between(0, 3)]!);
      return {
        type: "put",
        requestId,
        floor,
        key: requestId,
        value: utf8("v"),
        contentType: null,
      };
    }

    function turnOf(entries: number): PutCommand[][] {
      return Array.from({ length: entries }, () =>
        Array.from({ length: random.between(0, 3) }, () => {
          const newest = attempts.length - 1;
          const at = [newest, nearestToEdge(), random.between(0, newest)][random.between(0, 2)]!;
          const [command] = attempts.slice(at, at + 1);
          // Most requests are sent again later; one in four is given up.
          if (random.between(0, 3) === 0) attempts.splice(at, 1);
          return command;
        }).flatMap((command) => command ?? []),
      );
    }

    /** The attempt that expires next, or that expired last. */
    function nearestToEdge(): number {
      const edge = steady.state.sequence - dedupWindowSize - random.between(0, 1);
      const distances = attempts.map(({ floor }) => Math.abs(floor - edge));
      return distances.indexOf(Math.min(...distances));
    }

    function check({ requestId, key }: PutCommand, answer: string): void {
      expect(steady.row(key)?.version ?? 0, `effects of request ${requestId}`).toBeLessThan(2);
      const before = firstResults.get(requestId);
      if (answer === "expired") {
        seen.expired++;
        if (before !== undefined) seen.forgotten++;
        return;
      }
      if (before !== undefined) {
        seen.duplicates++;
        expect(answer).toBe(before);
      }
      firstResults.set(requestId, answer);
    }
  });
});

test("A transaction with an idempotency key returns all values on retries by the edge and by the client", () => {
  const harness = new StateMachineHarness();
  harness.run("put a old");
  const named = { idempotency: { name: "n", fingerprint: "f" } };
  const reads = { if: [], then: [{ type: "get", key: "a" }], else: [], floor: 0 } as const;
  const command = { type: "transaction", requestId: "r", ...reads, ...named } as const;
  const [first] = harness.apply(command);
  harness.run("put a new");
  expect(harness.apply(command)).toEqual([first]);
  expect(harness.apply({ ...command, requestId: "later" })).toEqual([
    { type: "replayed", result: first },
  ]);
});
