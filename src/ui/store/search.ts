import { send } from "../../admin/call.ts";
import type { Connection } from "../../client/connection.ts";
import type { ListedKey, StreamEnd } from "../../protocol/bodies.ts";

export interface SearchProgress {
  /** The keys that contain the text. */
  readonly found: readonly string[];
  /** The number of keys read so far. */
  readonly read: number;
}

/** The number of results at which a search ends: more than anybody reads. */
export const maxFound = 200;

/** Reads the names of all keys with the prefixes `roots`, and reports those that contain `text`. */
export async function searchKeys(
  connection: Connection,
  { roots, text }: { readonly roots: readonly string[]; readonly text: string },
  report: (progress: SearchProgress) => void,
  signal: AbortSignal,
): Promise<void> {
  const wanted = text.toLowerCase();
  const found: string[] = [];
  let read = 0;
  for (const prefix of new Set(roots)) {
    if (roots.some((other) => other !== prefix && prefix.startsWith(other))) continue;
    const response = await send(connection, "listKeys", {
      query: { prefix },
      headers: { Accept: "application/x-ndjson" },
      isStreamed: true,
      signal,
    });
    let rest = "";
    const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      const lines = (rest + part.value).split("\n");
      rest = lines.pop()!;
      for (const line of lines) {
        const { name, error } = JSON.parse(line) as SearchLine;
        if (error !== undefined) throw new Error(error.detail);
        if (name === undefined) continue;
        read++;
        if (name.toLowerCase().includes(wanted)) found.push(name);
      }
      report({ found: found.slice(0, maxFound), read });
      if (found.length >= maxFound) return reader.cancel();
    }
  }
}

/** A key, or the end of the list. */
type SearchLine = Partial<ListedKey & StreamEnd>;
