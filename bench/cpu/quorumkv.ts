import { QuorumKV } from "../../src/client/index.ts";
import { connectToStore } from "../bulk/clients.ts";
import { toExport } from "../bulk/data.ts";
import { insertUsers, users } from "../bulk/operations.ts";
import type { Store } from "./store.ts";

/** Uses the CLI for the import and the export, and otherwise the client. */
export async function quorumkvAt(url: string): Promise<Store> {
  const { kv, cli } = await connectToStore(url, fetch);
  // The other stores get one request for each key, too.
  const unmerged = new QuorumKV({ url, namespace: "bench", timeout: "10m", mergeGets: false });
  return {
    import: (items) => cli(["import"], toExport(items)),
    // The first and the last line have no key.
    export: async () => (await cli(["export"])) - 2,
    async list(prefix, values) {
      let [count, cursor]: [number, string | null] = [0, null];
      do {
        const range = { prefix, cursor };
        const page = await (values ? kv.list({ ...range, values }) : kv.list(range));
        count += page.keys.length;
        cursor = page.list_complete ? null : page.cursor;
      } while (cursor !== null);
      return count;
    },
    count: (prefix) => kv.count({ prefix }),
    deletePrefix: (prefix) => kv.deletePrefix(prefix),
    get: async (key) => (await unmerged.get(key, "arrayBuffer"))!.byteLength,
    put: (key, value) => kv.put(key, value),
    getMany: async (keys) => [...(await kv.get(keys)).values()].filter(Boolean).length,
    putMany: (items) =>
      items.reduce((txn, { key, value }) => txn.put(key, value), kv.txn()).commit(),
    insertUsers: (all) => insertUsers(kv, all),
    listTeam: async (team, limit) =>
      (await users(kv).list({ index: "team", where: team, limit })).items.length,
  };
}
