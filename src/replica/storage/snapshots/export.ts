/**
 * Divides a view of the whole state into the chunks of a snapshot. Each chunk has a page of one
 * kind of item: apply batches first, keys last. The first chunk also has the counters and the
 * uploads.
 *
 * Chunks are built one at a time and in order, so only one is in memory. The current chunk is kept
 * for retries, because building it again could give another one. The view keeps old versions from
 * compaction until the export is closed.
 */

import type { ReplacedRow, RevisionTime } from "../../../kv/history.ts";
import type { IdempotencyRecord } from "../../../kv/dedup/idempotency.ts";
import { type KeyRange, nextKey } from "../../../kv/key-range.ts";
import type { Restore } from "../../../kv/staging/restores.ts";
import type { MachineState } from "../../../kv/state-machine.ts";
import type { Lease } from "../../../kv/table.ts";
import type { Upload, UploadPart } from "../../../kv/staging/uploads.ts";
import type { SnapshotExport } from "../../../raft/io.ts";
import { asIndex, type LogIndex } from "../../../raft/types.ts";
import type { RowPage, RowsView } from "../../ports.ts";
import type { NamedUse } from "../tables/key-uses.ts";
import type { PartId } from "../tables/uploads.ts";
import { type ApplyBatch, emptyChunk, packChunk, type SnapshotChunk } from "./chunk.ts";

/**
 * The data of one chunk, unless a single row is larger. One call between replicas carries a chunk.
 */
export const snapshotChunkBytes = 1024 * 1024;

/**
 * The whole state at a revision, unaffected by later writes. Each method returns a page of what
 * follows the given position, in order: as much as fits, or a single larger item; empty only at the
 * end.
 */
export interface StateView extends RowsView {
  /** The apply batches of the dedup window. */
  applyBatches(appliedIndex: number, maxBytes: number): readonly ApplyBatch[];
  outcomes(ordinal: number, maxBytes: number): readonly IdempotencyRecord[];
  /** May have the uses of later entries too, which the receiver then adds once more. */
  keyUses(name: string, maxBytes: number): readonly NamedUse[];
  leases(id: string, maxBytes: number): readonly (readonly [id: string, lease: Lease])[];
  /** Returns all uploads at once, without their parts. */
  uploads(): readonly (readonly [id: string, upload: Upload])[];
  parts(after: PartId, maxBytes: number): readonly UploadPart[];
  /** The restore in progress. */
  readonly restore: Restore | null;
  /** Returns a page of the keys that the restore has staged. */
  stagedRows(range: KeyRange, maxBytes: number): RowPage;
  /** Replaced rows, by the revision that replaced them, and by key. */
  history(after: ReplacedPosition, maxBytes: number): readonly ReplacedRow[];
  /** The times of revisions, from the first one if `after` is null. */
  times(after: RevisionTime | null, maxBytes: number): readonly RevisionTime[];
}

export type ReplacedPosition = Pick<ReplacedRow, "untilRevision" | "key">;

/** The chunks of one snapshot, which the leader reads in order. */
export class ChunkedSnapshotExport implements SnapshotExport {
  readonly index: LogIndex;
  readonly #state: MachineState;
  readonly #view: StateView;
  /**
   * The contents of the chunks that are not built yet. The iterator's return value is the content
   * of the last chunk.
   */
  readonly #contents: Iterator<ChunkContent, ChunkContent>;
  /** The number of the chunk that was read last, or will be read first. */
  #chunkNumber = 0;
  /**
   * The chunk with the number `#chunkNumber`, once it was read. It must not be built again: later
   * writes may change where it ends, and the receiver may have stored the first version.
   */
  #chunk: ReturnType<SnapshotExport["read"]> | null = null;

  constructor(state: MachineState, view: StateView, maxBytes: number) {
    this.index = asIndex(state.appliedIndex);
    this.#state = state;
    this.#view = view;
    this.#contents = contentsOf(view, maxBytes);
  }

  read(place: number): ReturnType<SnapshotExport["read"]> {
    if (place !== this.#chunkNumber) {
      if (place !== this.#chunkNumber + 1) {
        throw new Error(`cannot read chunk ${place} after chunk ${this.#chunkNumber}`);
      }
      this.#chunkNumber = place;
      this.#chunk = null;
    }
    return (this.#chunk ??= this.#buildChunk(place));
  }

  close(): void {
    this.#view.close();
  }

  #buildChunk(place: number): ReturnType<SnapshotExport["read"]> {
    const { restore } = this.#view;
    const head = place === 0 ? { state: this.#state, uploads: this.#view.uploads() } : {};
    const { value: content, done } = this.#contents.next();
    return {
      data: packChunk({ ...emptyChunk, ...head, restore, ...content }),
      isLast: done === true,
    };
  }
}

type ChunkContent = Partial<Omit<SnapshotChunk, "state" | "uploads" | "restore">>;

/** Yields the contents of all chunks but the last one, and returns the content of the last. */
function* contentsOf(
  view: StateView,
  maxBytes: number,
): Generator<ChunkContent, ChunkContent, undefined> {
  const batches = pagesOf(
    (after) => view.applyBatches(after, maxBytes),
    0,
    ({ state }) => state.appliedIndex,
  );
  for (const turns of batches) yield { turns };
  const results = pagesOf(
    (after) => view.outcomes(after, maxBytes),
    0,
    ({ ordinal }) => ordinal,
  );
  for (const outcomes of results) yield { outcomes };
  for (const keyUses of pagesOf(
    (after) => view.keyUses(after, maxBytes),
    "",
    ([name]) => name,
  ))
    yield { keyUses };
  for (const leases of pagesOf(
    (after) => view.leases(after, maxBytes),
    "",
    ([id]) => id,
  ))
    yield { leases };
  const firstPart: PartId = { upload: "", part: -1 };
  for (const parts of pagesOf(
    (after) => view.parts(after, maxBytes),
    firstPart,
    (last) => last,
  ))
    yield { parts };
  const oldest: ReplacedPosition = { untilRevision: 0, key: "" };
  for (const history of pagesOf(
    (after) => view.history(after, maxBytes),
    oldest,
    (last) => last,
  ))
    yield { history };
  for (const times of pagesOf<RevisionTime, RevisionTime | null>(
    (after) => view.times(after, maxBytes),
    null,
    (last) => last,
  ))
    yield { times };
  for (let last: string | null = view.restore === null ? null : ""; last !== null;) {
    const { rows, end } = view.stagedRows({ from: nextKey(last), to: null }, maxBytes);
    yield { staged: rows };
    last = end;
  }
  for (let last = ""; ;) {
    const { rows, end } = view.rows({ from: nextKey(last), to: null }, maxBytes);
    if (end === null) return { rows };
    yield { rows };
    last = end;
  }
}

/** Yields pages until one is empty. Each begins after the position of the last item. */
function* pagesOf<Item, Position>(
  read: (after: Position) => readonly Item[],
  start: Position,
  positionOf: (item: Item) => Position,
): Generator<readonly Item[], void, undefined> {
  let page = read(start);
  while (page.length > 0) {
    yield page;
    page = read(positionOf(page.at(-1)!));
  }
}
