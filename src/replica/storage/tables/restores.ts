/**
 * Stores the last restore as a record. Its staged keys have a generation of their own, which reads
 * of the present keys do not see. `install` makes that generation the present one, so a restore
 * takes effect at once, whatever its size.
 */

import { allKeys } from "../../../kv/key-range.ts";
import type { Restore, RestoreTable } from "../../../kv/staging/restores.ts";
import type { Row } from "../../../kv/table.ts";
import type { KeyedRow } from "../../ports.ts";
import type { Generations } from "./generations.ts";

const restoreName = "restore";

/** The state machine's table for the last restore and its staged keys. */
export class StoredRestores implements RestoreTable {
  readonly #generations: Generations;

  constructor(generations: Generations) {
    this.#generations = generations;
  }

  get(): Restore | null {
    return this.#generations.records.get(restoreName);
  }

  put(restore: Restore): void {
    this.#generations.records.put(restoreName, restore);
  }

  begin(restore: Restore): void {
    this.#generations.beginStaging();
    this.put(restore);
  }

  stageKeys(rows: readonly KeyedRow[]): void {
    for (const [key, row] of rows) this.#generations.staged!.put(key, row);
  }

  getStaged(key: string): Row | null {
    return this.#generations.staged!.get(key);
  }

  listStaged(limit: number): string[] {
    return this.#generations.staged!.scan(allKeys, "ascending", limit).map(([key]) => key);
  }

  install(): void {
    this.#generations.installStaged();
    this.#generations.records.delete(restoreName);
  }

  delete(): void {
    this.#generations.discardStaged();
    this.#generations.records.delete(restoreName);
  }
}
