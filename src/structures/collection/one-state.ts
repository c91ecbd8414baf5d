/** Reads records as they were when their index entries were listed, for a query with a consistency level. */
import {
  type Entry,
  hasCode,
  type QuorumKV,
  QuorumKVError,
  type LevelOptions,
} from "../../client/index.ts";
import type { Limits } from "../options.ts";

const maxAttempts = 3;

interface Wanted {
  readonly revision: number;
  readonly keys: readonly string[];
  /** Returns the listed entries that name a record. */
  readonly entryKeysOf: (key: string) => readonly string[];
}

/** @throws QuorumKVError a retryable `compacted` if the store no longer has the revision, and one of the keys has changed since. */
export async function readAtRevision(
  kv: QuorumKV,
  { revision, keys, entryKeysOf }: Wanted,
  limits: Limits,
): Promise<Map<string, Entry | null>> {
  try {
    return await kv.entry(keys, { ...limits(), revision, at: undefined });
  } catch (error) {
    if (!hasCode(error, "compacted", "future_revision")) throw error;
  }
  // A session reads no older state than the list has shown. So a value that is no newer than the list was present then.
  const readLater = (names: readonly string[]): Promise<Map<string, Entry | null>> => {
    const { timeout, signal } = limits();
    return kv.entry(names, { consistency: "session", timeout, signal });
  };
  const records = await readLater(keys);
  // A missing record was deleted since, unless its entry is an orphan, and so is still there.
  const entries = await readLater(keys.filter((key) => !records.get(key)).flatMap(entryKeysOf));
  const witnesses = [...records.values()].filter(Boolean).concat([...entries.values()]);
  if (witnesses.every((each) => each && each.revision <= revision)) return records;
  const message =
    "the records have changed after their index was read, and the namespace keeps no history of that state: try again, turn on history, or leave out the option consistency";
  throw new QuorumKVError(message, { code: "compacted", retryable: true });
}

/** Repeats a read of index entries and their records if a write, or a change of the index states, has come between them. */
export async function untilOneState<Result>(
  limits: Limits,
  read: (limits: Limits) => Promise<Result>,
): Promise<Result> {
  // The edge cache would return the same outdated entries again.
  const uncached = (): LevelOptions => {
    const level: LevelOptions = limits();
    if (level.consistency !== "bounded") return level;
    return { ...level, consistency: "session", maxStaleness: undefined };
  };
  // Only a query without a level gets a retryable `index_incomplete`. Its client can still have a level, as a cached client does.
  const current = (): LevelOptions => ({ ...limits(), consistency: "linearizable" });
  for (let attempt = 1, next = limits; ; attempt++) {
    try {
      return await read(next);
    } catch (error) {
      if (!hasCode(error, "compacted", "index_incomplete")) throw error;
      if (!error.retryable || attempt === maxAttempts) throw error;
      next = error.code === "compacted" ? uncached : current;
    }
  }
}
