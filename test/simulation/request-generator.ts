import type {
  Expiry,
  LimitedIncrement,
  NewValue,
  StagedKey,
  StagedLease,
  TransactionOperation,
} from "../../src/kv/command.ts";
import type { Condition, KeyCondition, RangeCondition } from "../../src/kv/condition.ts";
import type { KeyRange } from "../../src/kv/key-range.ts";
import { type RequestDraft, type WriteDraft, isWrite } from "../../src/base/draft.ts";
import type { ConsistencyLevel, ReadRequest } from "../../src/protocol/client.ts";
import type { Random } from "../../src/raft/random.ts";
import { logPrefixes } from "./append-checker.ts";
import type { ObservedState } from "./observed-state.ts";
import { counterKeys } from "./counter-checker.ts";
import type { Simulation } from "./simulation.ts";

/** Requests with one family of keys before a client moves to the next. */
const perKey = 100;

export interface RequestGeneratorOptions {
  /** The name of the client. */
  readonly name: string;
  readonly random: Random;
  /** Draws the conditions that compare numbers; null for none. */
  readonly ranges: Random | null;
  readonly hasAppends: boolean;
  readonly observed: ObservedState;
  /** The true time. */
  readonly nowMs: () => number;
  /** The time of the group's last tick. */
  readonly groupMs: () => number;
}

export function createRequestGenerator(
  simulation: Simulation,
  name: string,
  random: Random,
): RequestGenerator {
  const { observed, scheduler, resultChecker, hasAppends } = simulation;
  const [nowMs, groupMs] = [() => scheduler.nowMs, () => resultChecker.model.nowMs];
  const ranges = simulation.hasRangeConditions
    ? simulation.random(`range conditions of ${name}`)
    : null;
  return new RequestGenerator({ name, random, ranges, hasAppends, observed, nowMs, groupMs });
}

export const withConsistencyLevel = (
  read: ReadRequest,
  level: ConsistencyLevel | null,
): ReadRequest => (level === null ? read : ({ ...read, level } as ReadRequest));

/** Edges use a digest of the key. */
const lockNameOf = (key: string): string => key.replaceAll(".", "-");

/** Draws all kinds of client requests on a few shared keys. */
export class RequestGenerator {
  readonly #parts: RequestGeneratorOptions;
  readonly #random: Random;
  #values = 0;
  #names = 0;

  constructor(parts: RequestGeneratorOptions) {
    this.#parts = parts;
    this.#random = parts.random;
  }

  next(): RequestDraft {
    const draft = this.#parts.hasAppends && this.#oneIn(2) ? this.#useLog() : this.#draw();
    return isWrite(draft) ? this.#named(draft) : draft;
  }

  /** Mostly null. */
  namespaceCommand(): WriteDraft | null {
    if (!this.#oneIn(25)) return null;
    return { type: this.#among(["deleteNamespace", "deleteNamespace", "createNamespace"]) };
  }

  /** Mostly null, which is linearizable without saying so. */
  level(): ConsistencyLevel | null {
    if (!this.#oneIn(5)) return null;
    const { revision } = this.#parts.observed;
    const maxWaitMs = this.#among([0, 20, 200]);
    return this.#among<ConsistencyLevel>([
      { type: "linearizable" },
      { type: "linearizable" },
      { type: "session", epoch: 1, revision, maxWaitMs },
      { type: "bounded", maxStalenessMs: this.#random.between(1, 500) },
      { type: "any" },
    ]);
  }

  /** A unique value, sometimes long enough to fill a message. */
  value(): Uint8Array {
    const length = this.#oneIn(8) ? this.#random.between(1, 300) : 0;
    const text = `${this.#parts.name}/${++this.#values}${"+".repeat(length)}`;
    return new TextEncoder().encode(text);
  }

  put(key = this.#key()): WriteDraft & { readonly type: "put" } {
    return { type: "put", key, ...this.#newValue(), ...this.#maybeIf(key) };
  }

  /** Turns the history on for longer than a run, or off. */
  retention(): WriteDraft {
    return { type: "retain", keepMs: this.#oneIn(3) ? null : 86_400_000 };
  }

  /** A key for a restore. */
  stagedKey(): StagedKey {
    const expiresMs = Math.max(0, this.#parts.groupMs() + this.#random.between(-50, 1500));
    return {
      key: this.#parts.hasAppends && this.#oneIn(3) ? this.#foreignEntry() : this.#key(),
      value: this.value(),
      contentType: null,
      ...this.#among([{}, {}, { expiresMs }, { lease: this.#stagedLease() }]),
    };
  }

  /** One of a few, so that keys share leases, and some exist already. */
  #stagedLease(): StagedLease {
    return {
      id: this.#oneIn(2) ? this.#lease() : `r${this.#random.between(1, 3)}`,
      ttlMs: this.#ttlMs(),
    };
  }

  #draw(): RequestDraft {
    const key = this.#key();
    return this.#weighed<RequestDraft>([
      [16, () => ({ type: "get", key, metadataOnly: this.#oneIn(4) })],
      [4, () => this.#list()],
      [1, () => ({ type: "count", range: this.#range() })],
      [2, () => this.#query()],
      [1, () => ({ type: "lease", lease: this.#lease() })],
      [10, () => this.put(key)],
      [4, () => ({ type: "delete", key, ...this.#maybeIf(key) })],
      [1, () => ({ type: "deleteRange", range: this.#range(), limit: this.#among([1, 2, 100]) })],
      [4, () => this.#transaction()],
      [2, () => this.#count()],
      [1, () => ({ type: "grant", ttlMs: this.#ttlMs() })],
      [1, () => ({ type: "keepAlive", lease: this.#lease() })],
      [1, () => ({ type: "revoke", lease: this.#lease() })],
      [2, () => this.#lock(key)],
      [2, () => this.#heldLock(key)],
    ]);
  }

  /** Appends to a log, follows it, trims it, or puts an entry into it. */
  #useLog(): RequestDraft {
    const prefix = this.#among(logPrefixes);
    const position = this.#parts.observed.positions.get(prefix) ?? prefix;
    const end = `${prefix}:`;
    const unread = { from: `${position}\0`, to: end };
    const trimmed = { from: prefix, to: this.#oneIn(2) ? end : unread.from };
    const limit = this.#among([2, 100]);
    return this.#weighed<RequestDraft>([
      [12, () => this.#append()],
      [
        5,
        () => ({
          type: "list",
          range: unread,
          order: "ascending",
          fold: null,
          limit,
          values: true,
        }),
      ],
      [2, () => ({ type: "deleteRange", range: trimmed, limit: 100 })],
      [1, () => this.put(this.#foreignEntry())],
    ]);
  }

  #append(): RequestDraft {
    const append = (): TransactionOperation => ({
      type: "append",
      key: this.#among(logPrefixes),
      value: this.value(),
      contentType: null,
      ...(this.#oneIn(4) ? { expiry: { type: "ttl", ttlMs: this.#ttlMs() } } : {}),
    });
    const branch = (least: number): TransactionOperation[] =>
      this.#some(least, 3, () => (this.#oneIn(4) ? this.#operation(this.#key()) : append()));
    const conditions = this.#oneIn(3) ? this.#conditions() : [];
    return { type: "transaction", if: conditions, then: branch(1), else: branch(0) };
  }

  /** The key of an entry from a store whose clock is a little off. */
  #foreignEntry(): string {
    const atMs = Math.max(0, this.#parts.groupMs() + this.#random.between(-50, 300));
    return logPrefixes[1] + String(atMs * 1000).padStart(16, "0");
  }

  /**
   * Some writes have an idempotency key, and some of these reuse one, with the same request or with
   * another.
   */
  #named(draft: WriteDraft): WriteDraft {
    if (!this.#oneIn(5)) return draft;
    const { names } = this.#parts.observed;
    if (names.length > 0 && this.#oneIn(2)) {
      const { idempotency, draft: before } = this.#among(names);
      if (!this.#oneIn(4)) return before;
      return { ...draft, idempotency: { ...idempotency, fingerprint: this.#newName() } };
    }
    const name = this.#newName();
    return { ...draft, idempotency: { name, fingerprint: name } };
  }

  #newName(): string {
    return `${this.#parts.name}#${++this.#names}`;
  }

  /** A few shared keys, and others after some time. Some are not ASCII and contain a slash. */
  #key(): string {
    const last = this.#oneIn(8) ? this.#among(["2/é", "2/\uffee", "2/\u{1f600}"]) : undefined;
    return `${this.#family}.${last ?? this.#random.between(0, 2)}`;
  }

  get #family(): string {
    return `k${Math.trunc(this.#values / perKey)}`;
  }

  /** All keys of a family, or some of them. */
  #range(): KeyRange {
    const family = this.#family;
    const [from, to] = [this.#random.between(0, 2), this.#random.between(0, 3)];
    // A slash sorts after a dot.
    return {
      from: from === 0 ? `${family}.` : `${family}.${from}`,
      to: to <= from ? `${family}/` : `${family}.${to}`,
    };
  }

  #list(): RequestDraft {
    const { remainingLists } = this.#parts.observed;
    if (remainingLists.length > 0 && this.#oneIn(3)) return this.#among(remainingLists);
    return {
      type: "list",
      range: this.#oneIn(3) ? { from: "", to: null } : this.#range(),
      order: this.#among(["ascending", "descending"] as const),
      fold: this.#among([null, { length: 0, delimiter: "." }, { length: 3, delimiter: "/" }]),
      limit: this.#among([1, 2, 3, 100]),
      values: this.#oneIn(2),
    };
  }

  #query(): RequestDraft {
    const gets = (): TransactionOperation[] =>
      this.#some(0, 3, () => ({ type: "get", key: this.#key() }));
    return { type: "query", if: this.#conditions(), then: gets(), else: gets() };
  }

  /** Some transactions use one key several times. */
  #transaction(): RequestDraft {
    const one = this.#oneIn(3) ? this.#key() : null;
    const operations = (least: number): TransactionOperation[] =>
      this.#some(least, 4, () => this.#operation(one ?? this.#key()));
    return {
      type: "transaction",
      if: this.#conditions(),
      then: operations(1),
      else: operations(0),
    };
  }

  /** Increments a counter. A later operation may be refused, and with it the increment. */
  #count(): RequestDraft {
    const by = this.#random.between(1, 3);
    const count: TransactionOperation = { type: "increment", key: this.#among(counterKeys), by };
    const more = this.#oneIn(3) ? [this.#operation(this.#key())] : [];
    return { type: "transaction", if: [], then: [count, ...more], else: [] };
  }

  #operation(key: string): TransactionOperation {
    return this.#weighed<TransactionOperation>([
      [3, () => ({ type: "get", key })],
      [4, () => this.#putOrTouch(key)],
      [2, () => ({ type: "delete", key })],
      [1, () => ({ type: "deleteRange", range: this.#range() })],
      // Counters must not expire.
      [1, () => this.#increment(this.#among(counterKeys), { max: 20 })],
      // Most values are not numbers, so this is mostly refused.
      [1, () => this.#increment(key, { max: 2, ttlMs: 500 })],
    ]);
  }

  #putOrTouch(key: string): TransactionOperation {
    const { expiry, ...newValue } = this.#newValue();
    const expiring = expiry === undefined ? {} : { expiry };
    return this.#values % 4 === 0
      ? { type: "touch", key, ...expiring }
      : { type: "put", key, ...newValue, ...expiring };
  }

  #increment(key: string, limits: Partial<LimitedIncrement>): TransactionOperation {
    const increment = { type: "increment", key, by: 1 } as const;
    return this.#values % 2 === 0
      ? { ...increment, ...limits, type: "limitedIncrement" }
      : increment;
  }

  #conditions(): KeyCondition[] {
    return this.#some(0, 2, () => {
      const key = this.#key();
      const usual = { key, condition: this.#condition(key) };
      const { ranges } = this.#parts;
      return ranges?.between(0, 1) === 0 ? this.#comparison(key, ranges) : usual;
    });
  }

  /** The edge's condition for `version`, `lt` and `gt`, with bounds near the number that the key probably has. */
  #comparison(key: string, random: Random): KeyCondition {
    const { modRevision = 0, createRevision = 0 } = this.#parts.observed.get(key) ?? {};
    const counter = counterKeys[random.between(0, counterKeys.length - 1)]!;
    const choices: readonly [string, RangeCondition["of"], number][] = [
      [key, "version", random.between(0, 3)],
      [key, "revision", modRevision],
      [key, "created", createRevision],
      // Most values are not numbers.
      [key, "value", 0],
      [counter, "value", random.between(0, 10)],
    ];
    const [compared, of, number] = choices[random.between(0, choices.length - 1)]!;
    const [min, max] = [number + random.between(-1, 1), number + random.between(-1, 1)];
    const bounds = [{ min }, { max }, { min, max }, { min: number, max: number }];
    return { key: compared, condition: { type: "range", of, ...bounds[random.between(0, 3)] } };
  }

  #maybeIf(key: string): { condition?: Condition } {
    return this.#oneIn(4) ? { condition: this.#condition(key) } : {};
  }

  /** Often one that is met, by the observed state of the key. */
  #condition(key: string): Condition {
    const {
      modRevision: revision = 0,
      createRevision = 0,
      value,
    } = this.#parts.observed.get(key) ?? {};
    return this.#among<Condition>([
      { type: "revision", revision },
      { type: "revision", revision },
      { type: "created", revision: createRevision },
      { type: "exists" },
      { type: "absent" },
      { type: "value", value: value ?? new Uint8Array() },
    ]);
  }

  #newValue(): NewValue {
    return {
      value: this.value(),
      contentType: this.#among([null, "", "text/plain"]),
      ...(this.#oneIn(4) ? { metadata: `{"by":"${this.#parts.name}"}` } : {}),
      ...(this.#oneIn(3) ? { expiry: this.#expiry() } : {}),
    };
  }

  #expiry(): Expiry {
    const { nowMs, groupMs } = this.#parts;
    switch (this.#random.between(0, 3)) {
      case 0:
        return { type: "lease", lease: this.#lease() };
      case 1: {
        const aboutMs = this.#oneIn(2) ? nowMs() : groupMs();
        return { type: "at", expiresMs: Math.max(0, aboutMs + this.#random.between(-50, 1500)) };
      }
      default:
        return { type: "ttl", ttlMs: this.#ttlMs() };
    }
  }

  /** From a few round trips to about the length of a run. */
  #ttlMs(): number {
    return this.#random.between(10, this.#among([100, 1000, 3000]));
  }

  /** An existing lease, or an id that was never granted. */
  #lease(): string {
    const { leases } = this.#parts.observed;
    return leases.length === 0 || this.#oneIn(10) ? "0" : this.#among(leases);
  }

  #lock(key: string): RequestDraft {
    const { value, contentType } = this.#newValue();
    const attributes = { key, value, contentType, ttlMs: this.#ttlMs() };
    const holder = this.#among([null, this.#parts.name, this.#parts.name]);
    return { type: "acquireLock", ...attributes, lock: lockNameOf(key), holder };
  }

  /** Mostly for the newest lock. */
  #heldLock(other: string): RequestDraft {
    const { observed } = this.#parts;
    const { key, token } =
      observed.lock === null || this.#oneIn(3)
        ? { key: other, token: observed.get(other)?.createRevision ?? 0 }
        : observed.lock;
    const keepsOtherKeys = this.#oneIn(2);
    return this.#among<RequestDraft>([
      { type: "releaseLock", key, token, lock: lockNameOf(key), keepsOtherKeys },
      { type: "renewLock", key, token, keepsOtherKeys },
      { type: "renewLock", key, token, keepsOtherKeys },
      { type: "releaseLock", key, token, lock: lockNameOf(key), keepsOtherKeys },
    ]);
  }

  #some<T>(least: number, most: number, draw: () => T): T[] {
    return Array.from({ length: this.#random.between(least, most) }, draw);
  }

  /** Draws one choice with a probability proportional to its weight. */
  #weighed<T>(choices: readonly (readonly [number, () => T])[]): T {
    let left = this.#random.between(
      1,
      choices.reduce((sum, [weight]) => sum + weight, 0),
    );
    for (const [weight, draw] of choices) {
      left -= weight;
      if (left <= 0) return draw();
    }
    throw new Error("there is nothing to choose from");
  }

  #oneIn(count: number): boolean {
    return this.#random.between(1, count) === 1;
  }

  #among<T>(values: readonly T[]): T {
    return values[this.#random.between(0, values.length - 1)]!;
  }
}
