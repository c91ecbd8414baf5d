/** Checks a watch, a lock and a leadership transfer, each in a namespace without other requests. */
import type { Connection } from "../../client/connection.ts";
import { hasCode, QuorumKVError } from "../../client/error.ts";
import type { QuorumKV } from "../../client/quorumkv.ts";
import { pause } from "../../client/time.ts";
import { maxTimeoutMs } from "../../protocol/limits.ts";
import { changeLeader } from "./capacity/transfer.ts";
import { isTransient } from "./client.ts";
import { publicReasonOf } from "./reason.ts";

export type Check =
  | { readonly result: "passed" }
  | { readonly result: "failed" | "undecided" | "skipped"; readonly reason: string };

const passed: Check = { result: "passed" };
const failed = (reason: string): Check => ({ result: "failed", reason });
export const skipped = (reason: string): Check => ({ result: "skipped", reason });

/** Longer than the client takes to replace a silent stream. */
const maxWatchMs = 30_000;

/** Turns an error of the store into the result of a check. */
export async function settleCheck(check: Promise<Check>): Promise<Check> {
  try {
    return await check;
  } catch (error) {
    if (!(error instanceof QuorumKVError)) throw error;
    if (error.code === "forbidden") return skipped("the token lacks the permission for it");
    // A write that is still open could create the namespace again after its deletion.
    if (error.outcome === "unknown") await pause(maxTimeoutMs);
    return { result: isTransient(error) ? "undecided" : "failed", reason: publicReasonOf(error) };
  }
}

/** A watch must show a write from before its start, and then one that is made after it was idle for `idleMs`. */
export async function checkWatch(kv: QuorumKV, signal: AbortSignal, idleMs = 0): Promise<Check> {
  const key = "watch";
  const first = await kv.put(key, "past");
  const end = new AbortController();
  // A replica can be reset during the idle time, which a watch may take 15 s to notice.
  const waitMs = idleMs > 0 ? 2 * maxWatchMs : maxWatchMs;
  const timer = setTimeout(() => end.abort(), idleMs + waitMs);
  const from = first.revision - 1;
  const events = kv.watch({ key, from, signal: AbortSignal.any([signal, end.signal]) });
  let next = events.next();
  const shows = async (value: string, { revision }: typeof first): Promise<boolean> => {
    const { value: event } = await next;
    return event?.value === value && event.revision === revision;
  };
  const mismatch = failed("an event does not match its write");
  try {
    if (!(await shows("past", first))) return mismatch;
    // Keeps reading the stream during the idle time. `shows` gets its error.
    next = events.next();
    next.catch(() => {});
    if (idleMs > 0) await pause(idleMs, signal);
    return (await shows("new", await kv.put(key, "new"))) ? passed : mismatch;
  } catch (error) {
    if (error !== end.signal.reason) throw error;
    return failed(`no event within ${waitMs / 1000} s`);
  } finally {
    clearTimeout(timer);
    end.abort();
    await events.return();
  }
}

/** A lock must exclude a second holder until its release, and then have a higher fencing token. */
export async function checkLock(kv: QuorumKV): Promise<Check> {
  /** Returns the token of a lock that was acquired and released; null if it is held. */
  const tryLock = async (): Promise<number | null> => {
    try {
      const lock = await kv.lock("lock", { wait: 0 });
      await lock.release();
      return lock.token;
    } catch (error) {
      if (hasCode(error, "lock_held")) return null;
      throw error;
    }
  };
  const first = await kv.lock("lock", { wait: 0 });
  try {
    if ((await tryLock()) !== null) return failed("two clients held the lock at once");
  } finally {
    await first.release();
  }
  const next = await tryLock();
  if (next === null) return failed("the lock is still held after its release");
  return next > first.token ? passed : failed("the fencing token did not rise");
}

/** A follower must become the leader, show the last write of its predecessor, and accept another. */
export async function checkTransfer(kv: QuorumKV, connection: Connection): Promise<Check> {
  const key = "transfer";
  await kv.put(key, "before");
  const change = await changeLeader(connection);
  if (typeof change === "string") return { result: "undecided", reason: change };
  if ((await kv.get(key)) !== "before") return failed("the new leader lacks an acknowledged write");
  await kv.put(key, "after");
  return passed;
}
