/** Remembers the peers that have reported damage, because a replacement can take less than the time between two scrapes. */
import type { ReplicaDamage } from "../../protocol/metrics.ts";

const keptMs = 3_600_000;

export class DamagedPeers {
  #findings: readonly (ReplicaDamage & { readonly atMs: number })[] = [];

  set(id: string, cause: string): void {
    this.#expire();
    const others = this.#findings.filter((each) => each.id !== id);
    this.#findings = [...others, { id, cause, atMs: Date.now() }];
  }

  /** The findings of the last hour. */
  get recent(): readonly ReplicaDamage[] {
    this.#expire();
    return this.#findings.map(({ id, cause }) => ({ id, cause }));
  }

  #expire(): void {
    this.#findings = this.#findings.filter(({ atMs }) => Date.now() - atMs < keptMs);
  }
}
