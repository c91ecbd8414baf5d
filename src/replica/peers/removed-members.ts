/**
 * Finds the members that were removed since this replica last led, or since the bootstrap, so that
 * `AbsentReplicas` can inform them (docs/internals/replica-rules.md, H3). A new leader cannot know which of them
 * an earlier leader has informed, so it informs them all once.
 *
 * The meta row "seen_members" has the members and the next id as of the last comparison. Ids are
 * assigned in order, so members that were both added and removed since then are found too.
 */

import {
  initialConfiguration,
  isRemoved,
  membersOf,
  rebuildIdIncrement,
} from "../../raft/membership.ts";
import type { Configuration, Member, NodeId } from "../../raft/types.ts";
import { deleteMeta, readMeta, writeMeta } from "../object/meta.ts";
import type { SqlDatabase } from "../ports.ts";

/** A removed replica that has not responded for this long counts as gone for good, in ms. */
export const maxRemovalMs = 90 * 86_400_000;

/** The part of a configuration from which later removals follow. */
interface SeenMembers {
  readonly ids: readonly NodeId[];
  readonly nextId: number;
  readonly epoch: number;
}

/** Compares the committed configuration with the one that this replica last saw as the leader. */
export class RemovedMembers {
  readonly #sql: SqlDatabase;
  readonly #first: SeenMembers;
  readonly #isSkipped: (id: number) => boolean;
  /** The configuration of the last call, which spares the comparison after almost every event. */
  #lastChecked: Configuration | null = null;

  /** @param isSkipped true for an id that no added member gets (B7). A call would create its object. */
  constructor(
    sql: SqlDatabase,
    firstMembers: readonly Member[],
    isSkipped: (id: number) => boolean,
  ) {
    this.#isSkipped = isSkipped;
    this.#sql = sql;
    this.#first = toSeen(initialConfiguration(firstMembers));
  }

  /** Returns each removed member once. The caller must store them in the same transaction. */
  takeNew(committed: Configuration): readonly NodeId[] {
    if (committed === this.#lastChecked) return [];
    this.#lastChecked = committed;
    const present = toSeen(committed);
    if (isSame(present, this.#first)) return [];
    const seen = readMeta<SeenMembers>(this.#sql, "seen_members") ?? this.#first;
    // After a restart, the stored commit index can be that of an older configuration.
    const isOlder = present.nextId < seen.nextId || hasReturned(present, seen);
    if (isOlder || isSame(present, seen)) return [];
    writeMeta(this.#sql, "seen_members", present);
    // A rebuild skips ids that were never assigned.
    const firstId = seen.nextId + rebuildIdIncrement * (present.epoch - seen.epoch);
    const length = Math.max(present.nextId - firstId, 0);
    const added = Array.from({ length }, (_, i) => firstId + i)
      .filter((id) => !this.#isSkipped(id))
      .map(String);
    return [...seen.ids, ...added].filter((id) => isRemoved(committed, id));
  }

  /** Lets `takeNew` return all removed members again. */
  forget(): void {
    deleteMeta(this.#sql, "seen_members");
    this.#lastChecked = null;
  }
}

const toSeen = (configuration: Configuration): SeenMembers => ({
  ids: membersOf(configuration).map(({ id }) => id),
  nextId: configuration.nextId,
  epoch: configuration.epoch,
});

const isSame = (a: SeenMembers, b: SeenMembers): boolean =>
  a.nextId === b.nextId && a.ids.join() === b.ids.join();

/** True if `present` has a member that was removed before `seen`. */
const hasReturned = (present: SeenMembers, seen: SeenMembers): boolean =>
  present.ids.some((id) => Number(id) < seen.nextId && !seen.ids.includes(id));
