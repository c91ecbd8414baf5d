import type { Mutant } from "./mutant.ts";

/** A mistake in code that the simulator replaces, with the file of test/service that must catch it. */
export interface PlatformMutant extends Mutant {
  readonly caughtBy: string;
  /** Runs only the tests with this text in their name. */
  readonly named?: string;
}

const coldStarts = "test/service/sleep/cold-starts.slow.test.ts";
const callerLimits = "test/service/failover/caller-limits.slow.test.ts";
const passiveFollower = "test/replica/reads/passive-follower.test.ts";

/** Errors about cold starts and the limits of the runtime (docs/internals/raft-rules.md, E20, E24, R24 and R29). */
export const platformMutants: readonly PlatformMutant[] = [
  {
    name: "starting-leader-is-late",
    what: "an edge sends leader checks to the followers while their leader is starting",
    in: "unlessReplaced",
    find: " || mayBeStarting(group, leader)",
    replace: "",
    caughtBy: "test/edge/group/late-replicas.test.ts",
    named: "may be starting",
  },
  {
    name: "active-leader-may-be-starting",
    what: "an edge allows for a cold start although the followers are in memory",
    in: "isPastStart",
    find: "!mayBeEvicted(group, id) &&",
    replace: "false &&",
    caughtBy: coldStarts,
    named: "allows for no start",
  },
  {
    name: "starting-leader-hangs",
    what: "a follower's first contact leaves its leader no time to start",
    in: "FetchTransport.#timeoutMs",
    find: "this.mayBeEvicted(to)",
    replace: "false",
    caughtBy: coldStarts,
    named: "deposes no leader that is starting",
  },
  {
    name: "starting-reader-is-silent",
    what: "an edge repeats a read at all voters while they are starting",
    in: "ConfirmedRead.#isOverdue",
    find: "await Promise.race([firstOf(delays), response.then(() => 0)])",
    replace: "0",
    caughtBy: coldStarts,
    named: "a rare read from an edge that knows the leader",
  },
  {
    name: "own-limit-ends-peer",
    what: "a call that the caller's runtime refuses counts as the end of the peer",
    in: "PeerClient.#call",
    find: "|| isCallerLimit(error)",
    replace: "",
    caughtBy: callerLimits,
    named: "A leader stays one",
  },
  {
    name: "limit-of-replica-is-own",
    what: "a write counts as not sent if its replica has thrown the error of a limit",
    in: "isCallerLimit",
    find: "&& !isRemote(error)",
    replace: "",
    caughtBy: callerLimits,
    named: "the limit is that of its replica",
  },
  {
    name: "passive-follower-skips-command",
    what: "an evicted follower serves its state without a stored command that the leader has committed",
    in: "FollowerReads.#showsStateAt",
    find: "&& !hasUnappliedCommand()",
    replace: "",
    caughtBy: passiveFollower,
    named: "waits for a stored command",
  },
  {
    name: "passive-follower-trusts-older-term",
    what: "an evicted follower takes its entries of an older term for those of the leader",
    in: "FollowerReads.#showsStateAt",
    find: "last.term === term &&",
    replace: "",
    caughtBy: passiveFollower,
    named: "waits for the write of a newer leader",
  },
  {
    name: "referral-rejects",
    what: "a failed statement after a referral is an unhandled rejection",
    in: "Referrals.update",
    find: '.catch(logErrorOf("a referral"))',
    replace: "",
    caughtBy: "test/service/data/failed-statements.slow.test.ts",
    named: "after a referral",
  },
  {
    name: "removal-notice-rejects",
    what: "a failed statement after the notice of a removal is an unhandled rejection",
    in: "AbsentReplicas.run",
    find: '.catch(logErrorOf("the notice of a removal"))',
    replace: "",
    caughtBy: "test/service/data/failed-statements.slow.test.ts",
    named: "notice of a removal",
  },
  {
    name: "peer-response-rejects",
    what: "a failed statement after the response of a peer is an unhandled rejection",
    in: "startRuntime",
    find: "onError: (error) => driver.abort(error),",
    replace: "",
    caughtBy: "test/service/data/failed-statements.slow.test.ts",
    named: "response of a peer",
  },
];
