/** The operations whose CPU time is measured. Each read checks the size of its result. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { itemsOf, prefix, usersOf } from "../bulk/data.ts";
import type { Store } from "./store.ts";

export interface Operation {
  readonly name: string;
  /** Times are given for one unit, and each call handles `units` of them. */
  readonly unit: "key" | "call" | "MB";
  readonly units: number;
  /** The measured calls. Half as many precede them, rounded down, so that V8 has compiled the code. */
  readonly calls: number;
  /** True if each replica has to do the work. */
  readonly isWrite?: true;
  /** True to report the CPU time of the client, too. */
  readonly withClient?: boolean;
  /** Stores what the operation needs. It is not measured. */
  readonly prepare?: (store: Store) => Promise<unknown>;
  readonly run: (store: Store, call: number) => Promise<unknown>;
}

export const pageSize = 1000;
const batchSize = 128;
const parallelCalls = 32;
const largeMb = 25;

/** Returns the operations in an order in which each finds its data. The first one is the import. */
export function operationsOn(keys: number, valueBytes: number, scale: number): Operation[] {
  const items = itemsOf(keys, valueBytes);
  const pages = items.filter((_, i) => i % pageSize === 0).map(({ key }) => key.slice(0, -3));
  const small = new TextEncoder().encode(items[0]!.value);
  const large = new Uint8Array(randomBytes(largeMb * 1e6));
  const scaled = (calls: number): number => Math.ceil(calls * scale);
  const scattered = (call: number, size = keys): number =>
    (Math.imul(call + 1, 0x9e3779b1) >>> 0) % size;
  // 1543 is a prime, so the keys of a batch differ.
  const batchOf = (call: number): typeof items =>
    Array.from({ length: batchSize }, (_, i) => items[(scattered(call) + i * 1543) % keys]!);
  const get: Operation["run"] = async (store, call) =>
    assert.equal(await store.get(items[scattered(call)]!.key), small.length);
  const put: Operation["run"] = (store, call) => store.put(items[scattered(call)]!.key, small);
  const ofAllKeys = { unit: "key", units: keys } as const;
  const lists = [false, true].map((values): Operation => ({
    name: `list of 1,000 keys${values ? " with values" : ""}`,
    unit: "key",
    units: pageSize,
    calls: scaled(60),
    withClient: values,
    run: async (store, call) =>
      assert.equal(await store.list(pages[scattered(call, pages.length)]!, values), pageSize),
  }));
  return [
    { name: "import", ...ofAllKeys, calls: 1, isWrite: true, run: (store) => store.import(items) },
    {
      name: "export",
      ...ofAllKeys,
      calls: scaled(100_000 / keys),
      run: async (store) => assert.equal(await store.export(pages), keys),
    },
    ...lists,
    {
      name: "`count`",
      ...ofAllKeys,
      calls: scaled(600_000 / keys),
      run: async (store) => assert.equal(await store.count(prefix), keys),
    },
    {
      name: "get of 128 keys",
      unit: "key",
      units: batchSize,
      calls: scaled(80),
      run: async (store, call) =>
        assert.equal(await store.getMany(batchOf(call).map(({ key }) => key)), batchSize),
    },
    { name: "single get", unit: "call", units: 1, calls: scaled(800), run: get },
    {
      name: "transaction of 128 puts",
      unit: "key",
      units: batchSize,
      calls: scaled(60),
      isWrite: true,
      run: (store, call) => store.putMany(batchOf(call)),
    },
    { name: "single put", unit: "call", units: 1, calls: scaled(200), isWrite: true, run: put },
    {
      name: "16 gets and 16 puts at once",
      unit: "call",
      units: parallelCalls,
      calls: scaled(30),
      isWrite: true,
      run: (store, call) =>
        Promise.all(
          Array.from({ length: parallelCalls }, (_, i) =>
            (i % 2 === 0 ? get : put)(store, call * parallelCalls + i),
          ),
        ),
    },
    {
      name: "a collection's page of 20 by an index",
      unit: "call",
      units: 1,
      calls: scaled(300),
      prepare: (store) => store.insertUsers(usersOf(3000)),
      run: async (store, call) => assert.equal(await store.listTeam(`t${call % 100}`, 20), 20),
    },
    {
      name: "put of 25 MB",
      unit: "MB",
      units: largeMb,
      calls: scaled(2),
      isWrite: true,
      run: (store, call) => store.put(`large/${call}`, large),
    },
    {
      name: "get of 25 MB",
      unit: "MB",
      units: largeMb,
      calls: scaled(4),
      prepare: (store) => store.put("read", large),
      run: async (store) => assert.equal(await store.get("read"), large.length),
    },
    {
      name: "`deletePrefix`",
      ...ofAllKeys,
      calls: 1,
      isWrite: true,
      run: (store) => store.deletePrefix(prefix),
    },
  ];
}
