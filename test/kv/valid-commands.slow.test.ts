/** A committed command that throws would stop every replica, also after a restart. So each command that passes validation needs a result. */
import { afterAll, expect, test } from "vitest";
import { type Command, isClientCommand } from "../../src/kv/command.ts";
import { dedupWindowSize } from "../../src/kv/dedup/dedup-window.ts";
import { clientBatchVersions } from "../../src/protocol/client.ts";
import { MalformedBody, toBytes } from "../../src/protocol/codec.ts";
import { Random } from "../../src/raft/random.ts";
import { asIndex, asTerm } from "../../src/raft/types.ts";
import { Applier } from "../../src/replica/applier.ts";
import { DurableStorage } from "../../src/replica/storage/storage.ts";
import { parseClientBatch } from "../../src/replica/validate.ts";
import { drawStorageLimits, resetStorageLimits } from "../replica/storage/random-limits.ts";
import { CommandGenerator } from "../support/kv/command-generator.ts";
import { StateMachineHarness } from "../support/kv/state-machine-harness.ts";
import { nothing } from "../support/raft/persist.ts";
import { MemoryDatabase } from "../support/storage/sqlite.ts";

afterAll(resetStorageLimits);

const oddStrings = ["", "a", "a+", "a.", "\0", "\uD800", "\uD801", "\u{10FFFF}", "__proto__"];
const oddNumbers = [-1, 0, 1, 2, 1000, Number.MAX_SAFE_INTEGER];

/** Imitates the bugs of an edge: a field gets an odd value, or the value that it had in an earlier command. */
class Scrambler {
  readonly #random: Random;
  readonly #earlier = new Map<string, unknown[]>();

  constructor(random: Random) {
    this.#random = random;
  }

  scramble(value: unknown): unknown {
    if (Array.isArray(value)) return value.slice(0, 10).map((each) => this.scramble(each));
    if (typeof value === "string" && this.#chance(15)) return this.#pick(oddStrings);
    if (typeof value === "number" && this.#chance(15)) return this.#pick(oddNumbers);
    if (typeof value !== "object" || value === null || value instanceof Uint8Array) return value;
    const fields = Object.entries(value).map(([name, own]) => [name, this.#field(name, own)]);
    const [name, values] = this.#pick([...this.#earlier]) ?? [];
    const added = name !== undefined && this.#chance(2) ? [[name, this.#pick(values!)]] : [];
    return Object.fromEntries([...added, ...fields]);
  }

  #field(name: string, own: unknown): unknown {
    if (name === "type") return own;
    const values = [this.scramble(own), ...(this.#earlier.get(name) ?? [])].slice(0, 8);
    this.#earlier.set(name, values);
    return this.#chance(6) ? this.#pick(values) : values[0];
  }

  #pick<T>(all: readonly T[]): T | undefined {
    return all[this.#random.between(0, Math.max(0, all.length - 1))];
  }

  #chance(times: number): boolean {
    return this.#random.between(1, times) === 1;
  }
}

function isValid(command: unknown): command is Command {
  try {
    parseClientBatch({ version: clientBatchVersions.at(-1), requests: [command] });
    return true;
  } catch (error) {
    if (error instanceof MalformedBody) return false;
    throw error;
  }
}

/** `SEARCHES=300` runs more seeds. */
const seeds = Array.from(
  { length: Math.ceil(Number(process.env["SEARCHES"] ?? 40) / 8) },
  (_, i) => i + 1,
);

test.each(seeds)("Each valid command gets a result, whatever its ids: seed %i", (seed) => {
  const random = new Random(seed);
  drawStorageLimits(random);
  const storage = new DurableStorage({ sql: new MemoryDatabase(), sync: () => Promise.resolve() });
  const limits = { dedupWindow: dedupWindowSize, entriesPerConsistencyCheck: 1000 };
  const applier = new Applier(storage, limits, () => {});
  const twin = new StateMachineHarness();
  const [generator, scrambler] = [new CommandGenerator(random, twin), new Scrambler(random)];
  for (let index = 1; index <= 200; index++) {
    const commands = generator
      .nextEntry(3)
      .slice(0, 10)
      .flatMap((each) =>
        isClientCommand(each) ? [scrambler.scramble(each)].filter(isValid) : [each],
      );
    const data = toBytes(commands);
    const entries = [{ type: "command", term: asTerm(1), index: asIndex(index), data } as const];
    storage.persist({ ...nothing, entries });
    applier.apply(entries);
    expect(twin.apply(...commands)).toHaveLength(commands.filter(isClientCommand).length);
    if (index % 20 === 0) applier.saveAppliedIndex(asIndex(index));
  }
  expect(twin.state.sequence, "the executed commands").toBeGreaterThan(200);
});

const value = { key: "a", value: new Uint8Array(), contentType: null };
const lock = { type: "acquireLock", ...value, ttlMs: 1000, lock: "a", holder: "a" };
const progress = { lines: 1, digest: "" };

test.each<[string, (name: string) => object]>([
  ["a key", (key) => ({ type: "put", ...value, key })],
  [
    "a transaction",
    (key) => ({ type: "transaction", if: [], then: [{ type: "put", ...value, key }], else: [] }),
  ],
  [
    "a restore",
    (key) => ({ type: "stageKeys", session: "a", keys: [{ ...value, key }], progress }),
  ],
  ["an upload", (upload) => ({ type: "stage", upload, part: 0, data: value.value })],
  ["a lock", (name) => ({ ...lock, lock: name })],
  ["a holder", (holder) => ({ ...lock, holder })],
  ["an idempotency key", (name) => ({ ...lock, idempotency: { name, fingerprint: "" } })],
])("A lone surrogate in %s is invalid", (_, draft) => {
  const commands = ["😀", "\uD800"].map((name) =>
    Object.assign(draft(name), { requestId: "r", floor: 0 }),
  );
  expect(commands.map(isValid)).toEqual([true, false]);
});
