/** Keeps all records of a collection in memory: it lists them, and then watches from the revision of the first page. */
import { hasCode, type ListEntry, type ListResult, type QuorumKV } from "../../client/index.ts";
import { pauseAfter } from "../errors.ts";
import { decode } from "../schema.ts";
import type { Layout } from "./layout.ts";

export async function* watchRecords<Value>(
  kv: QuorumKV,
  layout: Layout<Value>,
  signal: AbortSignal | undefined,
): AsyncGenerator<Map<string, Value>, void, undefined> {
  const { prefix } = layout;
  const read = { consistency: "linearizable", signal } as const;
  for (let failures = 0; ; failures++) {
    const all = new Map<string, Value>();
    const note = async (key: string, text: string | null): Promise<void> => {
      let id: string | undefined;
      try {
        id = layout.idOf(key);
        if (text === null) all.delete(id);
        else all.set(id, await decode(layout.schema, key, text));
      } catch (error) {
        if (!hasCode(error, "invalid_record")) throw error;
        all.delete(id!);
      }
    };
    try {
      let from: number | undefined;
      let cursor: string | null = null;
      do {
        const page: ListResult<unknown, ListEntry> = await kv.list({
          prefix,
          cursor,
          values: true,
          ...read,
        });
        for (const { name, value } of page.keys) await note(name, value);
        from ??= page.revision;
        cursor = page.list_complete ? null : page.cursor;
      } while (cursor !== null);
      yield new Map(all);
      for await (const { type, key, value } of kv.watch({ prefix, from, signal, type: "text" })) {
        await note(key, type === "put" ? (value ?? (await kv.get(key, read))) : null);
        failures = 0;
        yield new Map(all);
      }
    } catch (error) {
      await pauseAfter(error, failures, signal);
    }
  }
}
