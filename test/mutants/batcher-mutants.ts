import type { PlatformMutant } from "./platform-mutants.ts";

const caughtBy = "test/service/load/batchers.slow.test.ts";

/** Errors in batchers (docs/internals/raft-rules.md, N1 to N7). */
export const batcherMutants: readonly PlatformMutant[] = [
  {
    name: "read-joins-sent-batch",
    what: "a read gets the result of an equal read whose batch has left",
    in: "Batcher.#attempt",
    find: "const held = new HeldRequest(",
    replace: `const sent = [...this.#laneOf(request).inFlight]
        .flatMap((batch) => batch.requests)
        .find((each) => JSON.stringify(each.request) === JSON.stringify(request));
      if (sent !== undefined && request.type === "get") return sent.ended;
      const held = new HeldRequest(`,
    caughtBy,
    named: "a batch that has left before it arrived",
  },
  {
    name: "batcher-chooses-request-id",
    what: "a batcher sends each attempt of a write with a new request id",
    in: "BatchExecution.#send",
    find: "open.map(({ request }) => request)",
    replace:
      'open.map(({ request }) => ("requestId" in request ? { ...request, requestId: crypto.randomUUID() } : request))',
    caughtBy,
    named: "A write is applied once",
  },
  {
    name: "batcher-forgets-call-in-flight",
    what: "a write whose time ends during a call counts as not sent",
    in: "HeldRequest.mayBeApplied",
    find: "this.#isInCall ||",
    replace: "",
    caughtBy,
    named: "its time ends during the call",
  },
  {
    name: "batcher-forgets-lost-call",
    what: "a write counts as not applied if its last call was refused",
    in: "HeldRequest.endCall",
    find: "||=",
    replace: "=",
    caughtBy,
    named: "A refused write has the outcome",
  },
  {
    name: "batcher-sends-after-hold-time",
    what: "a batcher repeats a call after the hold time, when the client's token may be revoked",
    in: "BatchExecution.#attempt",
    find: "else held.endIfLate();",
    replace: "",
    caughtBy,
    named: "fails after the hold time",
  },
  {
    name: "batcher-cancels-sent-call",
    what: "a batcher cancels a call for which an edge still waits",
    in: "BatchExecution.#send",
    find: "wait.leftMs",
    replace: "0",
    caughtBy,
    named: "longer for a call that it has sent",
  },
  {
    name: "late-read-without-token",
    what: "a read that a batcher returns after the hold time needs no valid token",
    in: "Execution.#attempt",
    find: "latencyMs > maxHoldMs",
    replace: "false",
    caughtBy,
    named: "needs a token that is still valid",
  },
  {
    name: "batcher-waits-under-load",
    what: "a batcher keeps its edges waiting under load, so that they call the slow replicas themselves",
    in: "callBatcher",
    find: "known.load.mayBypassBatchers",
    replace: "true",
    caughtBy,
    named: "While the replicas report load",
  },
  {
    name: "quiet-isolate-bypasses-batchers",
    what: "an isolate calls slow replicas itself 10 s after it has heard of their load",
    in: "GroupLoad.mayBypassBatchers",
    find: "!this.needsBatchers(true)",
    replace: "true",
    caughtBy,
    named: "has heard of it 11 s ago",
  },
  {
    name: "late-batchers-use-up-the-time",
    what: "an edge without load waits for the batchers of two regions in turn",
    in: "sendThroughBatchers",
    find: "failed.isLate === true",
    replace: "false",
    caughtBy: "test/service/load/batcher-links.slow.test.ts",
    named: "A put succeeds within 2 s",
  },
  {
    name: "batcher-shares-all-changes",
    what: "a cache gets the changed keys and values that another one has asked for",
    in: "attemptOf",
    file: "src/batcher/batch-execution.ts",
    find: "changesFor(asked, changes)",
    replace: "changes",
    caughtBy,
    named: "only the changes that it has asked for",
  },
];
