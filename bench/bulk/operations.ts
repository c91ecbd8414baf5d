/** The bulk operations, each in the form of quorumkv, of a plain Durable Object (../peers/bulk-object.ts) and perhaps of etcd. */
import assert from "node:assert/strict";
import { prefixRangeEnd } from "../../src/kv/key-range.ts";
import { collection, type Schema, transact } from "../../src/structures/collection.ts";
import type { PeerClient, StoreClient } from "./clients.ts";
import {
  chunksOf,
  itemsOf,
  prefix,
  shuffledKeys,
  toExport,
  toLines,
  type User,
  usersOf,
} from "./data.ts";

export interface Form<Client> {
  /** Stores what the operation needs. It is not measured. */
  readonly prepare?: (client: Client) => Promise<unknown>;
  readonly run: (client: Client) => Promise<unknown>;
}

interface PeerForm extends Form<PeerClient> {
  /** The keys or records of one request. The requests are sequential. */
  readonly perRequest: number;
}

export type Peer = "plain" | "etcd";

export interface Operation {
  readonly name: string;
  /** The number of keys or records. */
  readonly count: number;
  /** True if each replica has to do the work. */
  readonly isWrite: boolean;
  readonly store: Form<StoreClient>;
  readonly plain: PeerForm;
  readonly etcd?: PeerForm;
}

/** Returns the operations in an order in which each finds its data. */
export const operationsOn = (keys: number): Operation[] => [
  ...keyOperations(keys),
  ...recordOperations(Math.ceil(keys / 4)),
];

const pageSize = 1000;
const plainImportSize = 10_000;
/** The default of etcd's `--max-txn-ops`. */
const etcdTransactionSize = 128;

function keyOperations(count: number): Operation[] {
  const items = itemsOf(count);
  const [file, keys] = [toExport(items), shuffledKeys(items)];
  const range = { key: btoa(prefix), range_end: btoa(prefixRangeEnd(prefix)!) };
  const puts = items.map(({ key, value }) => ({
    request_put: { key: btoa(key), value: btoa(value) },
  }));
  const gets = keys.map((key) => ({ request_range: { key: btoa(key) } }));
  return [
    {
      name: "import",
      count,
      isWrite: true,
      store: { run: ({ cli }) => cli(["import"], file) },
      plain: inRequests(items, plainImportSize, (post, some) => post("import", toLines(some))),
      etcd: inEtcdTransactions(puts),
    },
    {
      name: "`get` of 1,000 keys at a time",
      count,
      isWrite: false,
      store: inRequests(keys, pageSize, async ({ kv }: StoreClient, some) =>
        assert.ok((await kv.get(some)).get(some.at(-1)!)),
      ),
      plain: inRequests(keys, pageSize, (post, some) => post("get", some)),
      etcd: inEtcdTransactions(gets),
    },
    {
      name: "export",
      count,
      isWrite: false,
      store: { run: async ({ cli }) => assert.equal(await cli(["export"]), count + 2) },
      plain: inOneRequest("export"),
      etcd: { perRequest: pageSize, run: (post) => listInEtcd(post, range) },
    },
    {
      name: "`deletePrefix`",
      count,
      isWrite: true,
      store: { run: async ({ kv }) => assert.equal(await kv.deletePrefix(prefix), count) },
      plain: inOneRequest("deletePrefix", { from: prefix, to: prefixRangeEnd(prefix) }),
      etcd: inOneRequest("v3/kv/deleterange", range),
    },
  ];
}

const anyUser: Schema<User["value"], User["value"]> = {
  "~standard": { validate: (value) => ({ value: value as never }) },
};
const index = { team: ({ team }: User["value"]) => team };
const users = collection("users", anyUser, { index });
const uniqueUsers = collection("users", anyUser, {
  index,
  unique: { email: ({ email }) => email },
});

function recordOperations(count: number): Operation[] {
  const records = usersOf(count);
  const insert = inRequests(records, 25, ({ kv }: StoreClient, some) =>
    transact(kv, (tx) => Promise.all(some.map(({ id, value }) => users(tx).insert(id, value)))),
  );
  return [
    {
      name: "`list` of a collection by an index",
      count,
      isWrite: false,
      store: {
        prepare: insert.run,
        run: async (client) => assert.equal(await listByTeam(client), count),
      },
      plain: {
        perRequest: pageSize,
        prepare: (post) => post("insert", records),
        run: listByTeamInObject,
      },
    },
    {
      name: "`buildIndexes` for one new index",
      count,
      isWrite: true,
      store: {
        run: async ({ kv }) => assert.deepEqual((await uniqueUsers(kv).buildIndexes()).failed, []),
      },
      plain: inOneRequest("buildIndex"),
    },
  ];
}

const inRequests = <T, Client = PeerClient>(
  all: readonly T[],
  perRequest: number,
  send: (client: Client, some: T[]) => Promise<unknown>,
): Form<Client> & Pick<PeerForm, "perRequest"> => ({
  perRequest,
  run: async (client) => {
    for (const some of chunksOf(all, perRequest)) await send(client, some);
  },
});

const inOneRequest = (path: string, body?: object): PeerForm => ({
  perRequest: Number.POSITIVE_INFINITY,
  run: (post) => post(path, body),
});

const inEtcdTransactions = (requests: readonly object[]): PeerForm =>
  inRequests(requests, etcdTransactionSize, (post, success) => post("v3/kv/txn", { success }));

async function listInEtcd(post: PeerClient, range: { readonly key: string }): Promise<void> {
  type Page = { readonly kvs: readonly { readonly key: string }[]; readonly more?: true };
  for (let { key } = range; ;) {
    const { kvs, more } = await post<Page>("v3/kv/range", { ...range, key, limit: pageSize });
    if (!more) return;
    key = btoa(`${atob(kvs.at(-1)!.key)}\0`);
  }
}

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

async function listByTeamInObject(post: PeerClient): Promise<void> {
  type Place = { readonly team: string; readonly id: string };
  for (let last: Place | undefined = { team: "", id: "" }; last !== undefined;) {
    const page: Place[] = await post("listByTeam", { ...last, limit: pageSize });
    last = page.at(-1);
  }
}
