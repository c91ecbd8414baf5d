import type { ClientCommand, Command } from "../../../src/kv/command.ts";
import { IdempotencyRecords } from "../../../src/kv/dedup/idempotency.ts";
import { DedupWindow, dedupWindowSize } from "../../../src/kv/dedup/dedup-window.ts";
import type { CommandResult } from "../../../src/kv/result.ts";
import { type MachineState, StateMachine } from "../../../src/kv/state-machine.ts";
import type { Row } from "../../../src/kv/table.ts";
import { MemoryDisk, type MemoryStorage } from "../replica/memory-storage.ts";

/**
 * A state machine on its own disk, which gets entries as from the driver: the changes of one
 * `apply` are stored in one batch, and a batch without records is not stored at all.
 */
export class StateMachineHarness {
  readonly #disk = new MemoryDisk();
  readonly #entries: (readonly Command[])[] = [];
  #storage!: MemoryStorage;
  #window!: DedupWindow;
  #machine!: StateMachine;
  #freshIds = 0;

  constructor() {
    this.#open();
  }

  get machine(): StateMachine {
    return this.#machine;
  }

  get state(): MachineState {
    return this.#machine.state;
  }

  get storage(): MemoryStorage {
    return this.#storage;
  }

  row(key: string): Row | null {
    return this.#storage.state.table.get(key);
  }

  /** Changes a row without the state machine. */
  tamper(key: string, changes: Partial<Row>): void {
    this.#storage.state.table.put(key, { ...this.row(key)!, ...changes });
  }

  /** Applies entries in one batch. Returns the results of all their commands, in order. */
  applyEntries(entries: readonly (readonly Command[])[]): CommandResult[] {
    this.#entries.push(...entries);
    return this.#catchUp();
  }

  /** Applies one entry. */
  apply(...commands: Command[]): CommandResult[] {
    return this.applyEntries([commands]);
  }

  /** Applies one command written as text: see `command`. Returns its result as text. */
  run(text: string): string {
    return describeResult(this.apply(this.command(text))[0]!);
  }

  /** Applies this many effective commands with new ids, many per entry. */
  fill(count: number): void {
    for (let left = count; left > 0; left -= 1024) {
      const { sequence } = this.state;
      this.apply(
        ...Array.from({ length: Math.min(1024, left) }, (_, i): Command => ({
          type: "delete",
          requestId: `f${sequence + i}`,
          floor: sequence,
          key: "f",
        })),
      );
    }
  }

  /** Restarts from the disk. Log entries that were not stored are applied again. */
  restart(): void {
    this.#storage.endTransaction();
    this.#storage.flush();
    this.#open();
    this.#catchUp();
  }

  /**
   * Parses `put k v`, `put k v type/subtype` or `delete k`, each with an optional id `#id` and
   * floor `>n` at its end. The defaults are a new id and the newest sequence number.
   */
  command(text: string): ClientCommand {
    const words = text.split(" ");
    const take = (mark: string): string | undefined => {
      const at = words.findIndex((word) => word.startsWith(mark));
      return at === -1 ? undefined : words.splice(at, 1)[0]!.slice(1);
    };
    const requestId = take("#") ?? `fresh ${this.#freshIds++}`;
    const floor = Number(take(">") ?? this.state.sequence);
    const [type, key = "", value = "", contentType = null] = words;
    if (type === "delete") return { type, requestId, floor, key };
    return { type: "put", requestId, floor, key, value: utf8(value), contentType };
  }

  #open(): void {
    this.#storage = this.#disk.open();
    const { state } = this.#storage;
    const { table, leases, uploads, history, restores, machine } = state;
    this.#window = new DedupWindow((from) => machine.requestRecords(from), dedupWindowSize);
    const idempotency = new IdempotencyRecords(state.idempotencyRecords);
    this.#machine = new StateMachine(
      {
        table,
        leases,
        uploads,
        history,
        restores,
        idempotency,
        dedupWindow: this.#window,
        deleteState: () => state.deleteAll(),
      },
      machine.state,
    );
  }

  #catchUp(): CommandResult[] {
    const results: CommandResult[] = [];
    for (let at = this.state.appliedIndex; at < this.#entries.length; at++) {
      results.push(...this.#machine.apply(at + 1, this.#entries[at]!));
    }
    const records = this.#window.takeUnsaved();
    const changes = this.#machine.takeChanges();
    if (records.length > 0) this.#storage.state.machine.save(this.state, records, changes);
    return results;
  }
}

export function describeResult(result: CommandResult): string {
  switch (result.type) {
    case "put":
      return `${result.created ? "created" : "replaced"} r${result.revision}`;
    case "deleted":
      return `${result.deleted ? "deleted" : "nothing to delete"} r${result.revision}`;
    default:
      return result.type;
  }
}

/** A row's value and its revisions: created, modified, version. */
export function describeRow(row: Row | null): string {
  if (row === null) return "absent";
  const { value, createRevision, modRevision, version } = row;
  return `${new TextDecoder().decode(value)} c${createRevision} m${modRevision} v${version}`;
}

export const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text);
