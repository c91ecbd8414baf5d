import { type IRangeRequest, Range } from "etcd3";
import { chunksOf, type Item, perRequest } from "../bulk/data.ts";
import { connectToEtcd } from "../peers/etcd.ts";
import type { Store } from "./store.ts";

/** A request has at most 1.5 MiB, so a longer value becomes several keys. */
const partBytes = 1e6;

/** Calls etcd through gRPC. Keys and values are decoded as text, as in the other stores. */
export function etcdAt(url: string): Store {
  const client = connectToEtcd(url);
  const { kv } = client;
  const partCounts = new Map<string, number>();
  const partKey = (key: string, part: number): Buffer =>
    Buffer.from(part === 0 ? key : `${key}/${part}`);
  const under = (prefix: string): IRangeRequest & { key: Buffer } => {
    const { start, end } = Range.prefix(prefix);
    return { key: start, range_end: end };
  };
  const list = async (request: IRangeRequest): Promise<Item[]> =>
    (await kv.range(request)).kvs.map(({ key, value }) => ({
      key: key.toString(),
      value: value.toString(),
    }));
  const getMany = async (keys: readonly string[]): Promise<string[]> => {
    const success = keys.map((key) => ({ request_range: { key: Buffer.from(key) } }));
    const { responses } = await kv.txn({ success });
    return responses.map(({ response_range }) => response_range.kvs[0]!.value.toString());
  };
  const putAll = async (items: readonly Item[]): Promise<void> => {
    for (const some of chunksOf(items, perRequest.etcdTransaction)) {
      const success = some.map(({ key, value }) => ({
        request_put: { key: Buffer.from(key), value: Buffer.from(value) },
      }));
      await kv.txn({ success });
    }
  };
  return {
    import: putAll,
    // etcd 3.4 visits a whole range whatever the limit, so each page has its own end.
    async export(pages) {
      let count = 0;
      for (const prefix of pages) count += (await list(under(prefix))).length;
      return count;
    },
    list: async (prefix, values) => (await list({ ...under(prefix), keys_only: !values })).length,
    count: async (prefix) => Number((await kv.range({ ...under(prefix), count_only: true })).count),
    // Without the compaction, etcd would keep the deleted keys.
    async deletePrefix(prefix) {
      const { header } = await kv.deleteRange(under(prefix));
      await kv.compact({ revision: header.revision, physical: true });
    },
    async get(key) {
      let size = 0;
      for (let part = 0; part < (partCounts.get(key) ?? 1); part++)
        size += (await kv.range({ key: partKey(key, part) })).kvs[0]!.value.length;
      return size;
    },
    async put(key, value) {
      const count = Math.ceil(value.length / partBytes);
      if (count > 1) partCounts.set(key, count);
      for (let part = 0; part < count; part++) {
        const bytes = Buffer.from(value.subarray(part * partBytes, (part + 1) * partBytes));
        await kv.put({ key: partKey(key, part), value: bytes });
      }
    },
    getMany: async (keys) => (await getMany(keys)).length,
    putMany: putAll,
    insertUsers: (users) =>
      putAll(
        users.flatMap(({ id, value }) => [
          { key: `users/${id}`, value: JSON.stringify(value) },
          { key: `teams/${value.team}/${id}`, value: `users/${id}` },
        ]),
      ),
    async listTeam(team, limit) {
      const entries = await list({ ...under(`teams/${team}/`), limit });
      const records = await getMany(entries.map(({ value }) => value));
      return records.map((json): unknown => JSON.parse(json)).length;
    },
    close: () => client.close(),
  };
}
