import { prefixRangeEnd } from "../../src/kv/key-range.ts";
import { chunksOf, perRequest, toLines } from "../bulk/data.ts";
import type { Store } from "./store.ts";

/** Calls the plain Durable Object of ../peers/bulk-object.ts. */
export function plainObjectAt(url: string): Store {
  const send = async (
    operation: string,
    query: Record<string, string>,
    body: string | Uint8Array<ArrayBuffer> | null = null,
  ): Promise<Response> => {
    const target = `${url}/${operation}?${new URLSearchParams(query).toString()}`;
    const response = await fetch(target, { method: "POST", body });
    if (!response.ok) throw new Error(`${operation}: ${await response.text()}`);
    return response;
  };
  const lengthOf = async (response: Promise<Response>): Promise<number> =>
    (await (await response).json<unknown[]>()).length;
  const under = (from: string): Record<string, string> => ({ from, to: prefixRangeEnd(from)! });
  return {
    async import(items) {
      for (const some of chunksOf(items, perRequest.plainImport))
        await send("import", {}, toLines(some));
    },
    export: async () => (await (await send("export", {})).text()).split("\n").length - 1,
    list: (prefix, values) => lengthOf(send(values ? "entries" : "keys", under(prefix))),
    count: async (prefix) => (await send("count", under(prefix))).json<number>(),
    deletePrefix: (prefix) => send("deletePrefix", under(prefix)),
    get: async (key) => (await (await send("get", { key })).arrayBuffer()).byteLength,
    put: (key, value) => send("put", { key }, value),
    getMany: (keys) => lengthOf(send("getMany", {}, JSON.stringify(keys))),
    putMany: (items) => send("putMany", {}, JSON.stringify(items)),
    insertUsers: (users) => send("insertUsers", {}, JSON.stringify(users)),
    async listTeam(team, limit) {
      const response = await send("listTeam", { team, limit: String(limit) });
      const rows = await response.json<{ json: string }[]>();
      return rows.map(({ json }): unknown => JSON.parse(json)).length;
    },
  };
}
