import type { PlatformMutant } from "./platform-mutants.ts";

const caughtBy = "test/service/load/applications.slow.test.ts";

/** Errors in the handling of expensive requests and of deployments. */
export const loadMutants: readonly PlatformMutant[] = [
  {
    name: "full-batch-drops-small-reads",
    what: "a replica drops all reads behind a large value",
    in: "BatchBudget.#hasRoomFor",
    find: "<= maxSmallBytes",
    replace: "< 0",
    caughtBy,
    named: "Gets of a large value",
  },
  {
    name: "dropped-values-are-read",
    what: "a replica reads each large value before it drops it",
    in: "BatchBudget.spend",
    find: "return dropped;",
    replace: "return execute() && dropped;",
    caughtBy,
    named: "does not read the large values",
  },
  {
    name: "large-results-are-refused",
    what: "a batcher refuses a large read although the replica has room",
    in: "HeldRequest.turnAway",
    find: "if (hasLongQueue)",
    replace: "if (true)",
    caughtBy,
    named: "Gets of a large value",
  },
  {
    name: "own-cost-is-a-queue",
    what: "a lane takes the CPU time of its large put for a queue",
    in: "Pace.noteCall",
    find: "extraCalls * maxCallMs",
    replace: "0",
    caughtBy,
    named: "The time of a large put",
  },
  {
    name: "expiry-is-a-queue",
    what: "a lane takes the wait for an expiry for a queue",
    in: "Pace.noteCall",
    find: "waitedMs + extraCalls",
    replace: "extraCalls",
    caughtBy: "test/batcher/pace.test.ts",
    named: "reads wait in the replica",
  },
  {
    name: "refused-list-refuses-gets",
    what: "an isolate refuses its gets after a batcher has refused a list",
    in: "sendThroughBatchers",
    find: "last?.isExpensive",
    replace: "false",
    caughtBy,
    named: "A few long lists",
  },
  {
    name: "denied-leader-is-awaited",
    what: "followers wait an election timeout for a restarted leader that they do not elect",
    in: "Follower.notePreVoteDenied",
    find: "isFromLeader && term",
    replace: "false && term",
    caughtBy: "test/raft/follower/follower.test.ts",
    named: "[E26]",
  },
  {
    name: "answered-contact-stays-pending",
    what: "a follower ignores leader checks for a second after its leader has answered a contact",
    in: "FetchTransport.#exchange",
    find: "messages.some(isContact) && !isSuperseded",
    replace: "false",
    caughtBy: "test/service/failover/leader-checks.slow.test.ts",
    named: "once it is dead",
  },
];
