/** Runs each sequence of collection methods in a transaction, and compares the results and the stored keys with a model. */
import { createHash } from "node:crypto";
import { expect, onTestFinished, vi } from "vitest";
import { z } from "zod";
import type { QuorumKV } from "../../src/client/index.ts";
import { collection, transact, type Tx } from "../../src/structures/collection.ts";
import { ClientUnderTest } from "../client/client-under-test.ts";

const byName = { name: (name: string) => name };
const define = (folder: string, isIndexed: boolean) =>
  collection(folder, z.string(), isIndexed ? { unique: byName, index: byName } : {});
const open = (users: ReturnType<typeof define>, tx: Tx) => users(tx);

/** The methods that a transaction offers, for records that are names. */
class Model {
  readonly #records = new Map<string, { readonly name: string; readonly ttl: number | null }>();
  readonly #isIndexed: boolean;

  constructor(isIndexed: boolean) {
    this.#isIndexed = isIndexed;
  }

  get(id: string): string | null {
    return this.#records.get(id)?.name ?? null;
  }

  getMany(ids: readonly string[]): Map<string, string | null> {
    return new Map(ids.map((id) => [id, this.get(id)]));
  }

  find(_index: "name", value: string): { id: string; value: string } | null {
    const id = [...this.#records.keys()].find((each) => this.get(each) === value);
    return id === undefined ? null : { id, value };
  }

  /** Returns the code of an error instead of throwing it. */
  put(id: string, name: string, { ttl = null }: { readonly ttl?: number | null } = {}): string {
    if (this.#isIndexed && (this.find("name", name)?.id ?? id) !== id) return "not_unique";
    this.#records.set(id, { name, ttl });
    return name;
  }

  insert(id: string, name: string): string {
    return this.#records.has(id) ? "record_exists" : this.put(id, name);
  }

  update(id: string, change: (old: string | null) => string): string {
    return this.put(id, change(this.get(id)), this.#records.get(id));
  }

  touch(id: string, { ttl }: { readonly ttl: number | null }): boolean {
    const old = this.#records.get(id);
    if (old) this.#records.set(id, { ...old, ttl });
    return old !== undefined;
  }

  delete(id: string): boolean {
    return this.#records.delete(id);
  }

  /** Returns the key, value and TTL of each record and index entry, in the documented format. */
  storedKeys(folder: string): string[] {
    return [...this.#records].flatMap(([id, { name, ttl }]) => {
      const hash = createHash("sha256").update(`s${name} `).digest("hex");
      const entries = this.#isIndexed ? [`unique/name/${hash}`, `index/name/s${name} ${id}`] : [];
      const lines = [`/${id} = "${name}"`, ...entries.map((entry) => `:${entry} = ${id}`)];
      return lines.map((line) => `${folder}${line}, ${ttl}`);
    });
  }
}

const steps = {
  get: (users) => users.get("a"),
  getMany: (users) => users.getMany(["a", "b"]),
  find: (users) => users.find("name", "ann"),
  put: (users) => users.put("a", "bob", { ttl: 200 }),
  insert: (users) => users.insert("a", "ann"),
  update: (users) => users.update("a", (old) => `${old}x`),
  touch: (users) => users.touch("a", { ttl: 300 }),
  delete: (users) => users.delete("a"),
  putRival: (users) => users.put("b", "ann"),
} satisfies Record<string, (users: Model | ReturnType<typeof open>) => unknown>;

type Step = keyof typeof steps;

interface Start {
  readonly isIndexed: boolean;
  /** True if the record `a` exists before the transaction. Otherwise the collection has only another record. */
  readonly exists: boolean;
}

export const starts: readonly Start[] = [true, false].flatMap((isIndexed) =>
  [true, false].map((exists) => ({ isIndexed, exists })),
);

const sequencesOf = (names: readonly Step[], length: number): Step[][] =>
  length === 0
    ? [[]]
    : sequencesOf(names, length - 1).flatMap((rest) => names.map((name) => [...rest, name]));

/** Checks the results of a sequence in a collection of its own. Returns the keys that the model expects. */
async function runSequence(kv: QuorumKV, start: Start, sequence: Step[]): Promise<string[]> {
  const folder = sequence.join("-");
  const [users, model] = [define(folder, start.isIndexed), new Model(start.isIndexed)];
  const [id, name] = start.exists ? ["a", "ann"] : ["c", "cy"];
  await users(kv).put(id, name, { ttl: 100 });
  model.put(id, name, { ttl: 100 });
  let attempts = 0;
  const results: unknown[] = [];
  await transact(kv, async (tx) => {
    expect(++attempts, `attempts of ${folder}`).toBe(1);
    for (const step of sequence) {
      const result = Promise.resolve(steps[step](open(users, tx)));
      results.push(await result.catch((error: unknown) => (error as { code?: string }).code));
    }
  });
  expect(results, folder).toEqual(sequence.map((step) => steps[step](model)));
  return model.storedKeys(folder);
}

export async function checkSequences(start: Start, length: number): Promise<void> {
  // The clock stands still, so each expiration shows its TTL.
  const now = 1_800_000_000;
  vi.useFakeTimers({ toFake: ["Date"], now: 1000 * now });
  onTestFinished(() => void vi.useRealTimers());
  const { kv } = new ClientUnderTest();
  const names = (Object.keys(steps) as Step[]).filter((step) => start.isIndexed || step !== "find");
  const expected: string[] = [];
  for (const sequence of sequencesOf(names, length))
    expected.push(...(await runSequence(kv, start, sequence)));
  const stored = (await Array.fromAsync(kv.entries()))
    .filter(({ name }) => !name.endsWith(":indexes"))
    .map(
      ({ name, value, expiration }) =>
        `${name} = ${value}, ${expiration ? expiration - now : null}`,
    );
  expect(stored.toSorted()).toEqual(expected.toSorted());
}
