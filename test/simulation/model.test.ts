/** Simulator: the model of the store against the state machine, on random commands. */
import { expect, test } from "vitest";
import { isWrite } from "../../src/base/draft.ts";
import type { ClientCommand, Command, TickCommand } from "../../src/kv/command.ts";
import { Random } from "../../src/raft/random.ts";
import { RequestGenerator } from "./request-generator.ts";
import { ObservedState } from "./observed-state.ts";
import { ModelComparison } from "./model-comparison.ts";
import { Coverage } from "./coverage.ts";

/** Applies random commands to both. Returns the coverage. */
function walk(seed: number): Coverage {
  const random = new Random(seed);
  const observed = new ObservedState();
  // Some dedup windows hold only a few entries.
  const pair = new ModelComparison([10, 100, 32_768][seed % 3]);
  let nowMs = 1000;
  const clock = (): number => nowMs;
  const drafts = new RequestGenerator({
    name: "c",
    random,
    ranges: new Random(-seed),
    hasAppends: false,
    observed,
    nowMs: clock,
    groupMs: clock,
  });
  const sent: ClientCommand[] = [];
  const draw = (): ClientCommand => {
    const isAgain = sent.length > 0 && random.between(0, 3) === 0;
    if (isAgain) return sent[random.between(Math.max(0, sent.length - 8), sent.length - 1)]!;
    let draft = drafts.next();
    while (!isWrite(draft)) draft = drafts.next();
    observed.recordRequest(draft);
    const floor = Math.max(0, pair.sequence - random.between(0, 12));
    sent.push({ ...draft, requestId: `r${sent.length}`, floor });
    return sent.at(-1)!;
  };
  for (let n = 0; n < 400; n++) {
    nowMs += random.between(0, random.between(0, 9) === 0 ? 2000 : 50);
    // The clocks of successive leaders differ.
    const tick: TickCommand = { type: "tick", nowMs: nowMs - random.between(0, 30) };
    const commands = Array.from({ length: random.between(1, 3) }, draw);
    const results = pair.apply(random.between(0, 2) === 0 ? commands : [tick, ...commands]);
    commands.forEach((command, i) => observed.recordResult(command, results[i]!));
  }
  return pair.coverage;
}

test("the model and the state machine agree on random commands", () => {
  const coverage = new Coverage();
  for (let seed = 1; seed <= 15; seed++) coverage.add(walk(seed).counts);
  const { counts } = coverage;
  expect(counts["replaced value omitted from a repeated transaction"]).toBeGreaterThan(10);
  expect(counts["idempotency key replayed"]).toBeGreaterThan(10);
  expect(counts["lease expired with keys"]).toBeGreaterThan(10);
  expect(counts["request expired"]).toBeGreaterThan(10);
});

test.each([1, 2, 3, 4])(
  "both delete 256 expired keys per tick, in the same order (seed %i)",
  (seed) => {
    const random = new Random(seed);
    const pair = new ModelComparison();
    const value = new Uint8Array();
    let sequence = 0;
    const ask = (command: object): Command =>
      ({ requestId: `r${++sequence}`, floor: 0, ...command }) as Command;
    pair.apply([{ type: "tick", nowMs: 1000 }]);
    pair.apply([1, 2, 3].map(() => ask({ type: "grant", ttlMs: random.between(1, 3) })));
    const keys = Array.from({ length: 1000 }, (_, i) => `k${i}`);
    const puts = keys.map((key) => {
      const lease = random.between(1, 6);
      const expiry =
        lease <= 3
          ? { type: "lease", lease: String(lease) }
          : { type: "at", expiresMs: random.between(1000, 1003) };
      return ask({ type: "put", key, value, contentType: null, expiry });
    });
    pair.apply(puts);
    let ticks = 0;
    for (; pair.model.holdings.rows.size > 0; ticks++) {
      const wanted = keys.filter(() => random.between(0, 99) === 0);
      const more = random.between(0, 1) === 0 ? { keys: wanted } : {};
      // A partly expired lease can be neither revoked nor kept alive.
      const lease = String(random.between(1, 3));
      pair.apply([
        { type: "tick", nowMs: 1003, ...more },
        ask({ type: "keepAlive", lease }),
        ask({ type: "revoke", lease }),
      ]);
    }
    expect(ticks).toBeGreaterThan(2);
    expect(pair.model.holdings.leases.size).toBe(0);
  },
);
