/** An application with its own store, which it calls through a binding. */
import { DurableObject } from "cloudflare:workers";
import { RetryBudget } from "../../../src/client/connection/retry-budget.ts";
import { QuorumKV } from "../../../src/client/index.ts";
import { faultsOf } from "../../../src/cluster/worker-faults.ts";

export { Replica, Store } from "../../../src/package/dev-worker.ts";

// On a busy machine, a relay to the frozen leader refuses more calls than the budget lets the client retry. Only the client can retry
// an increment whose outcome is unknown, because it keeps the request id.
RetryBudget.prototype.trySpend = () => true;

const props = { namespace: "default" };

/** Returns the results of parallel increments, or their errors. */
function increment(exports, count: number): Promise<unknown[]> {
  const kv = new QuorumKV(exports.Store({ props }), { timeout: "100s" });
  return Promise.all(Array.from({ length: count }, () => kv.increment("n").catch(String)));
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
