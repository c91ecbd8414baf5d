/**
 * One run of the function of a transaction. It collects the writes, and makes each read a condition of the commit.
 *
 * Invariant: the function sees one revision. Each read is itself a transaction with the earlier reads as its conditions,
 * so it fails with a conflict instead of showing a newer state. A function that only reads therefore needs no commit.
 */
import {
  type Condition,
  type Entry,
  hasCode,
  type IncrementOptions,
  type JsonData,
  type QuorumKV,
  QuorumKVError,
  type Transaction,
  type TransactionPutOptions,
} from "../client/index.ts";
import { ignore } from "../client/time.ts";
import { badParameter, type Limits } from "./options.ts";
import { parseJson } from "./schema.ts";

/** Collects writes. They take effect together, and only if no key that was read has changed. */
export interface Tx {
  /** Shows the writes of this transaction too. */
  get(key: string): Promise<string | null>;
  get<Value = unknown>(key: string, type: "json"): Promise<Value | null>;
  put(key: string, value: string | JsonData, options?: TransactionPutOptions): void;
  /** Needs no read, and so causes no conflict. */
  increment(key: string, by?: number, options?: IncrementOptions): void;
  delete(key: string): void;
}

/** A value as a transaction sees it. */
export interface Seen {
  readonly value: string;
  readonly metadata: unknown;
  /** The options of a put that keeps the expiry. */
  readonly expiry: TransactionPutOptions;
}

/** The store's limit for the conditions of a transaction, and for its operations. */
const maxSteps = 128;
const maxBytes = 1024 * 1024;

const tooLarge = (what: string, cause?: unknown): QuorumKVError =>
  new QuorumKVError(
    `a transaction can have at most ${what}, including index entries and jobs: split it`,
    { code: "transaction_too_large" },
    {},
    { cause },
  );

export class Attempt implements Tx {
  readonly kv: QuorumKV;
  readonly limits: Limits;
  /** True once a read has found that an earlier one is outdated. The function may have caught that error. */
  hasConflict = false;
  /** True if the function has read a value that expires at a time. */
  hasReadExpiring = false;
  readonly #conditions: Condition[] = [];
  readonly #read = new Map<string, Seen | null>();
  /** The keys for the next request, which concurrent reads share. */
  readonly #wanted = new Set<string>();
  /** Undefined for a value that only the store can compute. */
  readonly #written = new Map<string, Seen | null | undefined>();
  readonly #operations: ((txn: Transaction) => void)[] = [];
  #characters = 0;
  /** The last read. If it fails, all later reads and the commit fail too. */
  #reading: Promise<unknown> = Promise.resolve();
  #turn: Promise<unknown> = Promise.resolve();
  #unfinishedTurns = 0;
  #isOver = false;

  constructor(kv: QuorumKV, limits: Limits) {
    this.kv = kv;
    this.limits = limits;
  }

  get(key: string): Promise<string | null>;
  get<Value = unknown>(key: string, type: "json"): Promise<Value | null>;
  async get(key: string, type?: "json"): Promise<unknown> {
    if (type !== undefined && type !== "json") throw badParameter('the type must be "json"');
    const [seen] = await this.read([key]);
    if (!seen || !type) return seen?.value ?? null;
    const json = parseJson(seen.value);
    if (json !== undefined) return json;
    throw new QuorumKVError(`the value of "${key}" is not JSON`, { code: "bad_value" });
  }

  async read(keys: readonly string[]): Promise<(Seen | null)[]> {
    this.#checkOpen();
    const missing = keys.filter((key) => !this.#read.has(key) && !this.#written.has(key));
    for (const key of missing) this.#wanted.add(key);
    if (missing.length > 0) await this.#afterReads(() => this.#wanted.size > 0 && this.#fetch());
    return keys.map((key) => {
      const seen = (this.#written.has(key) ? this.#written : this.#read).get(key);
      if (seen !== undefined) return seen;
      throw badParameter(`a transaction cannot read "${key}" after its own increment of it`);
    });
  }

  /** Checks that the reads so far still hold, after a request outside the transaction. */
  confirm(): Promise<unknown> {
    return this.#afterReads(() => this.#fetch());
  }

  /** Adds a condition without a read. */
  require(condition: Condition): void {
    this.#conditions.push(condition);
  }

  #afterReads(step: () => unknown): Promise<unknown> {
    this.#reading = this.#reading.then(step);
    return this.#reading;
  }

  async #fetch(): Promise<void> {
    const keys = [...this.#wanted].filter((key) => !this.#read.has(key));
    const isConfirmation = this.#wanted.size === 0;
    this.#wanted.clear();
    if (keys.length === 0 && !isConfirmation) return;
    if (this.#conditions.length + keys.length > maxSteps) throw tooLarge(`${maxSteps} reads`);
    const txn = this.#begin();
    for (const key of keys) txn.get(key, "text");
    const { succeeded, results } = await txn.commit().catch((error: unknown) => {
      // The client treats each transaction as a write.
      throw error instanceof QuorumKVError
        ? Object.assign(error, { outcome: "not_applied" })
        : error;
    });
    if (!succeeded) throw this.#conflict();
    for (const [i, key] of keys.entries()) {
      const { entry } = results[i] as { readonly entry: Entry<string | null> | null };
      this.#conditions.push({ key, revision: entry?.revision ?? 0 });
      this.hasReadExpiring ||= typeof entry?.expires === "number";
      this.#read.set(key, entry && (await this.#toSeen(key, entry)));
    }
  }

  async #toSeen(key: string, listed: Entry<string | null>): Promise<Seen> {
    // A response leaves out the values beyond its first megabyte.
    const entry =
      listed.value === null
        ? await this.kv.entry(key, { consistency: "linearizable", ...this.limits() })
        : listed;
    if (entry?.revision !== listed.revision) throw this.#conflict();
    const { value, metadata, expires, lease } = entry;
    return { value: value!, metadata, expiry: lease === null ? { expires } : { lease } };
  }

  #conflict(): QuorumKVError {
    this.hasConflict = true;
    const message = "a key has changed since the transaction read it";
    return new QuorumKVError(message, { code: "precondition_failed", retryable: true });
  }

  put(key: string, data: string | JsonData, options: TransactionPutOptions = {}): void {
    // The client's builder refuses invalid data now. The copies keep later changes by the caller out of the commit.
    this.kv.txn().put(key, data, options);
    if (ArrayBuffer.isView(data) || data instanceof ArrayBuffer)
      throw new QuorumKVError("transact stores only text and JSON", { code: "bad_value" });
    const isText = typeof data === "string";
    const value = isText ? data : JSON.stringify(data);
    const { metadata = null, metadataJson, contentType, ...expiry } = options;
    const copied = JSON.parse(JSON.stringify(metadata)) as unknown;
    const attributes = {
      ...expiry,
      ...(metadataJson ? { metadataJson } : { metadata: copied }),
      contentType: contentType === undefined && !isText ? "application/json" : contentType,
    };
    this.#characters += value.length;
    this.#write(key, { value, metadata: copied, expiry }, (txn) => txn.put(key, value, attributes));
  }

  increment(key: string, by?: number, options?: IncrementOptions): void {
    const copied = { ...options };
    this.#write(key, undefined, (txn) => txn.increment(key, by, copied));
  }

  delete(key: string): void {
    this.#write(key, null, (txn) => txn.delete(key));
  }

  #write(key: string, seen: Seen | null | undefined, operation: (txn: Transaction) => void): void {
    this.#checkOpen();
    this.#written.set(key, seen);
    this.#operations.push(operation);
  }

  #checkOpen(): void {
    if (this.#isOver) throw badParameter("the transaction is over: an await is missing");
  }

  /** Runs steps one after the other, so that two puts in a `Promise.all` cannot both find a unique value free. */
  inTurn<Result>(step: () => Promise<Result>): Promise<Result> {
    this.#unfinishedTurns++;
    const result = this.#turn.then(step).finally(() => this.#unfinishedTurns--);
    this.#turn = result.catch(ignore);
    return result;
  }

  /** Ends the attempt without a commit. */
  discard(): void {
    this.#isOver = true;
  }

  /** Returns false after a conflict. */
  async commit(): Promise<boolean> {
    this.#isOver = true;
    if (this.#unfinishedTurns > 0)
      throw badParameter("the transaction has ended before one of its writes: an await is missing");
    await this.#reading;
    if (this.#operations.length === 0) return true;
    if (this.#operations.length > maxSteps) throw tooLarge(`${maxSteps} writes`);
    // The store closes the connection of a body that is much too large, which would look like an outage.
    if (this.#characters > maxBytes) throw tooLarge("1 MiB of JSON");
    const txn = this.#begin();
    for (const add of this.#operations) add(txn);
    try {
      return (await txn.commit()).succeeded;
    } catch (error) {
      throw hasCode(error, "body_too_large") ? tooLarge("1 MiB of JSON", error) : error;
    }
  }

  #begin(): Transaction {
    const txn: Transaction = this.kv.txn(this.limits());
    for (const condition of this.#conditions) txn.check(condition);
    return txn;
  }
}
