import { expect } from "vitest";
import type { Command } from "../../src/kv/command.ts";
import { IdempotencyRecords } from "../../src/kv/dedup/idempotency.ts";
import { DedupWindow } from "../../src/kv/dedup/dedup-window.ts";
import type { CommandResult } from "../../src/kv/result.ts";
import { StateMachine } from "../../src/kv/state-machine.ts";
import { MemoryDisk, type MemoryStorage } from "../support/replica/memory-storage.ts";
import { Corruptions } from "./corruptions.ts";
import { ModelHistory } from "./model-history.ts";
import { StorageChecker } from "./storage-checker.ts";
import { Model } from "./model.ts";
import { isSame } from "./equality.ts";
import { Coverage } from "./coverage.ts";

/** Applies the same commands to the model and to the state machine. */
export class ModelComparison {
  readonly model: Model;
  readonly coverage = new Coverage();
  readonly #history = new ModelHistory();
  readonly #inventory: StorageChecker;
  readonly #storage: MemoryStorage = new MemoryDisk().open();
  readonly #window: DedupWindow;
  readonly #machine: StateMachine;
  #index = 0;

  constructor(windowSize = 32_768) {
    this.model = new Model(this.coverage, windowSize);
    this.#inventory = new StorageChecker(this.model, this.#history, new Corruptions());
    const { state } = this.#storage;
    const { table, leases, uploads, history, restores, machine } = state;
    this.#window = new DedupWindow((from) => machine.requestRecords(from), windowSize);
    const idempotency = new IdempotencyRecords(state.idempotencyRecords);
    const dedupWindow = this.#window;
    const deleteState = (): void => state.deleteAll();
    const stores = { table, leases, uploads, history, restores, dedupWindow, idempotency };
    this.#machine = new StateMachine({ ...stores, deleteState }, machine.state);
  }

  get sequence(): number {
    return this.#machine.state.sequence;
  }

  /** Applies an entry to both, which must return the same results and hold the same state. */
  apply(commands: readonly Command[]): CommandResult[] {
    const results = this.#machine.apply(++this.#index, commands);
    this.#storage.state.machine.save(
      this.#machine.state,
      this.#window.takeUnsaved(),
      this.#machine.takeChanges(),
    );
    const expected = commands.flatMap((command) => this.model.take(command) ?? []);
    if (!isSame(results, expected)) expect(results, JSON.stringify(commands)).toEqual(expected);
    this.#history.add(this.model.counters, this.model.holdings);
    this.#inventory.checkCounters("the machine", this.#machine.state);
    this.#inventory.checkAll("the machine", this.#index, this.#storage.state);
    return results;
  }
}
