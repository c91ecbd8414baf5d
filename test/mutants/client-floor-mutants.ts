import type { PlatformMutant } from "./platform-mutants.ts";

const caughtBy = "test/service/writes/client-floors.slow.test.ts";
const retries = { in: "sendWithRetries", file: "src/client/connection/retry.ts", caughtBy };

/** Errors in the time floor that a client chooses (docs/internals/raft-rules.md, O4). */
export const clientFloorMutants: readonly PlatformMutant[] = [
  {
    ...retries,
    name: "client-renews-time-floor",
    what: "each attempt of a client has a new time floor",
    find: "floors?.timeMs",
    replace: "chooseFloors(endpoint, request)?.timeMs",
    named: "with one time floor",
  },
  {
    ...retries,
    name: "client-time-floor-only-in-retry",
    what: "the first attempt of a client lacks the time floor of its retries",
    find: "floors?.timeMs",
    replace: "attempt === 0 ? undefined : floors?.timeMs",
    named: "with one time floor",
  },
  {
    ...retries,
    name: "client-adds-time-floor",
    what: "a retry gets a time floor once the sequence number is old",
    find: "floors?.timeMs",
    replace: "floors?.timeMs ?? chooseFloors(endpoint, request)?.timeMs",
    named: "gets no time floor",
  },
  {
    ...retries,
    name: "client-drops-ambiguous-time-floor",
    what: "a client changes the refused time floor of a write that may have been applied",
    find: "if (couldApplyTwice)",
    replace: "if (false)",
    named: "keeps its time floor",
  },
  {
    name: "retry-gets-bad-time-floor",
    what: "an edge tells a retry that nothing was applied, and names another time floor",
    in: "readTimeFloor",
    find: 'req.query("retry_floor") !== undefined',
    replace: "false",
    caughtBy,
    named: "time floor is hours ahead",
  },
];
