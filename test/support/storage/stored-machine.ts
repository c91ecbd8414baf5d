import type { Command } from "../../../src/kv/command.ts";
import { dedupWindowSize } from "../../../src/kv/dedup/dedup-window.ts";
import type { CommandResult } from "../../../src/kv/result.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { asIndex, asTerm, type Entry } from "../../../src/raft/types.ts";
import { Applier } from "../../../src/replica/applier.ts";
import type { StateLimits } from "../../../src/replica/storage/state.ts";
import { DurableStorage } from "../../../src/replica/storage/storage.ts";
import { nothing } from "../raft/persist.ts";
import { MemoryDatabase } from "./sqlite.ts";

/** A state machine on the deployed storage code. It logs and applies each entry as a replica does. */
export class StoredMachine {
  readonly sql: MemoryDatabase;
  readonly storage: DurableStorage;
  readonly applier: Applier;

  /** @param sql a new database, or one whose last user has called `settle`. */
  constructor(sql = new MemoryDatabase(), stateLimits?: Partial<StateLimits>) {
    this.sql = sql;
    this.storage = new DurableStorage({ sql, sync: () => Promise.resolve() }, stateLimits);
    const limits = { dedupWindow: dedupWindowSize, entriesPerConsistencyCheck: 1000 };
    this.applier = new Applier(this.storage, limits, () => {});
  }

  /** Applies one entry, and returns the results of its client commands. */
  apply(commands: readonly Command[]): readonly CommandResult[] {
    const index = asIndex(this.applier.machine.state.appliedIndex + 1);
    const entry: Entry = { index, term: asTerm(1), type: "command", data: toBytes(commands) };
    this.storage.persist({ ...nothing, entries: [entry] });
    return this.applier.apply([entry]).results.get(index)!;
  }

  /** Stores the state, and drops the log. */
  settle(): void {
    const index = asIndex(this.applier.machine.state.appliedIndex);
    this.applier.saveAppliedIndex(index);
    this.storage.state.settle();
    if (index > this.storage.log.base.index)
      this.storage.persist({ ...nothing, compactTo: { index, term: asTerm(1) } });
  }
}
