/**
 * The sending side of snapshots, for followers that need compacted entries and for repairs
 * (docs/internals/raft-rules.md, S2, S3, S9 and S10). A transfer holds an export of the state at one index,
 * and has one chunk in flight: the next chunk follows the response.
 *
 * Transfer numbers are unique within a term, also across instances, so that a delayed chunk or
 * response cannot count for another transfer. Each transfer must be closed, because the host keeps
 * the exported state until then.
 */

import type { Context } from "../context.ts";
import type { SnapshotExport, SnapshotMetadata } from "../io.ts";
import type { NodeId } from "../types.ts";
import type { SendBarrier } from "./send-barrier.ts";

/** Sends one snapshot to one follower, one chunk at a time. */
export class SnapshotTransfer {
  readonly number: number;
  /** The last entry that the snapshot includes. */
  readonly snapshot: SnapshotMetadata;
  readonly #export: SnapshotExport;
  #chunk = 0;
  /** The time at which the current chunk was sent; null if it is known to be lost. */
  #sentMs: number | null = null;
  /** The time at which the current chunk was first due. */
  #chunkStartedMs: number;

  /** @param snapshot identifies the last entry of the export. */
  constructor(
    number: number,
    snapshot: SnapshotMetadata,
    snapshotExport: SnapshotExport,
    nowMs: number,
  ) {
    this.number = number;
    this.snapshot = snapshot;
    this.#export = snapshotExport;
    this.#chunkStartedMs = nowMs;
  }

  /** Reads the current chunk, to send it. */
  readChunk(nowMs: number): { chunk: number; data: Uint8Array; isLast: boolean } {
    this.#sentMs = nowMs;
    return { chunk: this.#chunk, ...this.#export.read(this.#chunk) };
  }

  /** True if a response belongs to the current chunk. Responses may be delayed or duplicated. */
  isAwaiting({ shipment, chunk }: { readonly shipment: number; readonly chunk: number }): boolean {
    return shipment === this.number && chunk === this.#chunk;
  }

  /** The current chunk was received. */
  advance(nowMs: number): void {
    this.#chunk++;
    this.#chunkStartedMs = nowMs;
  }

  /** The current chunk, or its response, was lost. */
  markLost(): void {
    this.#sentMs = null;
  }

  /**
   * True if the current chunk must be sent again, because it was lost or has had no response for
   * `afterMs`.
   */
  isRetryDue(nowMs: number, afterMs: number): boolean {
    return this.#sentMs === null || nowMs - this.#sentMs >= afterMs;
  }

  /** The time in ms since the last progress. */
  stalledMs(nowMs: number): number {
    return nowMs - this.#chunkStartedMs;
  }

  close(): void {
    this.#export.close();
  }
}

/** Creates the snapshot transfers of a leader, with unique numbers. */
export class SnapshotSender {
  readonly #context: Context;
  readonly #barrier: SendBarrier;
  #count: number;

  /** @param count the number of transfers of earlier instances in the same term. */
  constructor(context: Context, barrier: SendBarrier, count: number) {
    this.#context = context;
    this.#barrier = barrier;
    this.#count = count;
  }

  get count(): number {
    return this.#count;
  }

  /** Begins a transfer of the current state. */
  start(): SnapshotTransfer {
    const { log, snapshots, nowMs } = this.#context;
    const snapshotExport = snapshots.open();
    const configuration = log.configurationAt(snapshotExport.index);
    const snapshot = { ...log.entryIdAt(snapshotExport.index), configuration };
    return new SnapshotTransfer(++this.#count, snapshot, snapshotExport, nowMs);
  }

  /** Sends the current chunk. */
  sendChunk(to: NodeId, transfer: SnapshotTransfer): void {
    const { config, term, nowMs } = this.#context;
    const { configuration, ...snapshot } = transfer.snapshot;
    this.#barrier.send({
      type: "installSnapshotRequest",
      from: config.id,
      to,
      term,
      snapshot,
      configuration,
      shipment: transfer.number,
      ...transfer.readChunk(nowMs),
      ...this.#context.audit.provenance,
    });
  }
}
