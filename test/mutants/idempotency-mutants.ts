import type { PlatformMutant } from "./platform-mutants.ts";

const limits = "test/kv/idempotency-limits.slow.test.ts";
const window = "test/service/writes/idempotency-window.slow.test.ts";

/** Errors in the limits for the records of idempotency keys. */
export const idempotencyMutants: readonly PlatformMutant[] = [
  {
    name: "horizon-moves-back",
    what: "higher limits bring back records that some replicas have deleted",
    in: "withHorizon",
    find: "previous === null ? [0, 0] : horizonOf(previous)",
    replace: "[0, 0]",
    caughtBy: limits,
    named: "delete at different times",
  },
  {
    name: "horizon-ignores-fixed-limits",
    what: "the first limits bring back records that release 0.5 has forgotten",
    in: "withHorizon",
    find: "horizonOf(previous)",
    replace: "(previous.horizon ?? [0, 0])",
    caughtBy: limits,
    named: "The first limits",
  },
  {
    name: "horizon-lost-by-new-leader",
    what: "a command without limits brings back the fixed limits",
    in: "IdempotencyRecords.add",
    find: " && !hasHorizon(previous, nowMs)",
    replace: "",
    caughtBy: limits,
    named: "A command without limits",
  },
  {
    name: "horizon-of-expired-record",
    what: "an expired record, which some replicas have deleted, decides which limits apply",
    in: "hasHorizon",
    find: " && newest.expiresMs > nowMs",
    replace: "",
    caughtBy: limits,
    named: "A command without limits",
  },
  {
    name: "responses-move-horizon",
    what: "large responses displace other idempotency keys",
    in: "withHorizon",
    find: "(isLarge ? 0 : responseBytes)",
    replace: "responseBytes",
    caughtBy: limits,
    named: "Large responses are discarded",
  },
  {
    name: "records-never-give-way",
    what: "records fill a namespace whose later writes have no idempotency keys",
    in: "Writes.#shrinkRecords",
    find: "command !== null",
    replace: "false",
    caughtBy: window,
    named: "Records give way",
  },
  {
    name: "full-namespace-forgets-keys",
    what: "a full namespace keeps no idempotency keys",
    in: "RecordQuota.limits",
    find: "Math.min(minRoomBytes, maxBytes / 4)",
    replace: "0",
    caughtBy: window,
    named: "Records give way",
  },
];
