import type { ReplicaMetrics } from "../../../src/protocol/metrics.ts";
import { CountersOfIsolate } from "../../../src/replica/object/counters.ts";

/** The metrics of a replica that has counted nothing. */
export const idleMetrics = (isAsleep = false): ReplicaMetrics => ({
  isAsleep,
  isThrottled: false,
  watches: { stream: 0, poll: 0, socket: 0 },
  pendingRequests: 0,
  ...new CountersOfIsolate().of("idle").totals,
  clients: [],
});
