import type { Mutant } from "./mutant.ts";
import type { PlatformMutant } from "./platform-mutants.ts";
import { queueMutants } from "./queue-mutants.ts";
import { schedulerMutants } from "./scheduler-mutants.ts";

const mutants: readonly Mutant[] = [
  {
    name: "commit-ignores-reads",
    what: "a transaction commits although a key that it has read has changed",
    in: "Attempt.commit",
    find: "[...this.#conditions]",
    replace: "[]",
  },
  {
    name: "unique-value-is-not-checked",
    what: "a record takes a unique value that another record has",
    in: "writeRecord",
    find: "await checkFree(tx, layout, id, claimed);",
    replace: "",
  },
  {
    name: "writes-take-no-turns",
    what: "two puts in one transaction both find a unique value free",
    in: "Attempt.inTurn",
    find: "this.#turn.then(step)",
    replace: "step()",
  },
  {
    name: "write-keeps-old-entries",
    what: "a record leaves the index entries of its old value behind",
    in: "writeRecord",
    find: "!entries.includes(entry)",
    replace: "false",
  },
  {
    name: "delete-keeps-entries",
    what: "a deleted record leaves its index entries behind",
    in: "deleteRecord",
    find: "[...entriesOf(old), ...(await layout.dueEntries(id, old))]",
    replace: "[]",
  },
  {
    name: "entries-never-expire",
    what: "index entries outlive a record with a TTL",
    in: "writeRecord",
    find: "id, expiry);",
    replace: "id);",
  },
  {
    name: "kept-entries-keep-expiry",
    what: "an unchanged index entry keeps its expiry when that of its record changes",
    in: "writeRecord",
    find: "hasEnd(expiry) || hasEnd(old?.expiry) ? entries : added",
    replace: "added",
  },
  {
    name: "ack-ignores-receipt",
    what: "a late consumer commits the writes of a job that another consumer has claimed",
    in: "Transitions.#leave",
    find: "tx.require({ key, exists: true });",
    replace: "{}",
  },
  {
    name: "retried-ack-ignores-receipt",
    what: "an acknowledgement commits after a conflict, although its receipt has caused that conflict",
    in: "Transitions.#leave",
    find: "!(await tx.read([key]))[0]",
    replace: "false",
  },
  {
    name: "move-ignores-receipt",
    what: "two consumers claim one job, or a late consumer extends it",
    in: "Transitions.#hold",
    find: "txn.check({ key, exists: true });",
    replace: "",
  },
  {
    name: "local-clock-finds-due-jobs",
    what: "a consumer with a fast clock claims jobs that are not due",
    in: "Picker.list",
    find: "clock.earliestMs",
    replace: "Math.max(Date.now(), clock.earliestMs)",
  },
  {
    name: "local-clock-sets-timeout",
    what: "a consumer with a slow clock gives its job a timeout in the past",
    in: "Transitions.#hold",
    find: "this.clock.latestMs",
    replace: "Math.min(Date.now(), this.clock.latestMs)",
  },
  {
    name: "listener-ends-when-compacted",
    what: "a listener does not list again after `compacted`",
    in: "Consumer.listen",
    find: "signal.throwIfAborted();",
    replace: "signal.throwIfAborted(); if (needsList(error)) throw error;",
  },
  {
    name: "watch-skips-compacted-changes",
    what: "the watch of a collection continues after `compacted` without a new list",
    in: "watchRecords",
    find: "watchRevisions(connectionOf(kv), { prefix, from, signal })",
    replace: `(async function* () {
      try { yield* watchRevisions(connectionOf(kv), { prefix, from, signal }); }
      catch { yield* watchRevisions(connectionOf(kv), { prefix, signal }); }
    })()`,
  },
];

const seeded = { caughtBy: "test/structures/seeded.slow.test.ts", named: "with seed 1" };

const ofEdits: readonly Mutant[] = [
  {
    name: "entry-counts-without-value",
    what: "a query returns a record whose value another tool has changed",
    in: "Layout.holder",
    find: "due && this.entryKey(due.entry, id) === entryKey",
    replace: "true",
  },
  {
    name: "record-removes-foreign-entry",
    what: "an edited record removes the unique entry that another record has taken since",
    in: "removeEntries",
    find: "!isUnique(entry)",
    replace: "true",
  },
  {
    name: "rewrite-keeps-orphans",
    what: "a rewrite leaves the entries of deleted records behind",
    in: "removeOrphans",
    find: "!dryRun",
    replace: "false",
  },
];

const ofOperations: readonly (Mutant & { readonly named: string })[] = [
  {
    name: "batch-joins-conflicting-commits",
    what: "two jobs of a batch read and write one key, and lose an update",
    in: "canJoin",
    find: "writtenKeys.has(key)",
    replace: "false",
    named: "of one batch",
  },
  {
    name: "refused-batch-fails-all",
    what: "the refused writes of one job fail the others in its batch",
    in: "GroupCommit.#sendBatch",
    find: "!isRefused",
    replace: "true",
    named: "of one batch",
  },
  {
    name: "retry-ignores-letter",
    what: "a late retry enqueues a dead letter that has run since",
    in: "QueueAdmin.#revive",
    find: ".check({ key: name, revision })",
    replace: "",
    named: "late retry",
  },
  {
    name: "ack-overtakes-extension",
    what: "a consumer acknowledges with a receipt that an extension is replacing",
    in: "RunningJob.end",
    find: "this.#extension.then",
    replace: "Promise.resolve().then",
    named: "extends",
  },
  {
    name: "timeout-ignores-extension",
    what: "a job times out while its extension is under way",
    in: "RunningJob.#startTimer",
    find: "this.#pendingExtensions === 0",
    replace: "true",
    named: "An extension counts",
  },
  {
    name: "overdue-handler-frees-place",
    what: "an overdue handler does not count against the concurrency",
    in: "Consumer.#runJob",
    find: "if (job.handlerEnd)",
    replace: "if (false)",
    named: "overdue",
  },
  {
    name: "stopped-drain-begins-jobs",
    what: "a drain begins the jobs of a claim that returns after its time limit",
    in: "Consumer.#begin",
    find: "this.#end.signal.aborted",
    replace: "false",
    named: "limits",
  },
];

const queried = { caughtBy: "test/structures/seeded-queries.slow.test.ts", named: "with seed 1" };
const changing = "test/structures/changing-records.slow.test.ts";
const reused = "test/structures/reused-values.slow.test.ts";

const ofChanges: readonly PlatformMutant[] = [
  {
    name: "query-drops-moved-record",
    what: "a query misses a record whose entry has moved within the range",
    in: "EntryReader.#find",
    find: "stored.revision > listing.revision",
    replace: "false",
    ...queried,
  },
  {
    name: "query-reads-present-records",
    what: "with history, a page shows records of another revision than its entries",
    in: "EntryReader.#readAt",
    find: "{ revision, ...this.#limits() }",
    replace: "this.#limits()",
    ...queried,
  },
  {
    name: "put-encodes-for-each-attempt",
    what: "after a conflict, a put stores what its caller has changed since",
    in: "Collection.#put",
    find: "encoding.then",
    replace: "encode().then",
    ...queried,
  },
  {
    name: "schema-gets-no-copy",
    what: "an asynchronous schema sees bytes that the caller has changed since",
    in: "copyData",
    find: "Uint8Array.prototype.slice.call(value)",
    replace: "value",
    caughtBy: reused,
    named: "reuse bytes",
  },
  {
    name: "count-pages-without-history",
    what: "a count misses a record that moves to an earlier page",
    in: "Scan.listings",
    find: "page.hasHistory === false",
    replace: "false",
    caughtBy: changing,
    named: "several pages without",
  },
  {
    name: "cursor-fits-any-query",
    what: "a list continues with the cursor of another query",
    in: "Scan.#fits",
    find: "cursor.scope === scope",
    replace: "true",
    caughtBy: changing,
    named: "is refused",
  },
  {
    name: "touch-leaves-entries",
    what: "the entries of a renewed record expire before it",
    in: "touchRecord",
    find: "!isTaken",
    replace: "false",
    caughtBy: changing,
    named: "renews a record",
  },
  {
    name: "touch-takes-foreign-entry",
    what: "a renewed record takes a unique entry from its new owner",
    in: "touchRecord",
    find: "!isTaken",
    replace: "true",
    caughtBy: changing,
    named: "new owner",
  },
];

/** A seeded run catches these only if a commit happens to fall between two reads. */
const ofTransactions: readonly PlatformMutant[] = [
  {
    name: "read-ignores-earlier-reads",
    what: "the function of a transaction sees two revisions",
    in: "Attempt.#request",
    find: "this.#begin()",
    replace: "this.kv.txn(this.limits())",
    caughtBy: "test/structures/transact.slow.test.ts",
    named: "never sees two revisions",
  },
];

/** The guards of the writes that save a read. */
const ofUnread: readonly Mutant[] = [
  {
    name: "assumed-key-is-not-checked",
    what: "an insert replaces a record",
    in: "Attempt.assume",
    find: "this.#conditions.push(value === null ? { key, revision: 0 } : { key, value });",
    replace: "if (value !== null) this.#conditions.push({ key, value });",
  },
  {
    name: "insert-ignores-earlier-records",
    what: "the first insert calls an index complete that lacks records",
    in: "insertUnread",
    find: "states !== null || hasNoRecords",
    replace: "true",
  },
  {
    name: "refusal-hides-record",
    what: "an insert that the store refuses does not report an existing record",
    in: "insertUnread",
    find: "!error.retryable",
    replace: "false",
  },
  {
    name: "prefetched-entry-gets-old",
    what: "a transaction sees the state of the indexes from before its later reads",
    in: "Attempt.#requestWithPrefetched",
    find: "!this.#read.has(key) && !keys.includes(key)",
    replace:
      "this.#prefetched.get(key) === undefined && !this.#read.has(key) && !keys.includes(key)",
  },
];

const unread = { caughtBy: "test/structures/unread.slow.test.ts" };
const operated = { caughtBy: "test/structures/operations.slow.test.ts" };
const edited = { caughtBy: "test/structures/edits.slow.test.ts", named: "with seed 1" };

/** Each one removes a guard of collections or queues. */
export const structureMutants: readonly PlatformMutant[] = [
  ...mutants.map((mutant) => Object.assign(mutant, seeded)),
  ...ofOperations.map((mutant) => Object.assign(mutant, operated)),
  ...queueMutants,
  ...schedulerMutants,
  ...ofEdits.map((mutant) => Object.assign(mutant, edited)),
  ...ofChanges,
  ...ofTransactions,
  ...ofUnread.map((mutant) => Object.assign(mutant, unread)),
];
