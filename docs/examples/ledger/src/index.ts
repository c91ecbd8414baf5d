import { QuorumKV } from "quorumkv";
import { refundAbandoned } from "./credits";

export { Replica, Store } from "quorumkv/worker";
export { Combiner } from "./combiner";

/** Longer than any task that reserves credits. */
const maxHoldMs = 5 * 60_000;

export default {
  async scheduled({ scheduledTime }, _env, ctx) {
    const kv = new QuorumKV(ctx.exports.Store({ props: { namespace: "default" } }));
    await refundAbandoned(kv, scheduledTime - maxHoldMs);
  },
} satisfies ExportedHandler;
