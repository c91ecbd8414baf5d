/**
 * Passes over a collection, one page for each call: first over its records, and then over its index entries.
 * A page handles its keys in batches (repair.ts), and ends early when it has used up its requests.
 */
import { type CallOptions, hasCode, type ListKey, type QuorumKV } from "../../client/index.ts";
import type { Attempt } from "../attempt.ts";
import { batchBytes, toBatches } from "../batches.ts";
import { endOf } from "../keys.ts";
import {
  badParameter,
  checkCount,
  checkFlag,
  checkFunction,
  type Limits,
  limitsOf,
} from "../options.ts";
import { runAttempts } from "../transact.ts";
import { foreignCursor, formatCursor, parseCursor } from "./cursor.ts";
import { beginBuilding, continueBuilding } from "./index-states.ts";
import { type Failure, isEntry, type Layout } from "./layout.ts";
import { maxLimit } from "./query.ts";
import { type Findings, removeOrphans, type Repair, repairRecords } from "./repair.ts";
import { isUnique, notUnique } from "./write.ts";

export interface RewriteOptions<Input> extends CallOptions {
  /** Converts the stored JSON. It also gets records that have the new form already. */
  readonly change?: (old: unknown) => Input;
  /** Default 100. */
  readonly limit?: number | undefined;
  readonly cursor?: string | null | undefined;
  /** Writes nothing, and returns `outdated` and `orphans` too. */
  readonly dryRun?: boolean | undefined;
}

export interface RewriteResult {
  /** These records are unchanged. A new index stays incomplete until a rewrite of all pages has no failure. */
  readonly failed: Failure[];
  /** Null after the last page. */
  readonly cursor: string | null;
  /** Only of a dry run: the ids of the records whose value or index entries a rewrite would change. */
  readonly outdated?: string[];
  /** Only of a dry run: the keys of the index entries that belong to no record. */
  readonly orphans?: string[];
}

/** A page of up to 100 records begins no batch after this many requests. The Free plan allows a Worker 50. */
const requestBudget = 36;

export async function rewritePage<Input, Value>(
  kv: QuorumKV,
  layout: Layout<Value>,
  options: RewriteOptions<Input>,
): Promise<RewriteResult> {
  const limits = limitsOf(kv, "rewrite", options, "change", "limit", "cursor", "dryRun");
  const { change = (old: unknown): unknown => old, cursor: given = null } = options;
  checkFunction("change", change);
  const dryRun = checkFlag("dryRun", options.dryRun);
  const limit = checkCount("limit", options.limit ?? 100, maxLimit);
  // A cursor carries the revision of the index states, and whether a record has failed so far.
  const [, begun, verdict, position] = /^(\d+):(ok|failed|dry):(.+)$/.exec(given ?? "") ?? [];
  if (given !== null && (begun === undefined || (verdict === "dry") !== dryRun))
    throw badParameter(`the cursor is not one of rewrite ${dryRun ? "with" : "without"} dryRun`);
  const page = new RewritePage(kv, { layout, change, dryRun }, limits, limit, position);
  const revision = Number(begun ?? (dryRun ? 0 : await beginBuilding(kv, layout, limits)));
  await page.run();
  const { cursor, findings } = page;
  if (dryRun) return { ...toReport(layout.name, findings), cursor: cursor && `0:dry:${cursor}` };
  const { failed } = findings;
  const isOk = verdict !== "failed" && failed.length === 0;
  await continueBuilding(kv, layout, revision, isOk && page.hasPassedRecords, limits);
  return { failed, cursor: cursor && `${revision}:${isOk ? "ok" : "failed"}:${cursor}` };
}

/** Adds the duplicates among the outdated records, whose entries a dry run has not written. */
function toReport(name: string, findings: Findings): Omit<RewriteResult, "cursor"> {
  const { failed, orphans } = findings;
  const owners = new Map<string, string>();
  const outdated: string[] = [];
  for (const { id, entries } of findings.outdated) {
    const taken = entries.find((entry) => owners.has(entry));
    if (taken !== undefined) {
      failed.push({ id, error: notUnique(name, taken, owners.get(taken)!) });
      continue;
    }
    outdated.push(id);
    for (const entry of entries.filter(isUnique)) owners.set(entry, id);
  }
  return { failed, outdated, orphans };
}

class RewritePage<Value> {
  readonly findings: Findings = { failed: [], outdated: [], orphans: [] };
  readonly #kv: QuorumKV;
  readonly #repair: Repair<Value>;
  readonly #limits: Limits;
  readonly #limit: number;
  readonly #entryPrefix: string;
  /** The first key that is left; null at the end. */
  #from: string | null;
  /** The size of the largest record so far, since a list of entries does not show the sizes of their records. */
  #maxBytes: number;
  #requestsLeft: number;
  #hasProgress = false;

  constructor(kv: QuorumKV, repair: Repair<Value>, limits: Limits, limit: number, cursor?: string) {
    const { name, prefix } = repair.layout;
    this.#entryPrefix = `${name}:`;
    const start = cursor === undefined ? null : parseCursor(cursor);
    if (start && ![prefix, this.#entryPrefix].map(endOf).includes(start.to)) throw foreignCursor();
    this.#from = start?.from ?? prefix;
    this.#maxBytes = Number(start?.note) || 1;
    this.#kv = kv;
    this.#repair = repair;
    this.#limit = limit;
    this.#requestsLeft = requestBudget * Math.ceil(limit / 100);
    this.#limits = () => {
      this.#requestsLeft--;
      return limits();
    };
  }

  get hasPassedRecords(): boolean {
    return this.#from?.startsWith(this.#entryPrefix) ?? true;
  }

  get #prefix(): string {
    return this.hasPassedRecords ? this.#entryPrefix : this.#repair.layout.prefix;
  }

  get cursor(): string | null {
    const from = this.#from;
    return from && formatCursor({ from, to: endOf(this.#prefix), note: this.#maxBytes });
  }

  get #isExhausted(): boolean {
    return this.#requestsLeft <= 0 && this.#hasProgress;
  }

  async run(): Promise<void> {
    if (!this.hasPassedRecords) await this.#passRecords();
    if (this.hasPassedRecords && !this.#isExhausted) await this.#passEntries();
  }

  get #range(): CallOptions & {
    prefix: string;
    cursor: string | null;
    consistency: "linearizable";
  } {
    return {
      prefix: this.#prefix,
      cursor: this.cursor,
      consistency: "linearizable",
      ...this.#limits(),
    };
  }

  async #passRecords(): Promise<void> {
    const { layout } = this.#repair;
    const page = await this.#kv.list({ ...this.#range, delimiter: "/", limit: this.#limit });
    const keys = page.keys.filter(({ name }) => layout.isRecordKey(name));
    this.#maxBytes = Math.max(this.#maxBytes, ...keys.map(({ size }) => size));
    // A record can replace its entry in each index.
    const batches = toBatches(keys, 1 + 2 * layout.indexes.size, ({ size }) => size);
    const left = await this.#runBatches(batches, (tx, batch) =>
      repairRecords(
        tx,
        this.#repair,
        batch.map(({ name }) => name),
      ),
    );
    this.#from = left ?? (page.list_complete ? this.#entryPrefix : parseCursor(page.cursor).from);
  }

  async #passEntries(): Promise<void> {
    const page = await this.#kv.list({ ...this.#range, limit: maxLimit, values: true });
    const keys = page.keys.filter(({ name }) => isEntry(name.slice(this.#entryPrefix.length)));
    // With this weight, even a batch of the largest records needs only a few more requests for their values.
    const batches = toBatches(keys, 2, () => Math.min(this.#maxBytes / 2, batchBytes / 6));
    const left = await this.#runBatches(batches, (tx, batch) =>
      removeOrphans(tx, this.#repair, batch),
    );
    this.#from = left ?? (page.list_complete ? null : parseCursor(page.cursor).from);
  }

  /** Returns the first key that is left, if any. A batch that has a conflict or is too large is split. */
  async #runBatches<Key extends ListKey>(
    batches: Key[][],
    step: (tx: Attempt, batch: Key[]) => Promise<Findings>,
  ): Promise<string | undefined> {
    while (batches.length > 0 && !this.#isExhausted) {
      const batch = batches.shift()!;
      const found = await runAttempts(this.#kv, this.#limits, (tx) =>
        tx.isRetry && (batch.length > 1 || this.#isExhausted) ? null : step(tx, batch),
      ).catch((error: unknown): Findings | null => {
        if (!hasCode(error, "transaction_too_large", "key_too_long", "bad_key")) throw error;
        const failed = [this.#repair.layout.failure(batch[0]!.name, error)];
        return batch.length > 1 ? null : { failed, outdated: [], orphans: [] };
      });
      if (found === null) {
        const halves = [batch.splice(0, Math.ceil(batch.length / 2)), batch];
        batches.unshift(...halves.filter((half) => half.length > 0));
        continue;
      }
      this.#hasProgress = true;
      this.findings.failed.push(...found.failed);
      this.findings.outdated.push(...found.outdated);
      this.findings.orphans.push(...found.orphans);
    }
    return batches[0]?.[0]!.name;
  }
}
