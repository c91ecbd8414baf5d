/**
 * Gives the table `parts` a rowid, which it lacks up to release 0.14. Without one, SQLite reads a whole part for each
 * comparison of a key, so the table gets slower as it fills. The statements are the same for both forms.
 *
 * The conversion copies the parts in slices to the table that receives snapshots, and then swaps the two. Until then `parts`
 * stays complete, and each change goes to both tables. The progress is only in memory: after a restart or a rollback, the
 * copy looks like an abandoned snapshot, and is deleted as one. So is the old table after the swap.
 */

import type { SqlDatabase } from "../../ports.ts";
import { incoming } from "./schema.ts";

/** The owner of the incoming tables: see ../snapshots/import.ts. */
interface Snapshots {
  readonly isReceiving: boolean;
  readonly hasFormer: boolean;
  areTablesLent: boolean;
  createTables(): void;
  deleteSome(): void;
}

/** A slice copies 2 MiB. */
const partsPerSlice = 4;

/** The shares of the storage limit below which a copy begins, and at which it is given up. It must never cause a refusal. */
const room = { toBegin: 0.4, toContinue: 0.85 } as const;

/** On the Free plan, an object may hold only 1 GB, whatever `maxBytes` says. A larger one is on another plan. */
export const shareOfRoom = (usedBytes: number, maxBytes: number): number =>
  usedBytes / (usedBytes > 2 ** 30 ? maxBytes : Math.min(maxBytes, 1e9));

const copy = incoming("parts");
const beforeAll = { upload: "", part: -1 };

export class PartsConversion {
  readonly #sql: SqlDatabase;
  readonly #snapshots: Snapshots;
  readonly #usedShare: () => number;
  /** A namespace that uses no large values would gain nothing, so it stays "unused". */
  #stage: "unused" | "due" | "deleting" | "done";
  /** The copy has all parts up to this one. */
  #last = beforeAll;

  /** @param usedShare returns the size of the database as a share of its limit. */
  constructor(
    sql: SqlDatabase,
    tables: ReadonlySet<string>,
    snapshots: Snapshots,
    usedShare: () => number,
  ) {
    this.#sql = sql;
    this.#snapshots = snapshots;
    this.#usedShare = usedShare;
    this.#stage = tables.has("sqlite_autoindex_parts_1") ? "done" : "unused";
  }

  /** The tables to which a change of parts must go, with `parts` last. */
  get tables(): readonly string[] {
    return this.#snapshots.areTablesLent ? [copy, "parts"] : ["parts"];
  }

  /** To be called when a part is read or written. */
  onUsed(): void {
    if (this.#stage === "unused") this.#stage = "due";
  }

  /** A snapshot arrives in a table of the new form. */
  onSnapshotInstalled(): void {
    this.#stage = "done";
  }

  get hasWork(): boolean {
    const { areTablesLent, hasFormer, isReceiving } = this.#snapshots;
    if (this.#stage === "deleting") return hasFormer;
    if (this.#stage !== "due" || isReceiving) return false;
    return areTablesLent || hasFormer || this.#usedShare() < room.toBegin;
  }

  /** Must be called only if there is work. */
  runSlice(): void {
    const snapshots = this.#snapshots;
    if (snapshots.hasFormer) snapshots.deleteSome();
    else if (!snapshots.areTablesLent) this.#begin();
    else if (this.#usedShare() > room.toContinue) this.giveUp();
    else this.#copySome();
  }

  /** Leaves the copy, if there is one, to be deleted. The next instance can try again. */
  giveUp(): void {
    if (!this.#snapshots.areTablesLent) return;
    this.#snapshots.areTablesLent = false;
    this.#stage = "deleting";
  }

  #begin(): void {
    this.#snapshots.createTables();
    this.#snapshots.areTablesLent = true;
    this.#last = beforeAll;
  }

  #copySome(): void {
    const sql = this.#sql;
    const next = "FROM parts WHERE (upload, part) > (?, ?) ORDER BY upload, part LIMIT ?";
    const bindings = [this.#last.upload, this.#last.part, partsPerSlice];
    const ids = sql.exec<{ upload: string; part: number }>(
      `SELECT upload, part ${next}`,
      ...bindings,
    );
    const last = ids.toArray().at(-1);
    if (last !== undefined) {
      sql.exec(`INSERT OR IGNORE INTO ${copy} SELECT * ${next}`, ...bindings);
      this.#last = last;
      return;
    }
    sql.exec("ALTER TABLE parts RENAME TO parts_replaced");
    sql.exec(`ALTER TABLE ${copy} RENAME TO parts`);
    sql.exec(`ALTER TABLE parts_replaced RENAME TO ${copy}`);
    this.#snapshots.areTablesLent = false;
    this.#stage = "deleting";
  }
}
