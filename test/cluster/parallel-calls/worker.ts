/** An application with its own store, which it calls through a binding. */
import { DurableObject } from "cloudflare:workers";
import { hasCode, QuorumKV } from "../../../src/client/index.ts";
import { faultsOf } from "../../../src/cluster/worker-faults.ts";

export { Replica, Store } from "../../../src/package/dev-worker.ts";

const props = { namespace: "default" };

/** Returns the results of parallel increments, or their errors. */
function increment(exports, count: number): Promise<unknown[]> {
  const kv = new QuorumKV(exports.Store({ props }), { timeout: "100s" });
  // A busy machine can make the store refuse more calls than the client's budget lets it retry.
  const add = (): Promise<unknown> =>
    kv
      .increment("n")
      .catch((error: unknown) => (hasCode(error, "overloaded") ? add() : String(error)));
  return Promise.all(Array.from({ length: count }, add));
}

/** The abort of an object ends its calls through bindings without a warning, as the CPU limit does. */
export class Cancelled extends DurableObject {
  async incrementAndAbort(afterMs: number): Promise<void> {
    const kv = new QuorumKV(this.ctx.exports.Store({ props }), { timeout: "100s" });
    for (let i = 0; i < 3; i++) void kv.increment("cancelled").catch(() => {});
    await scheduler.wait(afterMs);
    this.ctx.abort();
  }
}

export default {
  async fetch(request: Request, env, { exports }: ExecutionContext): Promise<Response> {
    const faults = faultsOf(exports.Store);
    const kv = new QuorumKV(exports.Store({ props }), { timeout: "100s" });
    const abortMs = new URL(request.url).searchParams.get("abortMs");
    await kv.put("n", "0");
    await faults.pause(await faults.leader("default", { timeout: "100s" }));
    const cancelling =
      abortMs &&
      env.CANCELLED.getByName(abortMs)
        .incrementAndAbort(Number(abortMs))
        .catch(() => {});
    // The calls of the object arrive first, and so send the shared batches.
    if (cancelling) await scheduler.wait(1);
    const results = await increment(exports, 100);
    await cancelling;
    await faults.reset();
    return Response.json({ results, total: await kv.get("n") });
  },
};
