/*
 * The lifecycle of one instance of a replica, and the decision to boot it.
 *
 * The platform evicts a quiescent replica and starts a new instance for the next event. That instance
 * is passive: it has no timers and sends no messages. To boot is to take part in the group again. A
 * boot usually wakes all replicas, which is billed, so an instance boots only if its event needs that.
 *
 *   loaded --replay--> replayed --boot--> running
 *      '------------------'------------------'--removal or abort--> stopped
 *
 * The phase describes the instance, not its group. A running instance has timers while its group is _active_, and
 * none while the group is _quiescent_. The core has started (`Raft.hasStarted`) once it has got an input that may
 * need timers; a follower that has booted without timers is running before that.
 *
 * `Instance` (instance.ts) asks for the decision at an alarm, `ActiveMember` for a batch, and `Replica` for a peer.
 *
 * Invariants:
 * - The phase never goes back. Only a new instance begins at `loaded` again.
 * - An instance boots if its group may be active. Otherwise the group would lack this replica's timers.
 * - An instance that may not write (see RestartLimit) does not boot.
 */

export type Phase =
  /** Only the term, the vote and the end of the log are in memory. */
  | "loaded"
  /** The state includes all entries that are stored as committed, so the instance can serve reads. */
  | "replayed"
  /** The instance takes part in its group, which may be active or quiescent. */
  | "running"
  /** The instance ignores all inputs: the replica was removed, or its memory may be inconsistent. */
  | "stopped";

/** True for an instance that has yet to boot. */
export const isPassive = (phase: Phase): boolean => phase === "loaded" || phase === "replayed";

export interface InstanceState {
  readonly phase: Phase;
  /** False while the instance waits after too many restarts. */
  readonly mayWrite: boolean;
}

/** The events that a passive instance can handle. All other events boot it. */
export type BootEvent =
  | {
      /** Requests of clients. */
      readonly type: "batch";
      /** True if the stored state is enough for every request of the batch. */
      readonly canServeLocally: boolean;
      /** True if a follower only needs its leader to confirm an index, which takes no timers. */
      readonly canAskLeader?: boolean;
      /** True if an earlier instance crashed during a quiescent write, which no timer completes. */
      readonly hasInterruptedWrite: boolean;
      readonly isLeader: boolean;
    }
  | {
      /** A request of another replica. A request without messages only asks for the clock and the version. */
      readonly type: "peer";
      readonly hasMessages: boolean;
      readonly hasQuiesceFlag: boolean;
    }
  | {
      readonly type: "alarm";
      /** True if the alarm was set for slow tasks, and no deadline of the driver is due. */
      readonly isOnlyForSlowTasks: boolean;
      /** True if an expiry is due that this replica can handle without its timers. */
      readonly isForExpiry: boolean;
      readonly isLeader: boolean;
    };

export type BootDecision =
  /** Handle the event in the present phase. */
  | "serve"
  /** Do not handle the event, because it needs a write. */
  | "refuse"
  /** Read the stored alarm. Boot if it is a timer of an active group; serve in both cases. */
  | "bootIfGroupIsActive"
  /** Boot without starting a timer: the event itself decides whether the group wakes. */
  | "bootQuiescent"
  /** Boot and start the timers. */
  | "boot";

export function decideBoot({ phase, mayWrite }: InstanceState, event: BootEvent): BootDecision {
  if (!isPassive(phase)) return "serve";
  if (!mayWrite) return event.type === "batch" && event.canServeLocally ? "serve" : "refuse";
  switch (event.type) {
    case "batch":
      if (!event.canServeLocally && event.canAskLeader !== true)
        return event.isLeader ? "bootQuiescent" : "boot";
      return event.hasInterruptedWrite ? "boot" : "bootIfGroupIsActive";
    case "peer":
      if (!event.hasMessages) return "serve";
      return event.hasQuiesceFlag ? "bootQuiescent" : "boot";
    case "alarm":
      // The tick, or the request for it, also shows whether watches are cut off from the group.
      if (event.isForExpiry) return event.isLeader ? "bootQuiescent" : "serve";
      if (event.isOnlyForSlowTasks) return "serve";
      // A new instance leads only if its group is quiescent, so its alarm was no heartbeat.
      return event.isLeader ? "bootQuiescent" : "boot";
  }
}
