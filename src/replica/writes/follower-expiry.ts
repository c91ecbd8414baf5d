/**
 * Decides when a follower must make its leader expire something. Only the leader can propose a tick, but it does not
 * know the follower's watches, and it may be gone without anybody having noticed.
 *
 * - A follower with a watch asks its leader for a tick as soon as anything has expired. The group stays quiescent.
 * - A quiescent follower has no election timer, so it _wakes_ its leader when a lease, an upload, a watched value or
 *   a cleanup is overdue. If the leader is gone, that starts an election.
 *
 * The leader may expire nothing because its clock is behind the follower's. So the follower retries ever more
 * rarely for the same expiry. Otherwise a wrong clock would keep the group active.
 */
import { earlier } from "../../kv/leases.ts";
import type { StateMachine } from "../../kv/state-machine.ts";
import type { Raft } from "../../raft/raft.ts";
import type { GroupClock } from "../time/clock.ts";

export interface FollowerExpiryPorts {
  readonly machine: StateMachine;
  readonly clock: GroupClock;
  /** True if this replica has a watch or a long poll. */
  readonly isWatched: () => boolean;
}

export type RaftRole = Pick<Raft, "role" | "isQuiescent" | "config">;

/** The longest pause between two attempts for the same expiry, in ms. */
const maxRetryMs = 600_000;

/**
 * A quiescent follower wakes its leader when a cleanup is overdue by this time, in ms. The longer the time,
 * the more rarely writes have to move the follower's alarm.
 */
const cleanupDelayMs = 12 * 60 * 60 * 1000;

/** An attempt for the expiry at `dueMs` of the group's time, and the time of the next one by the replica's clock. */
interface Attempt {
  readonly dueMs: number;
  readonly againAtMs: number;
}

/** All times are by the replica's clock, and null means never. */
export class FollowerExpiry {
  readonly #ports: FollowerExpiryPorts;
  #lastRequest: Attempt | null = null;
  #earliestRequestAtMs = Number.NEGATIVE_INFINITY;
  #lastWake: Attempt | null = null;
  #earliestCleanupWakeAtMs = Number.NEGATIVE_INFINITY;

  constructor(ports: FollowerExpiryPorts) {
    this.#ports = ports;
  }

  /** The next time at which the follower must ask or wake its leader for an expiry. */
  nextExpiryAtMs(raft: RaftRole, nowMs: number): number | null {
    return earlier(this.#nextRequestAtMs(nowMs), this.#nextWakeAtMs(raft, nowMs));
  }

  /** The next time at which the follower must wake its leader for a cleanup. */
  nextCleanupAtMs({ isQuiescent }: RaftRole, nowMs: number): number | null {
    const { machine, clock } = this.#ports;
    if (!isQuiescent || machine.nextCleanupMs === null) return null;
    const wakeAtMs = nowMs + clock.msUntil(machine.nextCleanupMs) + cleanupDelayMs;
    return Math.max(wakeAtMs, this.#earliestCleanupWakeAtMs);
  }

  isRequestDue(nowMs: number): boolean {
    return (this.#nextRequestAtMs(nowMs) ?? Infinity) <= nowMs;
  }

  /** To be called when the alarm fires. Returns whether the follower must ask its leader for a tick now. */
  takeRequest({ config }: RaftRole, nowMs: number): boolean {
    if (!this.isRequestDue(nowMs)) return false;
    const dueMs = this.#ports.machine.nextTtlExpiryMs!;
    const overdueMs = -this.#ports.clock.msUntil(dueMs);
    this.#lastRequest = { dueMs, againAtMs: nowMs + Math.min(overdueMs, maxRetryMs) };
    this.#earliestRequestAtMs = nowMs + config.heartbeatMs;
    return true;
  }

  /** To be called when the alarm fires. Returns whether the follower must wake its leader now. */
  takeWake(raft: RaftRole, nowMs: number): boolean {
    const isExpiryDue = (this.#nextWakeAtMs(raft, nowMs) ?? Infinity) <= nowMs;
    const isCleanupDue = (this.nextCleanupAtMs(raft, nowMs) ?? Infinity) <= nowMs;
    if (isExpiryDue) this.#lastWake = { dueMs: this.#punctualMs!, againAtMs: nowMs + maxRetryMs };
    // The leader may not propose the cleanup at once, and must not be woken again and again.
    if (isCleanupDue) this.#earliestCleanupWakeAtMs = nowMs + cleanupDelayMs;
    return isExpiryDue || isCleanupDue;
  }

  #nextRequestAtMs(nowMs: number): number | null {
    const { machine, clock, isWatched } = this.#ports;
    const dueMs = machine.nextTtlExpiryMs;
    if (dueMs === null || !isWatched()) return null;
    const isRetry = this.#lastRequest?.dueMs === dueMs;
    const atMs = isRetry ? this.#lastRequest!.againAtMs : nowMs + clock.msUntil(dueMs);
    return Math.max(atMs, this.#earliestRequestAtMs);
  }

  /** The follower gives its leader two election timeouts. */
  #nextWakeAtMs({ isQuiescent, config }: RaftRole, nowMs: number): number | null {
    const dueMs = isQuiescent ? this.#punctualMs : null;
    if (dueMs === null) return null;
    if (this.#lastWake?.dueMs === dueMs) return this.#lastWake.againAtMs;
    return nowMs + this.#ports.clock.msUntil(dueMs) + 2 * config.electionMaxMs;
  }

  /** The group's time of the next expiry that must not wait for a request. */
  get #punctualMs(): number | null {
    const { machine, isWatched } = this.#ports;
    const { nextTtlExpiryMs } = machine;
    return nextTtlExpiryMs === null || isWatched() ? nextTtlExpiryMs : machine.nextPunctualExpiryMs;
  }
}
