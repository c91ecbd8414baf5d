import { recordName } from "../../src/kv/dedup/idempotency.ts";
import type { RecordedResult } from "../../src/kv/dedup/recorded-result.ts";
import type { ExecutionResult } from "../../src/kv/result.ts";
import type { MachineState } from "../../src/kv/state-machine.ts";
import type { RequestRecord } from "../../src/kv/dedup/dedup-window.ts";
import type { StateStorage } from "../../src/replica/ports.ts";
import { check } from "../invariants/check.ts";
import type { Corruptions } from "./corruptions.ts";
import type { ModelCounters, ModelHistory } from "./model-history.ts";
import type { Model } from "./model.ts";
import { isSame } from "./equality.ts";

type Stored = Pick<StateStorage, "table" | "leases">;

const invariant = "state machine safety";

/** Checks the stored data of replicas against the model. */
export class StorageChecker {
  readonly #model: Model;
  readonly #history: ModelHistory;
  readonly #corruptions: Corruptions;
  /** The hash that replicas have after an entry, by log index. */
  readonly #hashes = new Map<number, string>();

  constructor(model: Model, history: ModelHistory, corruptions: Corruptions) {
    this.#model = model;
    this.#history = history;
    this.#corruptions = corruptions;
  }

  /** All replicas that have applied an entry must have the same counters and the same hash. */
  checkCounters(id: string, { appliedIndex, hash, ...state }: MachineState): void {
    const { revision, sequence, nowMs, deletedAt = null } = state;
    const { forgotten: _, ...model } = this.#history.at(appliedIndex);
    const isTampered = this.#corruptions.has(id);
    // A corrupted row can change which commands take effect, and so revision and sequence.
    const counted = isTampered ? { ...model, nowMs } : { revision, sequence, nowMs, deletedAt };
    check(isSame(counted, model), invariant, () => {
      return `${id} has counters ${JSON.stringify(counted)} at ${appliedIndex}, expected ${JSON.stringify(model)}`;
    });
    if (isTampered) return;
    const known = this.#hashes.get(appliedIndex);
    if (known === undefined) this.#hashes.set(appliedIndex, hash);
    check(known === undefined || known === hash, invariant, () => {
      return `${id} has hash ${hash} at ${appliedIndex}, another replica has ${known}`;
    });
  }

  /** Checks the keys and leases that entries have changed. */
  checkChanges(id: string, after: number, upTo: number, storage: Stored): void {
    if (this.#corruptions.has(id)) return;
    const { keys, leases } = this.#history.changedIn(after, upTo);
    this.#hasRows(id, keys, upTo, storage);
    this.#hasLeases(id, leases, upTo, storage);
    if (keys.length > 0) this.#hasKeyCount(id, upTo, storage);
  }

  /**
   * Checks the complete data of a replica after an entry. (Dedup windows are larger than any run.)
   */
  checkAll(id: string, index: number, storage: StateStorage): void {
    this.#hasRows(id, this.#history.keysEver(), index, storage);
    this.#hasLeases(id, [...this.#history.leasesEver], index, storage);
    this.#hasKeyCount(id, index, storage);
    this.#hasOutcomes(id, index, storage);
    this.#hasRecords(id, [...storage.machine.requestRecords()], this.#history.at(index));
  }

  /** A count uses what earlier counts have left in memory. */
  #hasKeyCount(id: string, index: number, { table }: Stored): void {
    const { length: count } = this.#history.keys(index);
    const more = table.count({ from: "", to: null }, count + 1);
    check(more === count, invariant, () => `${id} has ${more} keys at ${index}, expected ${count}`);
  }

  #hasRows(id: string, keys: readonly string[], index: number, { table }: Stored): void {
    for (const key of keys) {
      const row = this.#history.row(key, index);
      check(isSame(table.get(key), row), invariant, () => {
        return `${id} has a wrong ${key} at ${index}, expected revision ${row?.modRevision}: ${JSON.stringify(table.get(key))}`;
      });
    }
  }

  #hasLeases(id: string, ids: readonly string[], index: number, { leases }: Stored): void {
    for (const lease of ids) {
      const terms = this.#history.lease(lease, index);
      check(isSame(leases.get(lease), terms), invariant, () => {
        return `${id} has lease ${lease} at ${index} as ${JSON.stringify(leases.get(lease))}, not ${JSON.stringify(terms)}`;
      });
    }
  }

  /** Checks the results of the idempotency keys that were in use by then. */
  #hasOutcomes(id: string, index: number, { idempotencyRecords }: StateStorage): void {
    const { sequence } = this.#history.at(index);
    for (const [name, newest] of this.#model.names) {
      let kept = newest;
      while (kept.sequence > sequence && kept.previous !== undefined) kept = kept.previous;
      const found = idempotencyRecords.find(recordName(name, kept.deletedAt ?? undefined));
      const isRight =
        kept.sequence > sequence
          ? found === null || found.fingerprint !== kept.fingerprint
          : found?.fingerprint === kept.fingerprint && isSame(found.result, kept.result);
      check(isRight, "deduplication", () => `${id} has a wrong outcome of idempotency key ${name}`);
    }
  }

  /** Records from before a deletion of the namespace may be deleted later. */
  #hasRecords(
    id: string,
    stored: readonly RequestRecord[],
    { sequence, forgotten }: ModelCounters,
  ): void {
    const records = stored.filter((record) => record.sequence > forgotten);
    const last = records.at(-1)?.sequence ?? forgotten;
    const isWhole = records.length === sequence - forgotten && last === sequence;
    check(isWhole, "deduplication", () => {
      return `${id} has ${records.length} request records from ${forgotten} on, expected ${sequence}`;
    });
    for (const { requestId, result } of records) {
      const kept = this.#model.resultOf(requestId);
      check(kept !== undefined && isSame(result, recorded(kept)), "deduplication", () => {
        return `${id} has a wrong outcome of ${requestId}: ${JSON.stringify(result)}`;
      });
    }
  }
}

/**
 * The record kept for repeated requests: of the values that a transaction read, it has only the
 * revisions.
 */
function recorded(result: ExecutionResult): RecordedResult {
  if (result.type !== "transaction") return result;
  const { succeeded, failed, revision, results } = result;
  const outcomes = results.map((each) => {
    switch (each.type) {
      case "get":
        return each.found?.modRevision ?? 0;
      case "put":
        return each.created;
      case "deleted":
        return each.deleted;
      case "incremented":
        return each.value;
      case "touched":
        return each.found;
      case "replaced":
        throw new Error("a first execution returns no replaced values");
    }
  });
  return { type: "transacted", succeeded, failed, revision, outcomes };
}
