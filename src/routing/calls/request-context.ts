/** The state that the calls of one client request share, whichever namespace they go to. */
import type { ClientBatchResult } from "../../protocol/client.ts";
import { RequestEffects } from "../../base/effects.ts";
import type { RequestTiming } from "../../base/timing.ts";
import { Connections } from "./connections.ts";
import type { WorkerContext } from "../../base/bindings.ts";
import type { CheckedCall } from "../../base/draft.ts";

export interface RequestOptions {
  /** The context of the client's request. Without it, no call continues when the client disconnects. */
  readonly context?: WorkerContext | null;
  /** Throws a Problem once the client's token has expired or was revoked. Left out if neither can happen. */
  readonly checkClient?: ((call: CheckedCall) => Promise<void>) | null;
  /** The first check of the token, if reads may overtake it. */
  readonly firstCheck?: Promise<unknown> | undefined;
  /** Returns the `checkedDeletion` for a write that follows `checkClient`. */
  readonly checkedDeletion?: (() => number | undefined) | null;
  /** The record of what the request has changed. The default is a new one. */
  readonly effects?: RequestEffects;
  /** By default, only the platform limits the open calls. */
  readonly connections?: Connections;
  /** Records the times of the client's own reads and writes. */
  readonly timing?: RequestTiming | null;
  /** Returns true once these calls may give way to all others of the request. By default, they never do. */
  readonly isPreemptible?: () => boolean;
}

export class RequestContext {
  readonly effects: RequestEffects;
  readonly connections: Connections;
  readonly timing: RequestTiming | null;
  readonly firstCheck: RequestOptions["firstCheck"];
  readonly isPreemptible: RequestOptions["isPreemptible"];
  /** The calls that have asked for a view. Hedged and late calls can each open one, which `closeUnusedViews` closes. */
  readonly viewCalls: Promise<ClientBatchResult>[] = [];
  readonly #options: RequestOptions;

  constructor(options: RequestOptions) {
    this.#options = options;
    this.effects = options.effects ?? new RequestEffects();
    this.connections = options.connections ?? new Connections(Infinity);
    this.timing = options.timing ?? null;
    this.firstCheck = options.firstCheck;
    this.isPreemptible = options.isPreemptible;
  }

  /** The options for a part of an operation that has begun. That part does not check the token again. */
  get shared(): RequestOptions {
    const { effects, connections } = this;
    return { context: this.#options.context ?? null, effects, connections };
  }

  get checkedDeletion(): number | undefined {
    return this.#options.checkedDeletion?.();
  }

  get canOutliveClient(): boolean {
    return Boolean(this.#options.context);
  }

  /** Lets `work` continue when the client disconnects. */
  waitUntil(work: Promise<unknown>): void {
    this.#options.context?.waitUntil(work);
  }

  /**
   * Checks the token of the client again before something is sent for it: time may have passed while its body
   * arrived, or with earlier attempts.
   *
   * @throws Problem if the token has expired or was revoked.
   */
  async checkClient(call: CheckedCall = {}): Promise<void> {
    if (this.#options.checkClient) await this.#options.checkClient(call);
  }
}
