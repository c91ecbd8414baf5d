import { serveBatcherCall } from "../../routing/batcher/batcher.ts";
import { isDeleted } from "../../kv/state-machine.ts";
import { ExpectedError } from "../../protocol/error-log.ts";
import {
  isBatcherCall,
  isReplicaId,
  isWriterCall,
  type ReplicaCall,
} from "../../protocol/replica-call.ts";
import { membersOf } from "../../raft/membership.ts";
import { ensureOnlyInstance } from "../../replica/object/only-instance.ts";
import type { ReplicaEnv } from "../../replica/replica.ts";
import { StoreObject } from "../../roles/object.ts";
import { type WorkerEnv, withOwnObjects } from "../../roles/own-objects.ts";
import { allCounts } from "./counts.ts";
import { allBatchers, faultIdOf, faults, killedStatus, killReason } from "./faults.ts";
import { envOfReplica, envWithPauses } from "./local-network.ts";

/** Paths for the control endpoints only. */
export const abortPath = "/_local/abort";
export const resumePath = "/_local/resume";

/**
 * A replica that can be killed, paused, slowed and partitioned. It runs the deployed code; faults only
 * affect the events that it receives and the calls that it sends.
 *
 * As a batcher, it can be killed, paused and slowed. Like the edge, a batcher reaches all replicas during a partition.
 */
export class LocalReplica extends StoreObject {
  readonly #id: string;
  readonly #pausedEvents: (() => void)[] = [];
  #batcherEnv: ReplicaEnv | null = null;

  constructor(ctx: DurableObjectState, env: WorkerEnv) {
    super(ctx, envOfReplica(ctx.id.name!, withOwnObjects(env)));
    ensureOnlyInstance(ctx);
    this.#id = faultIdOf(ctx.id.name!);
    if (this.#id !== allBatchers) allCounts.push(this.counts);
    if (this.#id === allBatchers || isReplicaId(this.#id))
      faults.objects.set(ctx.id.name!, new WeakRef(this));
  }

  override async fetch(request: Request): Promise<Response> {
    if (isWriterCall(request)) return super.fetch(request);
    switch (new URL(request.url).pathname) {
      case abortPath:
        this.ctx.abort(killReason);
        return new Response();
      case resumePath:
        // Workers can resolve a promise only in the object that waits for it, hence this request.
        for (const resume of this.#pausedEvents.splice(0)) resume();
        return new Response();
    }
    const delayMs = faults.slow.get(this.#id);
    if (delayMs !== undefined) await new Promise((resolve) => setTimeout(resolve, delayMs));
    await this.#waitWhilePaused();
    // The runtime would log an error that is thrown here. The caller's binding throws one instead.
    if (faults.killed.has(this.#id)) return new Response(null, { status: killedStatus });
    if (isBatcherCall(request)) return this.#serveBatcherCall(request);
    return super.fetch(request).finally(() => this.#noteMembers());
  }

  override async alarm(info?: AlarmInvocationInfo): Promise<void> {
    await this.#waitWhilePaused();
    if (faults.killed.has(this.#id)) faults.missedAlarms.add(this.ctx.id.name!);
    else await super.alarm(info);
  }

  protected override async callPeer(to: string, call: ReplicaCall): Promise<Response> {
    this.#assertReachable(to);
    const response = await super.callPeer(to, call);
    await this.#waitWhilePaused();
    if (faults.killed.has(this.#id)) throw new ExpectedError(killReason);
    this.#assertReachable(to);
    return response;
  }

  async #serveBatcherCall(request: Request): Promise<Response> {
    this.#batcherEnv ??= envWithPauses(() => this.#waitWhilePaused(), this.env);
    const response = await serveBatcherCall(request, this.#batcherEnv, this.ctx);
    await this.#waitWhilePaused();
    return response;
  }

  #noteMembers(): void {
    const name = this.ctx.id.name!;
    if (this.runningDriver === undefined) return void faults.memberships.delete(name);
    const { raft, machine } = this.runningDriver;
    const { configuration } = raft.log;
    const ids = isDeleted(machine.state) ? [] : membersOf(configuration).map(({ id }) => id);
    faults.memberships.set(name, { epoch: configuration.epoch, index: raft.appliedIndex, ids });
  }

  async #waitWhilePaused(): Promise<void> {
    while (faults.paused.has(this.#id)) {
      await new Promise<void>((resolve) => this.#pausedEvents.push(resolve));
    }
  }

  #assertReachable(to: string): void {
    if (isReplicaId(to) && faults.isPartitioned(this.#id, to))
      throw new ExpectedError(`replica ${this.#id} cannot reach ${to}: they are partitioned`);
  }
}
