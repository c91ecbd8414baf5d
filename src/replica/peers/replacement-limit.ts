/**
 * Limits the successive replacements of damaged members (docs/internals/replica-rules.md, J5). A bug may damage each new member too,
 * and each replacement copies the whole state. Peer requests carry the count, because the leader may be replaced next.
 */
import type { DamageFinding, PeerRequest, Replacements } from "../../protocol/peer.ts";
import { readMeta, writeMeta } from "../object/meta.ts";
import type { SqlDatabase } from "../ports.ts";

export const maxReplacements = 3;

/** Damage that is found this long after the last replaced damage begins a new series, in ms. */
const seriesGapMs = 7 * 86_400_000;

export class ReplacementLimit {
  readonly #sql: SqlDatabase;
  /** The stored row; undefined until it is needed. */
  #stored: Replacements | null | undefined;

  constructor(sql: SqlDatabase) {
    this.#sql = sql;
  }

  /** The fields of a request to a peer. */
  get fields(): Pick<PeerRequest, "replacements"> {
    return this.#last === null ? {} : { replacements: this.#last };
  }

  /** Returns the series with a replacement that begins at `nextId`; null if that exceeds the limit. */
  extendedBy({ foundMs, deployment }: DamageFinding, nextId: number): Replacements | null {
    const last = this.#last;
    // The last attempt has added no member.
    if (last?.nextId === nextId) return last;
    const isSeries = last?.deployment === deployment && foundMs < last.foundMs + seriesGapMs;
    const count = isSeries ? last.count + 1 : 1;
    return count > maxReplacements ? null : { count, nextId, foundMs, deployment };
  }

  /** Stores a series unless a newer one is known. */
  learn(replacements: Replacements | undefined): void {
    if (replacements === undefined || replacements.nextId <= (this.#last?.nextId ?? 0)) return;
    writeMeta(this.#sql, "replacements", replacements);
    this.#stored = replacements;
  }

  get #last(): Replacements | null {
    if (this.#stored === undefined)
      this.#stored = readMeta<Replacements>(this.#sql, "replacements");
    return this.#stored;
  }
}
