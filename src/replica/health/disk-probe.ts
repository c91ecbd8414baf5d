/**
 * Times the flushes of probes. A write in a busy group waits for up to three flushes, so a disk can be too slow for clients
 * although a probe is on time.
 */
import { writeMeta } from "../object/meta.ts";
import type { Clock, SqlDatabase, Storage } from "../ports.ts";
import type { Driver } from "../driver.ts";

/** A flush is slow from this share of `contactTimeoutMs`: 200 ms by default. */
const slowShare = 0.4;

export interface DiskProbePorts {
  readonly sql: SqlDatabase;
  readonly storage: Pick<Storage, "durable">;
  readonly clock: Clock;
  readonly driver: Driver;
}

export class DiskProbe {
  readonly #ports: DiskProbePorts;
  #slowUntilMs = -Infinity;

  constructor(ports: DiskProbePorts) {
    this.#ports = ports;
  }

  /** True if the last flush of a probe was recent and slow. */
  get isSlow(): boolean {
    return this.#ports.clock.nowMs() < this.#slowUntilMs;
  }

  write(): void {
    const { sql, storage, clock, driver } = this.#ports;
    const { contactTimeoutMs, electionMaxMs } = driver.raft.config;
    const startMs = clock.nowMs();
    writeMeta(sql, "probed", startMs);
    storage.durable().then(() => {
      const isSlow = clock.nowMs() - startMs >= slowShare * contactTimeoutMs;
      // A leader probes a preferred follower once in `electionMaxMs`.
      this.#slowUntilMs = isSlow ? clock.nowMs() + 2 * electionMaxMs : -Infinity;
    }, driver.abort);
  }
}
