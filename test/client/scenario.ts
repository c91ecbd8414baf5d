import { type QuorumKV, QuorumKVError } from "../../src/client/index.ts";

/**
 * Uses every part of the client, in any runtime, and returns what each call has shown. It has no other
 * imports, since a browser runs it too.
 */
export async function runScenario(kv: QuorumKV): Promise<Record<string, unknown>> {
  const { revision } = await kv.put("text", "käse 🙂", { metadata: { by: "ann" }, ttl: "1h" });
  const size = 2 * 1024 * 1024;
  await kv.put("bytes", new Uint8Array(size).fill(255));
  const large = await kv.get("bytes", "stream");
  const conflict = await kv.put("text", "x", { ifRevision: 0 }).catch((error: unknown) => error);
  const add = () => kv.update("count", (old) => String(Number(old ?? 0) + 1));
  await Promise.all([add(), add(), add()]);
  const { results, succeeded } = await kv
    .txn()
    .check({ key: "text", revision })
    .increment("count")
    .commit();
  const events: string[] = [];
  const stop = new AbortController();
  setTimeout(() => void kv.delete("count"), 100);
  for await (const { type, key, value } of kv.watch({ from: revision, signal: stop.signal })) {
    events.push(`${type} ${key} ${typeof value === "string" ? value : ""}`);
    if (type === "delete") break;
  }
  const { held, isHeld } = await holdLock(kv);
  const session = kv.session();
  return {
    text: await session.get("text"),
    metadata: (await kv.getWithMetadata("text")).metadata,
    bytes: (await new Response(large).arrayBuffer()).byteLength === size,
    names: (await session.list()).keys.map(({ name }) => name),
    conflict: conflict instanceof QuorumKVError && conflict.code,
    succeeded,
    results: results.map(({ op }) => op),
    events,
    held: held instanceof QuorumKVError && held.code,
    isHeld,
    isReleased: !(await kv.has("job")),
  };
}

/**
 * Holds a lock for longer than its TTL. A busy machine can miss the renewal of a short lock, so a longer one follows a
 * loss. Without renewals, a lock of any TTL is lost.
 */
async function holdLock(kv: QuorumKV, ttl = 1): Promise<{ held: unknown; isHeld: boolean }> {
  const lock = await kv.lock("job", { ttl });
  const held = await kv.lock("job", { wait: 0 }).then(
    (second) => second.release(),
    (error: unknown) => error,
  );
  await new Promise((resolve) => setTimeout(resolve, 1200 * ttl));
  const isHeld = !lock.signal.aborted && (await kv.has("job"));
  await lock.release();
  return isHeld || ttl >= 16 ? { held, isHeld } : holdLock(kv, 4 * ttl);
}

export const scenarioResult = {
  text: "käse 🙂",
  metadata: { by: "ann" },
  bytes: true,
  names: ["bytes", "text"],
  conflict: "precondition_failed",
  succeeded: true,
  results: ["increment"],
  // The value of `bytes` is too long for an event. A watch shows each changed key once.
  events: [
    "put bytes ",
    "put count 1",
    "put count 2",
    "put count 3",
    "put count 4",
    "delete count ",
  ],
  held: "lock_held",
  isHeld: true,
  isReleased: true,
};
