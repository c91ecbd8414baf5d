/**
 * The belief of an isolate about whether a namespace has a group, and who leads it. Only this class changes it.
 *
 * calls/client-batch.ts and calls/status.ts show it every response, so whatever one request learns serves all others. The rules:
 *
 * - A replica that names another one as the leader counts only with a newer term than the known one. So outdated
 *   followers cannot bring back a leader that has failed.
 * - A replica that leads itself counts unless another leader of a newer term is known and not forgotten. So the terms
 *   may begin again, as they do after a loss of all storage.
 * - A replica is forgotten when a request has failed there.
 *
 * A wrong belief costs an attempt and does no harm, because replicas check every request themselves.
 */
import { type ClientBatchResult, isWithoutGroup, type ServedBy } from "../../protocol/client.ts";
import type { StatusResult } from "../../protocol/management.ts";

type Presence =
  | { readonly type: "unknown" }
  /** The group was just created. `replica` holds its requests until the first election. */
  | { readonly type: "new"; readonly replica: string }
  /** `leader` has led in `term`; null if a request has failed there since. */
  | { readonly type: "group"; readonly leader: string | null; readonly term: number };

export class KnownLeader {
  #presence: Presence = { type: "unknown" };
  #reader: string | null = null;
  #isDeleted = false;
  #deletedAt = 0;
  #recordVersion = 0;
  /** The newest term whose candidate has counted as the leader. */
  #candidateTerm = 0;

  get presence(): Presence["type"] {
    return this.#presence.type;
  }

  /** True if the group exists, but its namespace was deleted. */
  get isDeleted(): boolean {
    return this.#isDeleted;
  }

  /**
   * The revision of the last deletion that the isolate has heard of; 0 without one. An older state belongs to an earlier
   * owner of the name, so no read or watch may show it (docs/internals/architecture.md, "The next owner of a name").
   */
  get deletedAt(): number {
    return this.#deletedAt;
  }

  observeDeletion({ deletedAt = 0 }: Pick<ServedBy, "deletedAt">): void {
    this.#deletedAt = Math.max(this.#deletedAt, deletedAt);
  }

  /** Observes a deletion in the registry only once, so that an outdated record does not undo `forgetDeletion`. */
  observeRecordedDeletion(record: { readonly deletedAt: number; readonly version: number }): void {
    if (record.version !== this.#recordVersion) this.observeDeletion(record);
    this.#recordVersion = record.version;
  }

  /** To be called if the revisions have begun again, because the group has lost all its storage. */
  forgetDeletion(): void {
    this.#deletedAt = 0;
  }

  /** The leader of the group; null if none is known. */
  get id(): string | null {
    return this.#presence.type === "group" ? this.#presence.leader : null;
  }

  /** The term of the last known leader, which is lower than any real term if there was none. */
  get term(): number {
    return this.#presence.type === "group" ? this.#presence.term : 0;
  }

  /** The target of the next request: the leader, or the first member of a new group; null for a search. */
  get server(): string | null {
    return this.#presence.type === "new" ? this.#presence.replica : this.id;
  }

  /**
   * A follower that has served a linearizable read because its group is quiescent, so that the next reads can be
   * batched; null if a leader was found since.
   */
  get reader(): string | null {
    return this.#reader;
  }

  /** Returns the leader if it is another one than `replica`, in a newer term than `term`; otherwise null. */
  successorOf(replica: string, term: number): string | null {
    return this.id !== replica && this.term > term ? this.id : null;
  }

  observeStatus(status: StatusResult): void {
    // A replica whose state has diverged refuses all requests, even as the leader.
    if (status.type !== "status" || status.diverged) return;
    this.observeDeletion(status);
    if (status.role === "leader") this.#noteLeader(status.id, status.term);
    else this.observeHint(status.leader, status.term);
  }

  observeBatch({
    servedBy,
    results,
    leader,
  }: Pick<ClientBatchResult, "servedBy" | "results" | "leader">): void {
    const { replica, term, role, deletedAt } = servedBy;
    const [result] = results;
    // A follower that names no deletion may not have applied it yet.
    if (deletedAt !== undefined || role === "leader") this.#isDeleted = role === "none";
    if (result?.type === "notLeader") return this.observeHint(leader ?? result.leader, term);
    if (leader === replica) return this.#noteLeader(replica, term);
    if (leader !== undefined) this.observeHint(leader, term);
  }

  /** Records that a replica has joined a new group. It holds requests until its election ends, or names the leader. */
  observeBootstrap(replica: string): void {
    if (this.#presence.type !== "group") this.#presence = { type: "new", replica };
  }

  /**
   * Records the replica that has served a write or a linearizable read. A response alone does not show that, since
   * the edge may still have to confirm it (attempts/confirmed-read.ts).
   */
  observeServer(servedBy: ServedBy): void {
    const { replica, role, term } = servedBy;
    if (isWithoutGroup(servedBy)) return;
    if (role !== "follower") this.#noteLeader(replica, term);
    else if (replica !== this.id) this.#reader ??= replica;
  }

  /** Forgets a replica at which a request has failed. Another one, found meanwhile, stays. */
  forget(replica: string): void {
    if (this.#reader === replica) this.#reader = null;
    if (this.server !== replica) return;
    const before = this.#presence;
    this.#presence = before.type === "group" ? { ...before, leader: null } : { type: "unknown" };
  }

  #noteLeader(leader: string, term: number): void {
    if (this.id === null || this.id === leader || term >= this.term) this.#setLeader(leader, term);
  }

  /** Records the leader that another replica or an edge has named. */
  observeHint(leader: string | null, term: number): void {
    if (leader !== null && term > this.term) this.#setLeader(leader, term);
  }

  /**
   * Lets requests wait at a candidate, which holds them until its election ends. It may be cut off while the old leader works,
   * so it counts only once. It ranks between the two terms, so that any winner replaces it.
   */
  observeCandidate(candidate: string, term: number): void {
    if (term <= this.#candidateTerm) return;
    this.#candidateTerm = term;
    this.observeHint(candidate, term - 0.5);
  }

  #setLeader(leader: string, term: number): void {
    this.#presence = { type: "group", leader, term };
    this.#reader = null;
  }
}
