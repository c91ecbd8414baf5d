/** Retries with an idempotency key after restores, checked against the keys themselves. */
import { expect, test } from "vitest";
import type { ClientCommand, OpenPieceCommand } from "../../src/kv/command.ts";
import { firstRevisionOfEpoch } from "../../src/kv/epochs.ts";
import { allKeys } from "../../src/kv/key-range.ts";
import { Random } from "../../src/raft/random.ts";
import { StateMachineHarness } from "../support/kv/state-machine-harness.ts";

interface Export {
  readonly revision: number;
  readonly rows: readonly (readonly [key: string, value: Uint8Array])[];
}

type Origin = Pick<OpenPieceCommand, "source" | "recordsSource">;

/** Each payment increments a key of its own, which so shows how often the payment is in the data. */
class Ledger {
  readonly machine = new StateMachineHarness();
  #count = 0;

  run(draft: object): any {
    const ids = { requestId: `r${this.#count++}`, floor: this.machine.state.sequence };
    const command = { ...ids, ...draft } as ClientCommand;
    return this.machine.apply({ type: "tick", nowMs: 1000 + this.#count }, command)[0]!;
  }

  pay(name: string, operation: object = { type: "increment", key: name, by: 1 }): string {
    const idempotency = { name, fingerprint: "f" };
    const result = this.run({
      type: "transaction",
      if: [],
      then: [operation],
      else: [],
      idempotency,
    });
    if (result.type === "replayed") return `replayed ${result.result.type}`;
    return result.afterRestore ?? result.type;
  }

  timesIn(name: string): number {
    return Number(new TextDecoder().decode(this.machine.row(name)?.value));
  }

  export(): Export {
    const keys = this.machine.storage.state.table.scan(allKeys, "ascending", 100);
    const rows = keys.map(([key]) => [key, this.machine.row(key)!.value] as const);
    return { revision: this.machine.state.revision, rows };
  }

  restore(
    { revision, rows }: Export,
    origin: Origin = { source: revision, recordsSource: true },
    name = `${this.#count}`,
  ) {
    const session = "s";
    const keys = rows.map(([key, value]) => ({ key, value, contentType: null }));
    this.run({ type: "openPiece", restore: name, piece: 1, session, ...origin });
    this.run({ type: "stageKeys", session, keys, progress: { lines: 1, digest: "" } });
    const counts = { imported: keys.length, leased: 0, expired: 0 };
    const { type } = this.run({ type: "endPiece", session, counts, total: keys.length });
    expect(type).toBe("keysReplaced");
  }
}

/** Pays, exports and restores at random. Returns how often each result has occurred. */
function walk(seed: number, restores: number, origins: readonly (Origin | undefined)[]) {
  const [random, ledger] = [new Random(seed), new Ledger()];
  const pick = <T>(all: readonly T[]): T => all[random.between(0, all.length - 1)]!;
  const exports = [ledger.export()];
  const results: string[] = [];
  for (let n = 0; n < restores; n++) {
    for (let i = random.between(0, 4); i > 0; i--) {
      const name = `payment ${random.between(0, n + 2)}`;
      const before = ledger.timesIn(name);
      const result = ledger.pay(name);
      expect(ledger.timesIn(name), `seed ${seed}`).toBe(result === "unknown" ? before : 1);
      results.push(result);
      if (random.between(0, 1) === 0) exports.push(ledger.export());
    }
    ledger.restore(pick(exports), pick(origins));
    if (random.between(0, 4) === 0) ledger.machine.restart();
  }
  return results;
}

const seeds = Array.from({ length: 12 }, (_, i) => i + 1);

test("After up to 16 restores of own exports, each retry leaves its write in the keys once", () => {
  const results = new Set(seeds.flatMap((seed) => walk(seed, 17, [undefined])));
  expect(results).toEqual(new Set(["transaction", "replayed transaction"]));
});

test.each<[string, readonly (Origin | undefined)[]]>([
  ["more restores", [undefined]],
  ["restores of other keys", [undefined, undefined, { recordsSource: true }]],
  ["restores at older leaders", [undefined, undefined, { source: 0 }]],
])("After %s, a retry is right or fails", (_, origins) => {
  const results = new Set(seeds.flatMap((seed) => walk(seed, 50, origins)));
  expect(results).toEqual(new Set(["transaction", "replayed transaction", "unknown"]));
});

test("A rebuild leaves retries as they are, but makes earlier exports uncertain", () => {
  const ledger = new Ledger();
  ledger.pay("p");
  const saved = ledger.export();
  ledger.machine.apply({ type: "advance", revision: firstRevisionOfEpoch(2) });
  expect(ledger.pay("p")).toBe("replayed transaction");
  ledger.restore(saved);
  expect(ledger.pay("p")).toBe("unknown");
});

test("An export from before a deletion is uncertain, also if the edge names its revision", () => {
  const ledger = new Ledger();
  ledger.pay("p");
  const saved = ledger.export();
  ledger.run({ type: "deleteNamespace" });
  ledger.pay("p");
  ledger.restore(saved);
  expect(ledger.pay("p")).toBe("unknown");
});

test("A first piece that is sent again with another export has the source of that export", () => {
  const ledger = new Ledger();
  const empty = ledger.export();
  ledger.pay("p");
  const opening = {
    type: "openPiece",
    restore: "r",
    piece: 1,
    session: "lost",
    recordsSource: true,
  };
  ledger.run({ ...opening, source: ledger.export().revision });
  ledger.restore(empty, undefined, "r");
  expect(ledger.pay("p")).toBe("transaction");
});

test("A refusal is replayed, unless the restored keys contain an earlier execution", () => {
  const ledger = new Ledger();
  const limited = { type: "limitedIncrement", key: "stock", by: 1, max: 1 };
  const empty = ledger.export();
  ledger.pay("p", limited);
  const paid = ledger.export();
  ledger.restore(empty);
  ledger.pay("other", limited);
  expect([ledger.pay("p", limited), ledger.pay("p", limited)]).toEqual([
    "refused",
    "replayed refused",
  ]);
  ledger.restore(paid);
  expect(ledger.pay("p", limited)).toBe("replayed transaction");
});

test("A late duplicate of a write is not applied again", () => {
  const ledger = new Ledger();
  const empty = ledger.export();
  const put = ledger.machine.command("put a 1");
  ledger.run(put);
  ledger.restore(empty);
  expect(ledger.run(put)).toMatchObject({ type: "put", afterRestore: "lost" });
  expect(ledger.machine.row("a")).toBeNull();
});
