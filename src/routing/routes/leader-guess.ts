/**
 * Lets a write _guess_ its leader if the isolate knows none (docs/internals/edge-rules.md, O6). The write goes to the first voter,
 * which usually leads, while the edge asks another voter. If the answer names another replica, the guess is _refuted_: the route
 * continues there, and the guess stays open. For example, if replica 2 leads:
 *
 *    0 ms  `begin` starts the token's check (`checking`) and the question (`asking`).
 *   20 ms  The check passes first, so the write goes to replica 1. An earlier answer would have chosen the target, without a guess.
 *   50 ms  The answer (`finding`) names replica 2, so `#guess` resolves `refuted`. A referral without replica 1 would do so too.
 *          The attempt races `refuted` against its response, so the write now also goes to replica 2.
 *  150 ms  Replica 1 refuses the write. If it had led, nothing would have refuted the guess, and this would be the result.
 */
import { pause } from "../../base/deadline.ts";
import type { RequestProgress } from "../attempts/progress.ts";
import type { ReplicaTarget } from "../attempts/route.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { checksLateLeaders, isFailing, isLate, untilLeftOutMs } from "../calls/lateness.ts";
import type { Found } from "../discovery/leader-search.ts";
import { emptyResponseOf } from "../known/seen-empty.ts";
import type { NamespaceCreation } from "./namespace-creation.ts";

/** The question for the leader, and the search that follows if no replica names one. */
export type Finding = Promise<Found | null>;

interface Route {
  /** Returns the leader that a voter names; null for a search. @param guess the replica that gets the write, and no question. */
  readonly askForLeader: (guess: string | null) => Promise<string | null>;
  readonly search: () => Finding;
  readonly creation: Pick<NamespaceCreation, "isNeeded" | "reserveInAdvance">;
  readonly isHandedOver: () => boolean;
}

export class LeaderGuess {
  readonly #group: ReplicaGroupClient;
  readonly #progress: RequestProgress;
  readonly #route: Route;
  /** Null unless the last attempt was a guess. */
  #finding: Finding | null = null;
  #isDismissed = false;

  constructor(group: ReplicaGroupClient, progress: RequestProgress, route: Route) {
    this.#group = group;
    this.#progress = progress;
    this.#route = route;
  }

  /**
   * False if the isolate has known a leader, which may just have failed, if the first voter fails, or if the group is busy. A local
   * cluster has no trip to save.
   */
  get isUseful(): boolean {
    const { known, voters } = this.#group;
    if (known.load.explainsDelays || isFailing(this.#group, voters[0]!.id)) return false;
    const isUnknown = known.leader.presence === "unknown";
    return isUnknown && checksLateLeaders(this.#group) && !this.#route.isHandedOver();
  }

  /**
   * Asks for the leader, and returns the target of the guess.
   *
   * @param withoutGuess chooses the target if the answer comes first.
   */
  async begin(
    withoutGuess: (answer: string | null) => Promise<ReplicaTarget | null>,
  ): Promise<ReplicaTarget | null> {
    const checking = this.#progress.checkClient();
    // A check that needs no call ends at once. During a longer one the write waits, so only the question can start the first voter.
    const isAtOnce = !(await isLate(checking, 0));
    if (isAtOnce) await checking.then(() => this.#route.creation.reserveInAdvance());
    const asking = this.#route.askForLeader(isAtOnce ? this.#group.voters[0]!.id : null);
    let isAnswered = false;
    asking.finally(() => (isAnswered = true)).catch(() => {});
    await checking;
    if (!isAtOnce && (isAnswered || !this.isUseful))
      return withoutGuess(this.#group.known.leader.id ?? (await asking));
    const finding = asking.then((replica): Found | Finding | null => {
      if (replica !== null) return { type: "server", replica };
      return this.#isDismissed ? null : this.#route.search();
    });
    return this.#guess(finding);
  }

  /** Returns what runs beside the attempt that has just failed; null unless that attempt was a guess. */
  takeFinding(): Finding | null {
    const finding = this.#finding;
    this.#finding = null;
    return finding;
  }

  /**
   * To be called if the route has learned the leader without the finding. A question that fails later then begins no search, whose
   * leader checks would take the connections of the hedges (W2).
   */
  dismiss(): void {
    this.#isDismissed = true;
  }

  /** Returns a guess at the new first voter after a referral; null if the finding comes first. */
  async repeat(finding: Finding): Promise<ReplicaTarget | null> {
    return (await isLate(finding, 0)) && this.isUseful ? this.#guess(finding) : null;
  }

  #guess(finding: Finding): ReplicaTarget {
    const replica = this.#group.voters[0]!.id;
    const { promise: refuted, resolve } = Promise.withResolvers<void>();
    const refute = async (found: Found | null): Promise<void> => {
      if (found === null || found.replica === replica) return;
      if (found.type === "empty") await this.#awaitEmpty(replica, found.replica, finding);
      resolve();
    };
    void this.#group.referral.promise.then(() => this.#group.hasVoter(replica) || resolve());
    // An error counts only if the guess fails too.
    finding.then(refute).catch(() => {});
    this.#finding = finding;
    return { kind: "guess", replica, refuted };
  }

  /** Waits for a guess after another replica has shown no group. Beside an open guess, even a write without an effect must create its namespace. */
  async #awaitEmpty(guessed: string, other: string, finding: Finding): Promise<void> {
    const group = this.#group;
    const seen = emptyResponseOf(group.known, other);
    if (seen === null || !this.#progress.isWrite || this.#route.creation.isNeeded) return;
    await pause(untilLeftOutMs(group, guessed, seen, this.#progress.deadline.leftMs));
    if (this.#finding === finding && !this.#progress.hasResult) group.health.leaveOut(guessed);
  }
}
