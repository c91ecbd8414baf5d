import type { PlatformMutant } from "./platform-mutants.ts";

const revocations = "test/world/revocations.slow.test.ts";
const walks = "test/world/walk/revocations.slow.test.ts";
const restoredData = "test/kv/restored-data.slow.test.ts";
const restoredRetries = "test/world/restored-retries.slow.test.ts";

/** Errors that let a revoked token work. */
export const revocationMutants: readonly PlatformMutant[] = [
  {
    name: "revocations-probed-anywhere",
    what: "an isolate takes any state of the nearest replica of the registry",
    in: "readTokenState",
    find: `{ type: "bounded", maxStalenessMs: boundMs }`,
    replace: `{ type: "any" }`,
    caughtBy: walks,
  },
  {
    name: "revocations-listed-anywhere",
    what: "an isolate lists the revoked tokens at its nearest replica",
    in: "readRevokedIds",
    find: "new Deadline(defaultTimeoutMs)",
    replace: `new Deadline(defaultTimeoutMs), consistency: { type: "any" }, clientRegion: "weur"`,
    caughtBy: revocations,
    named: "the nearest replica of the registry has missed",
  },
  {
    name: "token-accepted-without-proof",
    what: "an isolate that cannot read the revoked tokens accepts the token",
    in: "readTokenState",
    find: "refuseAccessTokens(error);",
    replace: "return { isRevoked: false, ageMs: 0 };",
    caughtBy: revocations,
    named: "the followers of the registry have not applied",
  },
  {
    name: "read-shown-despite-check",
    what: "a read that has run beside a failed check gets its response",
    in: "readAhead",
    find: `checked.status === "rejected"`,
    replace: "false",
    caughtBy: walks,
  },
  {
    name: "slow-proof-accepted",
    what: "a write proceeds with a proof that has become too old on its way",
    in: "readTokenState",
    find: "isRevoked || ageMs <= maxProofAgeMs",
    replace: "true",
    caughtBy: "test/edge/access/revocations.test.ts",
    named: "too old on its way",
  },
  {
    name: "stream-waits-for-registry",
    what: "a stream stays open while its check waits for the registry",
    in: "resultWithin",
    find: "[check, timeout]",
    replace: "[check]",
    caughtBy: revocations,
    named: "loses its open watch",
  },
];

/** Errors that let a retry after a restore confirm a lost write, or apply a write twice. */
export const restoreMutants: readonly PlatformMutant[] = [
  {
    name: "lost-write-confirmed",
    what: "a write after the source of a restore counts as kept",
    in: "effectOfRevision",
    find: `if (written > shown) return "lost";`,
    replace: "",
    caughtBy: restoredData,
    named: "After up to 16 restores",
  },
  {
    name: "last-write-of-source-lost",
    what: "the write at the very revision of the export is applied again",
    in: "effectOfRevision",
    find: "written > shown",
    replace: "written >= shown",
    caughtBy: restoredData,
    named: "After up to 16 restores",
  },
  {
    name: "undone-restore-followed",
    what: "a restore after the source counts as part of the source",
    in: "effectOfRevision",
    find: "if (restore.revision > shown) continue;",
    replace: "",
    caughtBy: restoredData,
    named: "After up to 16 restores",
  },
  {
    name: "unlisted-restore-ignored",
    what: "a restore at an older leader leaves earlier writes confirmed",
    in: "isRestoreBetween",
    find: "earlier < start &&",
    replace: "false &&",
    caughtBy: restoredData,
    named: "restores at older leaders",
  },
  {
    name: "only-newest-execution-counts",
    what: "a retry is applied although the restored keys contain an earlier execution",
    in: "IdempotencyRecords.#validRecords",
    find: "this.#table.find(name, record.ordinal)",
    replace: "null",
    caughtBy: restoredData,
    named: "After up to 16 restores",
  },
  {
    name: "source-before-deletion",
    what: "an export from before the deletion of the namespace counts as its own",
    in: "isAncestor",
    find: "source >= deletedAt &&",
    replace: "",
    caughtBy: restoredData,
    named: "before a deletion",
  },
  {
    name: "source-by-name",
    what: "an export of another store counts as one of this namespace",
    in: "findSource",
    find: "created === settings.created ? revision : null",
    replace: "revision",
    caughtBy: restoredRetries,
    named: "an export of another store",
  },
  {
    name: "lost-request-id-confirmed",
    what: "a retry with a request id gets its recorded result although the write is lost",
    in: "retryAfterRestore",
    find: "&& draft.requestId === undefined",
    replace: "",
    caughtBy: restoredRetries,
    named: "is applied once more",
  },
];
