/** A Worker with service bindings to a store. It makes the calls that a test sends. */
import { QuorumKV } from "../../../src/client/index.ts";

const chunk = new Uint8Array(64 * 1024).fill(7);

/** Creates a value in pieces, so that its length is not known in advance. */
function createStream(chunks) {
  let sent = 0;
  return new ReadableStream({
    pull(controller) {
      if (sent++ < chunks) controller.enqueue(chunk);
      else controller.close();
    },
  });
}

/** Writes a value and reads it, both as a stream. Returns the number of pieces, and of bytes. */
async function stream(kv, key, chunks) {
  await kv.put(key, createStream(chunks));
  let pieces = 0;
  let bytes = 0;
  for await (const piece of await kv.get(key, "stream")) {
    pieces++;
    bytes += piece.byteLength;
  }
  return { pieces, bytes };
}

/** Returns the first change after a revision. */
async function watch(kv, options) {
  for await (const event of kv.watch(options)) return event;
}

/** Holds a lock for some time. Returns whether it was lost, and what another client gets meanwhile. */
async function lock(kv, key, ms, options) {
  const held = await kv.lock(key, options);
  await new Promise((resolve) => setTimeout(resolve, ms));
  const isLost = held.signal.aborted;
  const other = await attempt(() => kv.lock(key, { wait: 0 }));
  await held.release();
  return { isLost, other: other.code };
}

/** Waits for a change, but not for long. */
function watchBriefly(kv, ms) {
  return watch(kv, { signal: AbortSignal.timeout(ms) });
}

/** Starts puts at once, and returns their errors. */
async function burst(kv, prefix, count, bytes) {
  const put = (_, i) => attempt(() => kv.put(`${prefix}${i}`, "x".repeat(bytes)));
  const results = await Promise.all(Array.from({ length: count }, put));
  return results.filter(({ code }) => code !== undefined);
}

/** Returns after the first put of a burst, so that the runtime cancels the others. */
function abandonBurst(kv, count, bytes) {
  const put = (_, i) => kv.put(`abandoned/${i}`, "x".repeat(bytes));
  return Promise.any(Array.from({ length: count }, put));
}

const scenarios = { stream, watch, lock, watchBriefly, burst, abandonBurst };

async function attempt(call) {
  try {
    return (await call()) ?? null;
  } catch (error) {
    const { name, code, outcome, status, message } = error;
    return { name, code, outcome, status, message };
  }
}

export default {
  async fetch(request, env) {
    const { binding, calls } = await request.json();
    const kv = new QuorumKV(env[binding], { cf: request.cf, retryMs: 120_000 });
    const results: unknown[] = [];
    for (const [method, ...args] of calls) {
      results.push(await attempt(() => scenarios[method]?.(kv, ...args) ?? kv[method](...args)));
    }
    return Response.json(results);
  },
};
