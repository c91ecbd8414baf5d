/** Lists any number of index entries at one revision. Without history, the pages of a list would miss an entry that moves. */
import { type QuorumKV, QuorumKVError, type LevelOptions } from "../../client/index.ts";
import { connectionOf } from "../../client/quorumkv.ts";
import { ignore } from "../../client/time.ts";
import type { ListedKey, StreamEnd } from "../../protocol/bodies.ts";
import { parseJson } from "../json.ts";
import type { Limits } from "../options.ts";
import type { ListedEntry, Listing } from "./entries.ts";

export async function streamEntries(
  kv: QuorumKV,
  range: Readonly<Record<"prefix" | "start" | "end", string | null>>,
  limits: Limits,
): Promise<Pick<Listing, "entries" | "revision">> {
  const connection = connectionOf(kv);
  const { consistency: given, timeout, signal }: LevelOptions = limits();
  // The first page has met the bound, and a session reads no older state.
  const consistency = given === "bounded" ? "session" : given;
  const { body } = await connection.send({
    method: "GET",
    path: "/keys",
    query: { ...range, values: true, consistency },
    headers: {
      Accept: "application/x-ndjson",
      "KV-Bookmark": (consistency === "session" && kv.bookmark) || undefined,
    },
    isWrite: false,
    isStreamed: true,
    timeout,
    signal,
  });
  const [reader, decoder] = [body!.getReader(), new TextDecoder()];
  const entries: ListedEntry[] = [];
  try {
    for (let rest = ""; ;) {
      const chunk = await connection.limit(limits(), () => reader.read().catch(ignore));
      if (!chunk || chunk.done) break;
      const lines = (rest + decoder.decode(chunk.value as Uint8Array, { stream: true })).split(
        "\n",
      );
      rest = lines.pop()!;
      for (const line of lines) {
        const { name, value, revision, done } = Object(parseJson(line)) as Required<ListedKey> &
          StreamEnd;
        if (done) return { entries, revision };
        if (name) entries.push({ name, value, revision });
      }
    }
  } finally {
    reader.cancel().catch(ignore);
  }
  const message = "the list of the index entries was interrupted";
  throw new QuorumKVError(message, { code: "bad_response", retryable: true });
}
