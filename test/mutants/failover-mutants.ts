import type { PlatformMutant } from "./platform-mutants.ts";

const caughtBy = "test/service/failover/after-failover.slow.test.ts";

/** Errors that delay or fail the first write after a pause. */
export const failoverMutants: readonly PlatformMutant[] = [
  {
    name: "leader-not-stored-as-vote",
    what: "a new member forgets its leader when it is evicted",
    in: "Raft.#receive",
    find: "this.#vote === null",
    replace: "false",
    caughtBy,
    named: "replace a dead leader",
  },
  {
    name: "old-floor-at-known-leader",
    what: "an idle isolate sends an old floor to a leader that has failed",
    in: "LeaderRoute.#first",
    find: "server !== null && !needsSequence",
    replace: "server !== null",
    caughtBy,
    named: "weur writes once",
  },
  {
    name: "old-floor-at-batcher",
    what: "an idle isolate sends an old floor to a batcher that has failed",
    in: "sendThroughBatchers",
    find: "execution.needsSequence || mayBeCold",
    replace: "false",
    caughtBy,
    named: "with batchers on",
  },
  {
    name: "registry-starts-last",
    what: "a write waits for the cold starts of a batcher, the replicas and the registry in sequence",
    in: "sendThroughBatchers",
    find: "Date.now() > lateAtMs",
    replace: "false",
    caughtBy: "test/service/load/batcher-links.slow.test.ts",
    named: "creates a store",
  },
  {
    name: "unused-view-stays-open",
    what: "a hedged stream leaves a view open at the late replica",
    in: "closeUnusedViews",
    find: "result.view !== usedId",
    replace: "usedId === null",
    caughtBy: "test/service/reads/streams.slow.test.ts",
    named: "closes the view",
  },
];
