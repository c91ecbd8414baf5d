import type { Mutant } from "./mutant.ts";
import type { PlatformMutant } from "./platform-mutants.ts";

/** Errors in lazy expiry and in the reads of a quiescent leader (docs/internals/raft-rules.md, X1 to X7 and R25 to R28). */
export const lazyExpiryMutants: readonly Mutant[] = [
  {
    name: "watched-follower-asks-nobody",
    what: "a follower with a watch waits for its leader, which expires values lazily",
    in: "FollowerExpiry.#nextRequestAtMs",
    find: "dueMs === null || !isWatched()",
    replace: "true",
  },
  {
    name: "lazy-leases",
    what: "leases expire lazily, like values",
    in: "ExpirySweeper.#nextSweepMs",
    find: "earlier(machine.nextPunctualExpiryMs, valuesMs)",
    replace: "valuesMs",
  },
];

const lazyExpiry = "test/service/sleep/lazy-expiry.slow.test.ts";
const quiescentReads = "test/service/sleep/quiescent-reads.slow.test.ts";

/** The errors of that kind that the simulator rarely meets or cannot see, such as a higher cost. */
export const lazyExpiryPlatformMutants: readonly PlatformMutant[] = [
  {
    name: "term-check-without-majority",
    what: "a quiescent leader serves a read without any response",
    in: "TermCheck.#askVoters",
    find: "const confirming = new Set([config.id]);",
    replace: "const confirming = new Set([config.id]); resolve(visibleIndex);",
    caughtBy: quiescentReads,
    named: "[R26]",
  },
  {
    name: "term-check-ignores-terms",
    what: "a voter with a newer term confirms a quiescent leader",
    in: "TermCheck.#askVoters",
    find: "if (voterTerm > term) return resolve(null);",
    replace: "",
    caughtBy: quiescentReads,
    named: "[R26]",
  },
  {
    name: "term-check-misses-the-write-in-flight",
    what: "a quiescent leader reads before it has applied a write whose early result a follower has returned",
    in: "TermCheck.#askVoters",
    find: "resolve(visibleIndex)",
    replace: "resolve(this.#raft.appliedIndex)",
    caughtBy: quiescentReads,
    named: "only a follower has acknowledged",
  },
  {
    name: "any-sender-confirms-the-clock",
    what: "a request ends the doubt about the leader's clock, whatever time it has",
    in: "GroupClock.compareWith",
    find: "Math.abs(leadMs) <= maxSkewMs",
    replace: "true",
    caughtBy: "test/service/sleep/wrong-clocks.slow.test.ts",
    named: "replica 1 leads by -3600000 ms",
  },
  {
    name: "versions-not-stored",
    what: "a restarted leader asks for the versions of its peers again",
    in: "PeerVersions.#setShown",
    find: "this.#stored.isNeeded()",
    replace: "false",
    caughtBy: "test/replica/compat/peer-versions.test.ts",
    named: "are known after a restart",
  },
  {
    name: "sweep-alarm-postponed",
    what: "each tick that removes the last expiring value moves three alarms",
    in: "DurableAlarm.schedule",
    find: "&& !this.#times.mayFireInVain(this.#scheduledWallMs)",
    replace: "",
    caughtBy: lazyExpiry,
    named: "set few alarms",
  },
  {
    name: "weak-read-shows-overdue-value",
    what: "a read at a weaker level shows a value for hours after its expiry",
    in: "OverdueValues.affect",
    find: "meetsOverdueValue(scope)",
    replace: "false",
    caughtBy: lazyExpiry,
    named: "[X3]",
  },
  {
    name: "follower-asks-only-its-vote",
    what: "an evicted follower that has voted for a loser does not ask the other voters for a tick",
    in: "FollowerReads.#askLeader",
    find: "voters.filter((id) => id !== hint)",
    replace: "[]",
    caughtBy: lazyExpiry,
    named: "has to find its leader",
  },
  {
    name: "watched-leader-never-checks",
    what: "an evicted leader with a watch does not notice that it is cut off",
    in: "decideBoot",
    find: "if (event.hasWatchers)",
    replace: "if (event.hasWatchers && !event.isLeader)",
    caughtBy: "test/service/watches/stale-watches.slow.test.ts",
    named: "an older edge",
  },
  {
    name: "no-hourly-sweep",
    what: "an expired value that no request meets stays for ever",
    in: "SweepTask.run",
    find: "this.#ports.driver().requestSweep();",
    replace: "",
    caughtBy: lazyExpiry,
    named: "[X5]",
  },
  {
    name: "expires-despite-skew",
    what: "a put with expires succeeds, and its value is gone at once",
    in: "ExpirySweeper.isFarBehind",
    find: "> maxSenderLagMs",
    replace: "> Infinity",
    caughtBy: lazyExpiry,
    named: "[X7]",
  },
  {
    name: "first-clock-decides",
    what: "a leader with a slow clock trusts it although the first peer contradicts it",
    in: "MajorityClock.areContradictory",
    find: "> maxSkewMs",
    replace: "> Infinity",
    caughtBy: "test/service/sleep/wrong-clocks.slow.test.ts",
    named: "replica 1 leads by -3600000 ms",
  },
  {
    name: "follower-boots-for-reads",
    what: "a quiescent follower wakes its group for reads that it cannot serve",
    in: "serveAtOnce",
    find: "reads.quiescentLeader",
    replace: "null",
    caughtBy: quiescentReads,
    named: "[R28]",
  },
];
