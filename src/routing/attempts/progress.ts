/** The state that all attempts of one request share. An ambiguous write (write-safety.ts) fails with the outcome `unknown`. */
import type { Deadline } from "../../base/deadline.ts";
import { Problem } from "../../base/problem.ts";
import { settingsOf } from "../../base/bindings.ts";
import type { Attempt } from "../attempt.ts";
import { accountLimitOf, withAccountLimit } from "../calls/account-limit.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import {
  type FailureReason,
  failureProblem,
  fullOfHistoryProblem,
  outcomeUnknown,
  overloadProblem,
} from "../../base/result.ts";
import type { WriteSafety } from "./write-safety.ts";

/** No attempt begins later than this before the deadline, in ms. */
const minAttemptMs = 10;

/** A time floor of this age, in ms, may be from a clock that is behind: clients rarely retry for so long. */
const suspectAgeMs = 60_000;

type Reason = FailureReason | "expired";

/** The results after which another attempt would not succeed either. */
const fatalResults: Partial<Record<Attempt["result"]["type"], Reason>> = {
  expired: "expired", // The floor is too old, and `Execution` cannot raise it.
  overloaded: "overloaded",
  shed: "overloaded",
  batcherShed: "overloaded",
  callerLimit: "caller_limit",
  clockSkew: "clock_skew",
  storageFull: "storage_full",
};

/** The refusals that the client must learn of even if an earlier attempt was lost. */
const lastingReasons: ReadonlySet<Reason> = new Set([
  "no_namespace",
  "deleted",
  "storage_full",
  "caller_limit",
]);

/** Decides whether a request may continue, and with which problem it fails otherwise. */
export class RequestProgress {
  /** The end of all attempts together. */
  readonly deadline: Deadline;
  /** The time for which a route waits for one attempt before it chooses another target, in ms. */
  readonly attemptMs: number;
  readonly #group: ReplicaGroupClient;
  readonly #safety: WriteSafety | null;
  /** The lead of the client's time floor over the start of the execution, in ms; 0 without a time floor. */
  readonly #timeFloorLeadMs: number;
  /** True if the write cannot be applied before its deadline, whatever else fails. */
  readonly #endsBeforeTimeFloor: boolean;
  #hasResult = false;
  #hasTokenEnded = false;
  /** The longest time to a response so far, in ms. */
  #maxLatencyMs = 0;
  /** The size of the history, if a full replica has named it. */
  #historyBytes: number | undefined;
  /** The reason of each problem that `problem` has returned. */
  #reasons: Map<unknown, Reason> | null = null;

  /** @param safety null for a read, and for a batch, whose requests track their outcomes themselves. */
  constructor(group: ReplicaGroupClient, safety: WriteSafety | null, deadline: Deadline) {
    this.#group = group;
    this.#safety = safety;
    const notBeforeMs = safety?.write.draft.notBeforeMs;
    this.#timeFloorLeadMs = notBeforeMs === undefined ? 0 : notBeforeMs - Date.now();
    this.#endsBeforeTimeFloor = this.#timeFloorLeadMs > deadline.leftMs;
    this.deadline = deadline;
    const maxAttemptMs = Math.max(2 * group.settings.electionMaxMs, 500);
    // If the first replica is dead, a second one must have time to respond.
    this.attemptMs = Math.min(maxAttemptMs, Math.ceil(deadline.leftMs / 2));
  }

  /** True if an earlier attempt may have taken effect, or may still arrive. */
  get isAmbiguous(): boolean {
    return this.#safety?.isAmbiguous === true;
  }

  /** False for a batch. */
  get isWrite(): boolean {
    return this.#safety !== null;
  }

  get hasTokenEnded(): boolean {
    return this.#hasTokenEnded;
  }

  /** True once the request has ended. Its routes then stop. */
  get hasResult(): boolean {
    return this.#hasResult;
  }

  /**
   * True if there is time for another attempt. An attempt that the deadline interrupts makes a
   * write ambiguous, so a write that is not ambiguous yet needs time for a whole response.
   */
  hasTime(): boolean {
    const canBecomeAmbiguous = this.#safety?.isAmbiguous === false;
    const neededMs = Math.max(minAttemptMs, canBecomeAmbiguous ? this.#maxLatencyMs : 0);
    return !this.#hasResult && !this.deadline.isOver && this.deadline.leftMs > neededMs;
  }

  noteLatency(ms: number): void {
    this.#maxLatencyMs = Math.max(this.#maxLatencyMs, ms);
  }

  noteResult(): void {
    this.#hasResult = true;
  }

  /** @throws Problem if the client's token has expired or was revoked. */
  async checkClient(): Promise<void> {
    try {
      await this.#group.request.checkClient({
        isRead: !this.isWrite,
        deadline: this.deadline,
      });
    } catch (error) {
      this.#hasTokenEnded = true;
      if (!this.isAmbiguous || !(error instanceof Problem)) throw error;
      const detail = `the write was sent, but no response came before it had to end: ${error.message}; it may still take effect, so a read cannot prove that it has failed`;
      throw new Problem("outcome_unknown", detail, { outcome: "unknown" });
    }
  }

  /** True if another attempt would not succeed either. */
  isFatal({ result }: Attempt): boolean {
    return result.type in fatalResults;
  }

  /** @throws Problem if another attempt would not succeed either. */
  throwIfFatal(attempt: Attempt | null): void {
    const reason = attempt && fatalResults[attempt.result.type];
    if (attempt?.result.type === "storageFull") this.#historyBytes = attempt.result.historyBytes;
    if (reason) throw this.problem(reason);
  }

  /**
   * Returns the problem of a request that ends without a result.
   *
   * @throws Problem if the replicas have no storage, so that none has executed anything.
   */
  problem(reason: Reason): Problem {
    settingsOf(this.#group.env); // Throws that Problem.
    const problem = this.#describe(reason);
    (this.#reasons ??= new Map()).set(problem, reason);
    return problem;
  }

  /** Returns an error with the present outcome: the attempts that were open when it was made may have been refused since. */
  updated(error: unknown): unknown {
    const reason = this.#reasons?.get(error);
    return reason === undefined ? error : this.#describe(reason);
  }

  #describe(cause: Reason): Problem {
    if ((cause === "expired" || this.#endsBeforeTimeFloor) && this.isAmbiguous)
      return outcomeUnknown(causeOfExpiry(this.#timeFloorLeadMs));
    // A write that is not ambiguous gets a new floor, which only an overload lets expire again.
    const reason = cause === "expired" ? "overloaded" : cause;
    const { namespace, known } = this.#group;
    const accountLimit = accountLimitOf(this.#group);
    if (reason === "overloaded" && accountLimit === null)
      return overloadProblem(this.isAmbiguous, known.throttle.isOverloadLasting);
    const refusal =
      reason === "storage_full" && this.#historyBytes !== undefined
        ? fullOfHistoryProblem(namespace, this.#historyBytes)
        : failureProblem(reason, namespace);
    const retry =
      reason === "caller_limit"
        ? "Cloudflare allows this Worker invocation no further subrequests"
        : `its retry was refused with ${refusal.code}`;
    const lasting = lastingReasons.has(reason) ? `no response came, and ${retry}` : undefined;
    const problem = this.isAmbiguous ? outcomeUnknown(lasting) : refusal;
    return accountLimit === null ? problem : withAccountLimit(problem, accountLimit, true);
  }
}

/** Says why the floor of a retry was refused. */
function causeOfExpiry(timeFloorLeadMs: number): string {
  if (timeFloorLeadMs > 0)
    return `its time_floor is in the future (the client's clock is at least ${(timeFloorLeadMs / 1000).toFixed(1)} s ahead of the store's)`;
  const cause =
    "the namespace has since been deleted or rebuilt, or has had too many writes to remember it";
  return timeFloorLeadMs < -suspectAgeMs ? `${cause}, or the client's clock is behind` : cause;
}
