import type { PieceProgress } from "../../kv/command.ts";
import { Hasher } from "../../kv/hash/hasher.ts";
import { maxValueBytes } from "../../protocol/limits.ts";
import type { FileLine } from "../../files/text/lines.ts";
import { omitUndefined } from "../../base/defined.ts";
import { Problem } from "../../base/problem.ts";
import { ValueUpload } from "../large-value.ts";
import { type ExportItem, type ExportLine, parseExportLine } from "./format.ts";
import { LongLineReader } from "./long-line.ts";
import { withPlace } from "./place.ts";
import type { ExportStructure } from "./structure.ts";
import type { Group } from "../../routing/group.ts";

/**
 * Reads the lines of an export, and uploads large values while they arrive. Holds a few MiB of the
 * file at a time, however long its lines are.
 */
export class ExportReader {
  /** Null for a dry run, which uploads no values. */
  readonly #group: Group | null;
  readonly #structure: ExportStructure;
  readonly #keepsLeases: boolean;
  /** Lines up to this one were staged by an earlier attempt: their values are not uploaded. */
  readonly #staged: PieceProgress;
  readonly #hasher = new Hasher();
  #lines = 0;
  /** Awaited before each value that may be large. */
  beforeUpload = (): Promise<void> | undefined => undefined;

  /**
   * @param staged the progress of the restore to which the keys belong, or the lines that an import skips, with an empty digest.
   * @param keepsLeases false for an import, which skips keys with leases: they would need the leases of
   * another state.
   */
  constructor(
    group: Group | null,
    structure: ExportStructure,
    staged: PieceProgress | null = null,
    keepsLeases: boolean = staged !== null,
  ) {
    this.#group = group;
    this.#structure = structure;
    this.#keepsLeases = keepsLeases;
    this.#staged = staged ?? { lines: 0, digest: "" };
  }

  /** The lines read so far, and a digest of their text. */
  get progress(): PieceProgress {
    return { lines: this.#lines, digest: this.#hasher.toString() };
  }

  /** The number of the current line. */
  get line(): number {
    return this.#lines;
  }

  /** True if the current line was staged by an earlier attempt. */
  get isStaged(): boolean {
    return this.#lines <= this.#staged.lines;
  }

  /**
   * Returns the keys of the export.
   *
   * @throws Problem with the place of the line if one is invalid.
   */
  async *read(lines: AsyncIterable<FileLine>): AsyncGenerator<ExportItem> {
    for await (const { text, place } of lines) {
      this.#lines++;
      let parsed: ExportLine;
      try {
        parsed = await this.#parse(text);
        this.#structure.add(parsed);
      } catch (error) {
        throw withPlace(error, place);
      }
      if (this.#lines === this.#staged.lines) this.#checkRepeated();
      if (parsed.type === "item") yield parsed;
    }
    if (this.#lines < this.#staged.lines) this.#checkRepeated();
  }

  /** Another attempt must send the same lines, since those of the first are staged. */
  #checkRepeated(): void {
    const { lines, digest } = this.progress;
    if (this.#staged.digest === "") return;
    if (lines === this.#staged.lines && digest === this.#staged.digest) return;
    const detail =
      "the piece differs from what an earlier attempt has sent; send the same piece, or begin a restore with another name";
    throw new Problem("bad_body", detail);
  }

  async #parse(line: FileLine["text"]): Promise<ExportLine> {
    if (typeof line === "string") {
      this.#hasher.updateText(line).updateText("\n");
      const parsed = this.#skipLease(parseExportLine(line, Date.now()));
      if (parsed.type !== "item" || this.isStaged || this.#group === null) return parsed;
      if (3 * line.length > maxValueBytes) await this.beforeUpload();
      return uploadIfLarge(parsed, this.#group);
    }
    await this.beforeUpload();
    const upload = this.isStaged || this.#group === null ? null : new ValueUpload(this.#group);
    const reader = new LongLineReader(async (bytes) => upload?.add(bytes));
    const text = await reader.read(this.#hashed(line));
    this.#hasher.updateText("\n");
    const { value = new Uint8Array(), large, fingerprint } = (await upload?.finish()) ?? {};
    const parsed = parseExportLine(text, Date.now(), { value, ...omitUndefined({ large }) });
    return this.#skipLease({ ...parsed, ...omitUndefined({ fingerprint }) });
  }

  #skipLease(line: ExportLine): ExportLine {
    const hasLease =
      line.type === "item" && typeof line.value === "object" && line.value.lease !== undefined;
    return hasLease && !this.#keepsLeases ? { ...line, value: "leased" } : line;
  }

  async *#hashed(pieces: AsyncIterable<string>): AsyncGenerator<string> {
    for await (const piece of pieces) {
      this.#hasher.updateText(piece);
      yield piece;
    }
  }
}

/**
 * Parses the keys of a file in another format than that of exports.
 *
 * @param graceMs see `parseExportLine`.
 */
export async function* parseItems(
  lines: AsyncIterable<FileLine>,
  graceMs = 0,
): AsyncGenerator<ExportItem> {
  for await (const { text, place } of lines) {
    try {
      yield parseExportLine(text as string, Date.now(), null, graceMs) as ExportItem;
    } catch (error) {
      throw withPlace(error, place);
    }
  }
}

/** Uploads a value that is too large for a row although its line is short. */
export async function uploadIfLarge(item: ExportItem, group: Group): Promise<ExportItem> {
  if (typeof item.value === "string" || item.value.value.byteLength <= maxValueBytes) return item;
  const upload = new ValueUpload(group);
  await upload.add(item.value.value);
  const { value, large, fingerprint } = await upload.finish();
  return { ...item, fingerprint, value: { ...item.value, value, ...omitUndefined({ large }) } };
}
