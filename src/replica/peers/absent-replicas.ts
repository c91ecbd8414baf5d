/**
 * Finishes what an outage leaves undone in a quiescent group (docs/internals/replica-rules.md, H1 to H4). Such a
 * group has no timers, so a replica that returns would otherwise stay behind until the next
 * request.
 *
 * A replica is _absent_ if the group has become quiescent without it, or if it was removed and has
 * not confirmed that. The leader stores these replicas, and gives the list to one follower, its
 * _deputy_, in case its own region fails next. Both call the absent replicas from the slow alarm,
 * without waking the group:
 * - A member gets a leader check. Once it responds, the caller wakes the group, and the leader
 *   brings it up to date. The member leaves the list when the group becomes quiescent with it.
 * - A removed replica gets the notice of its removal, and leaves the list when it confirms that.
 *
 * The list only causes calls. No rule of the consensus depends on it.
 */

import { toBytes } from "../../protocol/codec.ts";
import { logErrorOf } from "../../protocol/error-log.ts";
import { clientProtocolVersion, type RetireRequest } from "../../protocol/management.ts";
import type { DamageFinding, PeerRequest } from "../../protocol/peer.ts";
import { replicaPaths } from "../../protocol/replica-call.ts";
import { isMember, isRemoved, removalNoticeFor } from "../../raft/membership.ts";
import { hasQuiesceFlag } from "../../raft/messages.ts";
import type { Raft } from "../../raft/raft.ts";
import type { Configuration, NodeId } from "../../raft/types.ts";
import { BackoffSchedule } from "../object/backoff-schedule.ts";
import { deleteMeta, readMeta, writeMeta } from "../object/meta.ts";
import type { SlowTask } from "../object/slow-alarm.ts";
import type { Clock, SqlDatabase } from "../ports.ts";
import { referralOf } from "./referrals.ts";
import { maxRemovalMs, type RemovedMembers } from "./removed-members.ts";
import type { StatusCall } from "./status-call.ts";

/** The stored list. */
interface Absence {
  readonly ids: readonly NodeId[];
  /** The time at which the last replica was added, in Unix ms. The back-off begins then. */
  readonly sinceMs: number;
  /**
   * The end of the log when a deputy became quiescent; null for a leader, whose quiescence record
   * has it.
   */
  readonly asleepAt: number | null;
}

export interface AbsentReplicasPorts {
  readonly sql: SqlDatabase;
  readonly clock: Clock;
  readonly raft: () => Raft;
  readonly removedMembers: RemovedMembers;
  readonly call: StatusCall;
  /** False if the leader could do nothing about a member that has lost its storage. */
  readonly canReplaceMember: (id: NodeId, finding?: DamageFinding) => boolean;
  readonly wakeGroup: () => void;
  /** Called when the list has become shorter outside of a step of the driver. */
  readonly onProgress: () => void;
}

export class AbsentReplicas implements SlowTask {
  readonly #ports: AbsentReplicasPorts;
  readonly #schedule: BackoffSchedule;
  /**
   * The stored list; undefined until it is needed. An instance that only serves reads thus never
   * pays for reading the row.
   */
  #stored: Absence | null | undefined;
  #isStopped = false;

  constructor(ports: AbsentReplicasPorts) {
    this.#ports = ports;
    this.#schedule = new BackoffSchedule(ports.clock);
  }

  get ids(): readonly NodeId[] {
    return this.#absence?.ids ?? [];
  }

  /** True if this replica has become quiescent as the deputy, and has got no entry since. */
  get isQuiescentDeputy(): boolean {
    return this.#absence?.asleepAt === this.#ports.raft().log.last.index;
  }

  /** The fields of a request to a peer. Only the deputy of a quiescent leader gets the list. */
  fieldsFor(to: NodeId): Pick<PeerRequest, "absent"> {
    const { absentFollowers, followers } = this.#ports.raft();
    if (absentFollowers === null) return {};
    this.update();
    const deputy = [...followers.keys()].find((id) => !absentFollowers.includes(id));
    return to === deputy && this.ids.length > 0 ? { absent: this.ids } : {};
  }

  /**
   * Takes over the list that comes with the leader's quiesce flag. Must be called after the driver
   * has handled a request of a peer.
   */
  received({ from, messages, absent = [] }: PeerRequest): void {
    const { isQuiescent, leader, log } = this.#ports.raft();
    if (!isQuiescent || leader !== from || !messages.some(hasQuiesceFlag)) return;
    // The other leader may fail to inform the removed replicas that leave this list, and this
    // replica may lead again.
    if (this.ids.some((id) => !absent.includes(id) && !isMember(log.configuration, id)))
      this.#ports.removedMembers.forget();
    if (this.#store(absent)) this.#ports.onProgress();
  }

  /**
   * Lets a leader list the members that it has removed, and the followers without which it is
   * quiescent.
   */
  update(): void {
    const { role, absentFollowers } = this.#ports.raft();
    if (role !== "leader") return;
    const committed = this.#committed;
    const removed = this.#ports.removedMembers.takeNew(committed);
    if (absentFollowers === null && removed.length === 0) return;
    const kept = this.ids.filter((id) => absentFollowers === null || isRemoved(committed, id));
    this.#store([...new Set([...kept, ...removed, ...(absentFollowers ?? [])])]);
  }

  nextRunMs(): number | null {
    const absence = this.#absence;
    return absence && this.#schedule.nextRunMs(absence.sinceMs);
  }

  takeDueRun(): boolean {
    const absence = this.#absence;
    return absence !== null && this.#schedule.takeDueRun(absence.sinceMs);
  }

  run(): void {
    const { isInactive, log } = this.#ports.raft();
    const ageMs = this.#ports.clock.wallMs() - (this.#absence?.sinceMs ?? Infinity);
    for (const id of this.ids) {
      if (ageMs >= maxRemovalMs && !isMember(log.configuration, id)) this.#drop(id);
      else if (isRemoved(this.#committed, id))
        this.#informOfRemoval(id).catch(logErrorOf("the notice of a removal"));
      // An active group calls its members anyway. A restarted deputy may not know that a removal is
      // committed.
      else if (isInactive) this.#checkMember(id).catch(logErrorOf("the check of a member"));
    }
  }

  /** Ends the effects of pending calls, because this replica has left its group. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Stores the list, and returns whether it has changed. */
  #store(ids: readonly NodeId[]): boolean {
    const { sql, clock, raft } = this.#ports;
    const { role, isInactive, log } = raft();
    const before = this.#absence;
    if (ids.length === 0) {
      if (before !== null) deleteMeta(sql, "absent");
      this.#stored = null;
      return before !== null;
    }
    const isNew = before === null || ids.some((id) => !before.ids.includes(id));
    const asleepAt = role === "follower" && isInactive ? log.last.index : null;
    if (!isNew && ids.length === before.ids.length && asleepAt === before.asleepAt) return false;
    this.#stored = { ids, sinceMs: isNew ? clock.wallMs() : before.sinceMs, asleepAt };
    writeMeta(sql, "absent", this.#stored);
    return true;
  }

  /**
   * Calls an absent member. The leader check alone makes a member with a log contact its leader,
   * even if the response is lost.
   */
  async #checkMember(id: NodeId): Promise<void> {
    const status = await this.#ports.call(id, { path: replicaPaths.checkLeader, method: "POST" });
    if (status === null || this.#isStopped) return;
    if (status.type !== "left" || this.#ports.canReplaceMember(id, status.finding))
      this.#ports.wakeGroup();
  }

  async #informOfRemoval(id: NodeId): Promise<void> {
    const committed = this.#committed;
    const request: RetireRequest = {
      version: clientProtocolVersion,
      epoch: committed.epoch,
      ...removalNoticeFor(committed, id),
      referral: referralOf(this.#ports.raft()),
    };
    const body = toBytes(request);
    const status = await this.#ports.call(id, { path: replicaPaths.retire, method: "POST", body });
    if (status !== null && status.type !== "status" && !this.#isStopped) this.#drop(id);
  }

  #drop(id: NodeId): void {
    if (this.#store(this.ids.filter((each) => each !== id))) this.#ports.onProgress();
  }

  get #absence(): Absence | null {
    if (this.#stored === undefined) this.#stored = readMeta<Absence>(this.#ports.sql, "absent");
    return this.#stored;
  }

  get #committed(): Configuration {
    const { log } = this.#ports.raft();
    return log.configurationAt(log.commitIndex);
  }
}
