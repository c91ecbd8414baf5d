/** The keys and records of the benchmarks `bulk` and `cpu`. They are the same in each run. A record has about 200 bytes. */
import { createHash } from "node:crypto";

export interface Item {
  readonly key: string;
  readonly value: string;
}

export interface User {
  readonly id: string;
  readonly value: { readonly team: string; readonly email: string; readonly text: string };
}

export const prefix = "k/";

/** The keys that one request to another store carries. 128 is the default of etcd's `--max-txn-ops`. */
export const perRequest = { plainImport: 10_000, etcdTransaction: 128 } as const;

const hex = (seed: string, length: number): string =>
  createHash("shake128", { outputLength: length }).update(seed).digest("hex").slice(0, length);

/** Returns items in the order of their keys. Half of each value can be compressed well. */
export const itemsOf = (count: number, valueBytes = 200): Item[] =>
  Array.from({ length: count }, (_, i) => ({
    key: prefix + String(i).padStart(9, "0"),
    value: JSON.stringify({
      id: hex(`${i}`, Math.ceil(valueBytes / 2)),
      // The JSON around both fields has 19 bytes.
      note: "".padEnd(valueBytes / 2 - 19, "lorem ipsum "),
    }),
  }));

export const usersOf = (count: number): User[] =>
  Array.from({ length: count }, (_, i) => ({
    id: hex(`id ${i}`, 16),
    value: {
      team: `t${i % 100}`,
      email: `${hex(`email ${i}`, 12)}@example.com`,
      text: hex(`text ${i}`, 130),
    },
  }));

export const shuffledKeys = (items: readonly Item[]): string[] =>
  items
    .map(({ key }) => hex(key, 8) + key)
    .toSorted()
    .map((text) => text.slice(8));

export const toLines = (all: readonly object[]): string =>
  all.map((each) => `${JSON.stringify(each)}\n`).join("");

/** Returns the file that an export of these items would write. */
export const toExport = (items: readonly Item[]): Uint8Array =>
  new TextEncoder().encode(
    toLines([
      { format: "quorumkv-export", version: 1, namespace: "", revision: 0 },
      ...items,
      { done: true, count: items.length, revision: 0 },
    ]),
  );

export const chunksOf = <T>(all: readonly T[], size: number): T[][] =>
  Array.from({ length: Math.ceil(all.length / size) }, (_, i) =>
    all.slice(i * size, (i + 1) * size),
  );
