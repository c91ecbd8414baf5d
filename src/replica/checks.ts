/**
 * The replica's part in an operator's check. Each call scans a bounded part of the storage, so a check needs no
 * alarm, and ends when its caller does. Scans exist only in memory: after a restart, a scan begins again.
 */
import type { CheckProgress, CheckRequest, ScanProgress } from "../protocol/check.ts";
import { viewIdleTimeoutMs } from "../protocol/limits.ts";
import type { Instance } from "./instance.ts";
import type { Clock } from "./ports.ts";
import type { ReplicaRuntime } from "./runtime.ts";
import type { DurableStorage } from "./storage/storage.ts";
import type { StorageScan } from "./storage/verification.ts";

/** Each scan keeps the rows that are replaced while it is open. */
const maxScans = 4;

interface OpenScan {
  readonly scan: StorageScan;
  readonly lastUsedMs: number;
}

export class Checks {
  readonly #instance: Instance;
  readonly #clock: Clock;
  readonly #runtime: () => ReplicaRuntime | null;
  readonly #scans = new Map<string, OpenScan>();

  /** @param runtime returns null unless the replica is a member. */
  constructor(instance: Instance, clock: Clock, runtime: () => ReplicaRuntime | null) {
    this.#instance = instance;
    this.#clock = clock;
    this.#runtime = runtime;
  }

  /** @throws DamagedStorage, which takes the replica out of service. */
  async continue({ scan: id, index }: CheckRequest): Promise<CheckProgress> {
    const runtime = await this.#instance.catchUp(index);
    if (runtime === null) return { hashes: [] };
    const { raft } = runtime.driver;
    // A new member would pass with its empty storage.
    const mayScan = id !== undefined && (this.#scans.has(id) || raft.appliedIndex >= index);
    const scan = mayScan ? this.#scan(id, runtime.storage) : null;
    this.#instance.scheduleAlarm();
    return { ...(scan && { scan }), hashes: runtime.driver.hashes };
  }

  /** Closes abandoned scans. To be called for each request: an object without requests is evicted anyway. */
  closeIdle(): void {
    for (const [id, { lastUsedMs }] of this.#scans)
      if (this.#clock.nowMs() - lastUsedMs > viewIdleTimeoutMs) this.#close(id);
  }

  #scan(id: string, storage: DurableStorage): ScanProgress | null {
    if (!this.#scans.has(id) && this.#scans.size >= maxScans) return null;
    const scan = this.#scans.get(id)?.scan ?? storage.openScan();
    this.#scans.set(id, { scan, lastUsedMs: this.#clock.nowMs() });
    try {
      const isComplete = scan.runForCall();
      if (isComplete) this.#close(id);
      return { bytes: scan.bytes, isComplete };
    } catch (error) {
      // A scan that has failed may have skipped rows.
      this.#close(id);
      throw error;
    }
  }

  #close(id: string): void {
    if (this.#runtime() !== null) this.#scans.get(id)?.scan.close();
    this.#scans.delete(id);
  }
}
