/**
 * Passes over a collection for `buildIndexes` or `rewrite`, in pages: first over its records, and then over its index entries.
 * A page handles its keys in batches (repair.ts), and ends early when it has used up its requests.
 */
import { type CallOptions, hasCode, type ListKey, type QuorumKV } from "../../client/index.ts";
import type { Attempt } from "../attempt.ts";
import { batchBytes, toBatches } from "../batches.ts";
import { endOf } from "../keys.ts";
import type { Limits } from "../options.ts";
import { runAttempts } from "../transact.ts";
import { foreignCursor, formatCursor, parseCursor } from "./cursor.ts";
import { isEntry } from "./layout.ts";
import { maxLimit } from "./query.ts";
import { type Findings, noFindings, removeOrphans, type Repair, repairRecords } from "./repair.ts";

/** A page of up to 100 records begins no batch after this many requests. The Free plan allows a Worker 50. */
const requestBudget = 36;

/** The scope of a cursor until release 0.11 or an earlier one handles a page, which drops it. */
const checkedScope = "checked";

export class Pass<Value> {
  /** False if an older library has handled a page. It may have skipped an index that its definition lacks. */
  readonly isChecked: boolean;
  readonly #kv: QuorumKV;
  readonly #repair: Repair<Value>;
  readonly #limits: Limits;
  readonly #limit: number;
  readonly #entryPrefix: string;
  /** The first key that is left; null at the end. */
  #from: string | null;
  /** The size of the largest record so far, since a list of entries does not show the sizes of their records. */
  #maxBytes: number;
  /** The revision of the first list of records. An entry that is newer was written together with its record. */
  #firstRevision = Infinity;
  #requestsLeft = 0;
  #hasProgress = false;

  constructor(kv: QuorumKV, repair: Repair<Value>, limits: Limits, limit: number, cursor?: string) {
    const { name, prefix } = repair.layout;
    this.#entryPrefix = `${name}:`;
    const start = cursor === undefined ? null : parseCursor(cursor);
    if (start && ![prefix, this.#entryPrefix].map(endOf).includes(start.to)) throw foreignCursor();
    this.isChecked = start === null || start.scope === checkedScope;
    this.#from = start?.from ?? prefix;
    this.#maxBytes = Number(start?.note) || 1;
    this.#kv = kv;
    this.#repair = repair;
    this.#limit = limit;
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
    const [from, scope] = [this.#from, this.isChecked ? checkedScope : undefined];
    return from && formatCursor({ from, to: endOf(this.#prefix), note: this.#maxBytes, scope });
  }

  get #isExhausted(): boolean {
    return this.#requestsLeft <= 0 && this.#hasProgress;
  }

  /** Handles the next page. `findings` gets the results of each batch, also if a later one throws. */
  async runPage(findings: Findings): Promise<void> {
    this.#requestsLeft = requestBudget * Math.ceil(this.#limit / 100);
    this.#hasProgress = false;
    if (!this.hasPassedRecords) await this.#passRecords(findings);
    if (this.hasPassedRecords && !this.#isExhausted) await this.#passEntries(findings);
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

  async #passRecords(findings: Findings): Promise<void> {
    const { layout, change } = this.#repair;
    const range = { ...this.#range, delimiter: "/", limit: this.#limit };
    const page = await (change ? this.#kv.list(range) : this.#kv.list({ ...range, values: true }));
    this.#firstRevision = Math.min(this.#firstRevision, page.revision);
    const keys = page.keys.filter(({ name }) => layout.isRecordKey(name));
    this.#maxBytes = Math.max(this.#maxBytes, ...keys.map(({ size }) => size));
    // A changed record can replace its entry in each index. An unchanged one usually only adds entries.
    const batches = toBatches(keys, 1 + (change ? 2 : 1) * layout.indexes.size, ({ size }) => size);
    const left = await this.#runBatches(batches, findings, (tx, batch) =>
      repairRecords(tx, this.#repair, batch),
    );
    this.#from = left ?? (page.list_complete ? this.#entryPrefix : parseCursor(page.cursor).from);
  }

  async #passEntries(findings: Findings): Promise<void> {
    const page = await this.#kv.list({ ...this.#range, limit: maxLimit, values: true });
    const keys = page.keys.filter(
      ({ name, revision }) =>
        revision <= this.#firstRevision && isEntry(name.slice(this.#entryPrefix.length)),
    );
    // With this weight, even a batch of the largest records needs only a few more requests for their values.
    const batches = toBatches(keys, 2, () => Math.min(this.#maxBytes / 2, batchBytes / 6));
    const left = await this.#runBatches(batches, findings, (tx, batch) =>
      removeOrphans(tx, this.#repair, batch),
    );
    this.#from = left ?? (page.list_complete ? null : parseCursor(page.cursor).from);
  }

  /** Returns the first key that is left, if any. A batch that has a conflict or is too large is split. */
  async #runBatches<Key extends ListKey>(
    batches: Key[][],
    findings: Findings,
    step: (tx: Attempt, batch: Key[]) => Promise<Findings>,
  ): Promise<string | undefined> {
    while (batches.length > 0 && !this.#isExhausted) {
      const batch = batches.shift()!;
      const found = await runAttempts(this.#kv, this.#limits, (tx) =>
        tx.isRetry && (batch.length > 1 || this.#isExhausted) ? null : step(tx, batch),
      ).catch((error: unknown): Findings | null => {
        if (!hasCode(error, "transaction_too_large", "key_too_long", "bad_key")) throw error;
        const failed = [this.#repair.layout.failure(batch[0]!.name, error)];
        return batch.length > 1 ? null : { ...noFindings(), failed };
      });
      if (found === null) {
        const halves = [batch.splice(0, Math.ceil(batch.length / 2)), batch];
        batches.unshift(...halves.filter((half) => half.length > 0));
        continue;
      }
      this.#hasProgress = true;
      findings.failed.push(...found.failed);
      findings.outdated.push(...found.outdated);
      findings.orphans.push(...found.orphans);
    }
    return batches[0]?.[0]!.name;
  }
}
