/** The bulk operations. */
import assert from "node:assert/strict";
import type { QuorumKV } from "../../src/client/index.ts";
import { collection, type Schema, transact } from "../../src/structures/collection.ts";
import type { StoreClient } from "./clients.ts";
import {
  chunksOf,
  itemsOf,
  perRequest,
  prefix,
  shuffledKeys,
  toExport,
  type User,
  usersOf,
} from "./data.ts";

export type Peer = "plain" | "etcd";

export interface Operation {
  readonly name: string;
  /** The number of keys or records. */
  readonly count: number;
  /** Stores what the operation needs. It is not measured. */
  readonly prepare?: (client: StoreClient) => Promise<unknown>;
  readonly run: (client: StoreClient) => Promise<unknown>;
  /** The keys or records of one request, in the other stores that have this operation. */
  readonly perRequest: Readonly<Partial<Record<Peer, number>>>;
}

/** Returns the operations in an order in which each finds its data. */
export const operationsOn = (keys: number): Operation[] => [
  ...keyOperations(keys),
  ...recordOperations(Math.ceil(keys / 4)),
];

const pageSize = 1000;

function keyOperations(count: number): Operation[] {
  const items = itemsOf(count);
  return [
    {
      name: "import",
      count,
      run: ({ cli }) => cli(["import"], toExport(items)),
      perRequest: { plain: perRequest.plainImport, etcd: perRequest.etcdTransaction },
    },
    {
      name: "`get` of 1,000 keys at a time",
      count,
      run: async ({ kv }) => {
        for (const some of chunksOf(shuffledKeys(items), pageSize))
          assert.ok((await kv.get(some)).get(some.at(-1)!));
      },
      perRequest: { plain: pageSize, etcd: perRequest.etcdTransaction },
    },
    {
      name: "export",
      count,
      run: async ({ cli }) => assert.equal(await cli(["export"]), count + 2),
      perRequest: { plain: Infinity, etcd: pageSize },
    },
    {
      name: "`deletePrefix`",
      count,
      run: async ({ kv }) => assert.equal(await kv.deletePrefix(prefix), count),
      perRequest: { plain: Infinity, etcd: Infinity },
    },
  ];
}

const anyUser: Schema<User["value"], User["value"]> = {
  "~standard": { validate: (value) => ({ value: value as never }) },
};
const index = { team: ({ team }: User["value"]) => team };
export const users = collection("users", anyUser, { index });
const uniqueUsers = collection("users", anyUser, {
  index,
  unique: { email: ({ email }) => email },
});

export async function insertUsers(kv: QuorumKV, records: readonly User[]): Promise<void> {
  for (const some of chunksOf(records, 25))
    await transact(kv, (tx) =>
      Promise.all(some.map(({ id, value }) => users(tx).insert(id, value))),
    );
}

const recordOperations = (count: number): Operation[] => [
  {
    name: "`list` of a collection by an index",
    count,
    prepare: ({ kv }) => insertUsers(kv, usersOf(count)),
    run: async (client) => assert.equal(await listByTeam(client), count),
    perRequest: { plain: pageSize },
  },
  {
    name: "`buildIndexes` for one new index",
    count,
    run: async ({ kv }) => assert.deepEqual((await uniqueUsers(kv).buildIndexes()).failed, []),
    perRequest: { plain: Infinity },
  },
];

/** Returns the number of records. */
async function listByTeam({ kv }: StoreClient): Promise<number> {
  let page = await users(kv).list({ index: "team", limit: pageSize });
  let count = page.items.length;
  while (page.cursor !== null) {
    page = await users(kv).list({ index: "team", limit: pageSize, cursor: page.cursor });
    count += page.items.length;
  }
  return count;
}
