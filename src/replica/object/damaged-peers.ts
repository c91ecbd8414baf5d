/** Remembers the peers that have reported damage, because a replacement can take less than the time between two scrapes. */
import type { ReplicaDamage } from "../../protocol/metrics.ts";

const keptMs = 3_600_000;

export class DamagedPeers {
  #reports: readonly (ReplicaDamage & { readonly atMs: number })[] = [];

  set(id: string, cause: string): void {
    this.#expire();
    const others = this.#reports.filter((each) => each.id !== id);
    this.#reports = [...others, { id, cause, atMs: Date.now() }];
  }

  /** The reports of the last hour. */
  get recent(): readonly ReplicaDamage[] {
    this.#expire();
    return this.#reports.map(({ id, cause }) => ({ id, cause }));
  }

  #expire(): void {
    this.#reports = this.#reports.filter(({ atMs }) => Date.now() - atMs < keptMs);
  }
}
