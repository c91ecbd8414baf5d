import { type FileFormat, partialExportRefused } from "../../files/formats.ts";
import type { KeyCounts } from "../../kv/command.ts";
import { Problem } from "../../base/problem.ts";
import type { ExportLine } from "./format.ts";

/** Checks the order of the lines of an export, and counts its keys. */
export class ExportStructure {
  readonly #mustBeginWithHeader: boolean;
  readonly #replaces: boolean;
  #hasBegun = false;
  #counts: KeyCounts = { imported: 0, leased: 0, expired: 0 };
  /** The number of keys in the last line; null before that. */
  total: number | null = null;

  /** @param mustBeginWithHeader since the keys replace others, and the file may not be an export. */
  constructor(mustBeginWithHeader: boolean, replaces = mustBeginWithHeader) {
    this.#replaces = replaces;
    this.#mustBeginWithHeader = mustBeginWithHeader;
  }

  /** Keys to import, and those that are skipped. */
  get counts(): KeyCounts {
    return this.#counts;
  }

  get skipped(): Omit<KeyCounts, "imported"> {
    const { leased, expired } = this.#counts;
    return { leased, expired };
  }

  add(line: ExportLine): void {
    if (this.total !== null) throw new Problem("bad_body", "follows the last line of the export");
    if (!this.#hasBegun && this.#mustBeginWithHeader && line.type !== "header") {
      throw new Problem("bad_body", "is not the first line of an export");
    }
    if (this.#hasBegun && line.type === "header") {
      throw new Problem("bad_body", "is the first line of another export");
    }
    const isPartial =
      line.type === "header" ? line.partial : line.type === "trailer" && line.isSalvage;
    if (this.#replaces && isPartial) throw new Problem("bad_body", partialExportRefused);
    this.#hasBegun = true;
    if (line.type === "trailer") this.total = line.count;
    if (line.type !== "item") return;
    const kind = typeof line.value === "string" ? line.value : "imported";
    this.#counts = { ...this.#counts, [kind]: this.#counts[kind] + 1 };
  }

  /** Checks a file of any format: JSON Lines can end with the last line of an export, but need not. */
  checkFile(format: FileFormat): void {
    if (format === "export" || this.total !== null) this.checkComplete();
  }

  /** Detects an incomplete export by the number of keys in its last line. */
  checkComplete(): void {
    const { imported, leased, expired } = this.#counts;
    const keys = imported + leased + expired;
    if (this.total === keys) return;
    const detail =
      this.total === null
        ? "the export is incomplete: its last line is missing"
        : `the export is incomplete: its last line counts ${this.total} keys, but it has ${keys}`;
    throw new Problem("bad_body", detail);
  }
}
