import type { PlatformMutant } from "./platform-mutants.ts";

/** Errors in the check of all replicas (I1 to I3). */
export const checkMutants: readonly PlatformMutant[] = [
  {
    name: "check-passes-unchecked",
    what: "a check passes although a replica was not checked",
    in: "continueCheck",
    find: 'replicas.every(({ result }) => result === "intact")',
    replace: "!replicas.some(isWrong)",
    caughtBy: "test/edge/api/check.slow.test.ts",
    named: "older release does not pass",
  },
  {
    name: "check-forgets-finding",
    what: "a check forgets a finding when its replica is repaired",
    in: "applyStatuses",
    find: "isWrong(replica)",
    replace: "false",
    caughtBy: "test/edge/api/check.slow.test.ts",
    named: "finding outlasts",
  },
  {
    name: "check-compares-old-hashes",
    what: "a check compares hashes from before its start",
    in: "ReportedHashes.add",
    find: "index < this.#fromIndex",
    replace: "false",
    caughtBy: "test/edge/api/check.slow.test.ts",
    named: "from before the check",
  },
  {
    name: "check-scans-at-once",
    what: "one call scans without a limit in bytes",
    in: "StorageScan.runForCall",
    find: "this.bytes < end",
    replace: "true",
    caughtBy: "test/service/status/check.slow.test.ts",
    named: "bounded calls",
  },
  {
    name: "check-keeps-abandoned-scan",
    what: "an abandoned scan stays open",
    in: "Checks.closeIdle",
    find: "> viewIdleTimeoutMs",
    replace: "> Infinity",
    caughtBy: "test/service/status/check.slow.test.ts",
    named: "bounded calls",
  },
  {
    name: "check-ignores-key-sum",
    what: "a check compares only the state hashes",
    in: "ReportedHashes.add",
    find: "[index, hash, keySum]",
    replace: "[index, hash, , keySum]",
    caughtBy: "test/service/data/lost-keys.slow.test.ts",
    named: "before a rollback",
  },
];
