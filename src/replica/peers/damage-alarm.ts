/**
 * Lets a damaged replica wake its group (docs/internals/replica-rules.md, J4). A quiescent leader calls nobody, so it would
 * learn of the damage only at the next write.
 */
import { logErrorOf } from "../../protocol/error-log.ts";
import type { DamageFinding } from "../../protocol/peer.ts";
import { replicaPaths } from "../../protocol/replica-call.ts";
import type { NodeId } from "../../raft/types.ts";
import type { AlarmService } from "../object/alarm.ts";
import { BackoffSchedule } from "../object/backoff-schedule.ts";
import { expiryOf } from "../object/quarantine.ts";
import type { MonotonicClock } from "../time/clock.ts";
import type { StatusCall } from "./status-call.ts";

/** The calls end after this time, in ms, since all peers may be damaged too. */
const maxCallingMs = 86_400_000;

/**
 * The limit for a finding that is not stored, in ms. A new instance can make such a finding again, so the calls must end
 * before an eviction. Otherwise damaged peers would start each other for ever.
 */
const maxUnstoredCallingMs = 5000;

export interface DamageAlarmPorts {
  readonly id: NodeId;
  readonly peers: readonly NodeId[];
  readonly finding: DamageFinding;
  readonly isStored: boolean;
  readonly service: AlarmService;
  readonly clock: MonotonicClock;
  readonly call: StatusCall;
}

export class DamageAlarm {
  readonly #ports: DamageAlarmPorts;
  readonly #schedule: BackoffSchedule;

  constructor(ports: DamageAlarmPorts) {
    this.#ports = ports;
    this.#schedule = new BackoffSchedule(ports.clock);
  }

  schedule(): void {
    const { peers, finding, isStored, service, clock } = this.#ports;
    const endMs = finding.foundMs + (isStored ? maxCallingMs : maxUnstoredCallingMs);
    const atMs = clock.toWallMs(this.#schedule.nextRunMs(finding.foundMs));
    if (peers.length > 0 && atMs < Math.min(endMs, expiryOf(finding)))
      service.setAlarm(atMs).catch(logErrorOf("setting the alarm"));
  }

  /** To be called when the alarm fires. */
  handle(): void {
    const isDue = this.#schedule.takeDueRun(this.#ports.finding.foundMs);
    this.schedule();
    if (isDue) for (const peer of this.#ports.peers) void this.#wake(peer);
  }

  cancel(): void {
    this.#ports.service.deleteAlarm().catch(logErrorOf("deleting the alarm"));
  }

  async #wake(peer: NodeId): Promise<void> {
    const { id, call } = this.#ports;
    const status = await call(peer, { path: replicaPaths.checkLeader, method: "POST" });
    // The peer's own slow alarm calls this replica from now on (H1, H3).
    if (status?.type === "status" && status.absent?.includes(id) === true) this.cancel();
  }
}
