/**
 * A _batcher_ joins the requests of many isolates, so that a busy replica gets few calls. It is a Durable Object without
 * storage in the region of those isolates.
 *
 * An edge sends it one attempt of a request (src/routing/routes/batcher-route.ts). The request waits in the lane of its kind (lane.ts),
 * and leaves with the next batch, at the pace that the replica allows (pace.ts). The batch finds the leader, and is retried
 * if that fails (batch-execution.ts). Each response tells its edge how many batchers the region needs (scaling.ts).
 *
 * The edge keeps everything that makes a request safe: the check of its token, its id, its floor, and whether it is
 * ambiguous. A batcher keeps no values, and responds only when a replica has. So a batcher that crashes or hangs is a
 * lost attempt like any other. Without requests it has no timer, and the platform evicts it.
 */
import type { ClientRequest } from "../../protocol/client.ts";
import { withCaller } from "../../protocol/caller.ts";
import { fromBytes, toBytes } from "../../protocol/codec.ts";
import { logErrorOf } from "../../protocol/error-log.ts";
import { internalTimeoutMs } from "../../protocol/limits.ts";
import { calmDemand } from "../../protocol/load.ts";
import type { EdgeMetrics } from "../../protocol/metrics.ts";
import { batcherIdOf } from "../../protocol/replica-call.ts";
import { Deadline, pause } from "../../base/deadline.ts";
import type { EdgeBindings, WorkerContext } from "../../base/bindings.ts";
import { type Attempt, hasResponse, withoutResponse } from "../attempt.ts";
import { ReplicaGroupClient } from "../calls/client.ts";
import { refuseCreation } from "../../base/result.ts";
import { sendClientBatch } from "../calls/client-batch.ts";
import type { RequestDraft } from "../../base/draft.ts";
import { KnownGroup } from "../known/known-group.ts";
import type { Region } from "../../base/regions.ts";
import { reportIntervalMs } from "../known/request-counts.ts";
import type { BatcherAdvice } from "../known/batcher-address.ts";
import { sendBatch } from "./batch-execution.ts";
import { HeldRequest } from "./held-request.ts";
import { Lane } from "./lane.ts";
import {
  type BatcherRequest,
  type BatcherResponse,
  batcherVersion,
} from "../calls/batcher-messages.ts";
import { maxDelayMs } from "../../protocol/cold-starts.ts";
import { kindOf, type RequestKind } from "../known/request-kind.ts";
import { Scaling } from "./scaling.ts";

/** The most batches in flight. If their replica hangs, one of an object's six connections remains for leader checks. */
const maxBatches = 5;

/**
 * The range of a batch's limit, in small requests. The smallest batch costs a replica twice as much as its call, so a smaller
 * one would hardly relieve it. The largest costs about 40 calls. Gets cost so little that a batch always takes 160.
 */
const batchLimits = { writes: [14, 256], reads: [64, 1280, 160] } as const;

/** The time in which a new batcher works off the calls that have waited for its start, in ms. */
const startupMs = 3000;

/** After a deployment, so many calls a second from the new isolates of one region are a sign of a busy namespace. */
const crowdCalls = 10;

const batchers = new WeakMap<object, Batcher>();

/** @param object the state of the Durable Object, which identifies its instance. */
export async function serveBatcherCall(
  request: Request,
  env: EdgeBindings,
  object: object,
): Promise<Response> {
  // The body ends early if the caller has given up.
  const body = await request.arrayBuffer().catch(() => null);
  if (body === null) return new Response("the request did not arrive completely", { status: 400 });
  const call = fromBytes<BatcherRequest>(body);
  if (call.version !== batcherVersion)
    return new Response(`this batcher knows only version ${batcherVersion}`, { status: 400 });
  const batcher = batchers.getOrInsertComputed(object, () => new Batcher(env, call));
  return new Response(toBytes(await batcher.serve(call)));
}

/** An object runs until its calls and timers have ended, whatever becomes of the request that began them. */
const context: WorkerContext = {
  waitUntil: (work) => void work.catch(logErrorOf("a task of a batcher")),
};

class Batcher {
  readonly #env: EdgeBindings;
  readonly #namespace: string;
  readonly #region: Region;
  /** Not shared with the edges in this isolate, which follow other rules under load. */
  readonly #known: KnownGroup;
  readonly #startMs = Date.now();
  readonly #scaling = new Scaling();
  readonly #lanes: Readonly<Record<RequestKind, Lane>> = {
    write: new Lane(...batchLimits.writes),
    read: new Lane(...batchLimits.reads),
    bounded: new Lane(...batchLimits.reads),
    near: new Lane(...batchLimits.reads),
  };
  /** Sends the next batch that is due, in any lane. */
  #timer: ReturnType<typeof setTimeout> | null = null;
  /** The time for which `#timer` is set; infinite if no timer is pending. */
  #timerMs = Infinity;
  /** Sends the last request counts when no batch follows them. */
  #reportTimer: ReturnType<typeof setTimeout> | null = null;

  constructor(env: EdgeBindings, { namespace, batcher: { region, index } }: BatcherRequest) {
    this.#env = env;
    this.#namespace = namespace;
    this.#region = region;
    this.#known = new KnownGroup(false, batcherIdOf(region, index));
  }

  async serve(call: BatcherRequest): Promise<BatcherResponse> {
    const known = this.#known;
    this.#scaling.noteCall(call.batcher, call.sentMs);
    if (call.voters !== undefined) known.assumeVoters(call.voters);
    if (call.leader !== undefined && known.leader.presence === "unknown") this.#adopt(call.leader);
    const isDelayed = this.#isDelayed(call);
    const attempt = await this.#attempt(call);
    if (call.report !== undefined && hasResponse(attempt)) this.#addReport(call.report);
    const advice = this.#advise(call, attempt);
    const isPlacementDue = known.takePlacementDue();
    const isOverload = ["overloaded", "shed"].includes(attempt.result.type);
    const isCutOff =
      this.#needsRelay || (!hasResponse(attempt) && ((isDelayed && !isOverload) || this.#isCutOff));
    const isOverloadLasting = call.request !== null && this.#laneOf(call.request).isOverloadLasting;
    return {
      attempt,
      ...(advice && { advice }),
      ...(isCutOff && { isCutOff }),
      ...(isPlacementDue && { isPlacementDue }),
      ...(isOverloadLasting && { isOverloadLasting }),
    };
  }

  /** Begins with the knowledge of an edge, since each call of a search would wait in the queue of a busy replica. */
  #adopt({ id, term }: NonNullable<BatcherRequest["leader"]>): void {
    if (!this.#openGroup().voters.some((voter) => voter.id === id)) return;
    this.#known.leader.observeHint(id, term);
    this.#known.load.noteAdvice({ count: 1, demand: calmDemand });
  }

  #advise({ batcher, request }: BatcherRequest, attempt: Attempt): BatcherAdvice | null {
    const { load } = this.#known;
    const demand = Math.round(Math.max(load.demand ?? 0, this.#scaling.regionCalls));
    // A replica that has just started names no demand.
    const isCrowd =
      request === null && demand >= crowdCalls && Date.now() < this.#startMs + startupMs;
    if (load.demand !== null || demand >= calmDemand || isCrowd)
      return { count: this.#scaling.countFor(batcher), demand: Math.max(demand, calmDemand) };
    // Only a replica's response shows that the load has ended.
    return hasResponse(attempt) ? { count: 0, demand } : null;
  }

  /** True if a request has arrived late, and neither the start nor a queue of this object explains that. */
  #isDelayed({ request, sentMs }: BatcherRequest): boolean {
    const isStarting = sentMs < this.#startMs + startupMs;
    return (
      request !== null &&
      Date.now() - sentMs > maxDelayMs &&
      !isStarting &&
      !this.#scaling.isSaturated
    );
  }

  /** True if this batcher reaches the leader only through a relay, which passes on too few calls for a whole region. */
  get #needsRelay(): boolean {
    const { leader, health } = this.#known;
    return leader.id !== null && health.relayTo(leader.id) !== null;
  }

  /** Overloaded replicas do not respond either, but direct calls would only add to their load. */
  get #isCutOff(): boolean {
    const { voters, health } = this.#openGroup();
    return voters.every(({ id }) => health.isUnreachable(id) && !health.isShedding(id));
  }

  #attempt(call: BatcherRequest): Attempt | Promise<Attempt> {
    const { request, sentMs } = call;
    const sequence = this.#known.sequence ?? 0;
    if (request === null) return { ...withoutResponse("notSent"), sequence };
    const ageMs = Date.now() - sentMs;
    const holdMs = call.holdMs - Math.max(ageMs, 0);
    // The call has waited for too long, or a clock is wrong. Replicas must then see the edge's clock.
    if (holdMs <= 0 || -ageMs > call.holdMs)
      return withoutResponse(this.#scaling.isSaturated ? "overloaded" : "declined");
    const lane = this.#laneOf(request);
    const named = withCaller(request, call.caller);
    const held = new HeldRequest(named, holdMs, lane.pace.scanCost, holdMs + (call.graceMs ?? 0));
    lane.add(held);
    this.#sendDueBatches();
    return held.ended;
  }

  #laneOf(request: ClientRequest): Lane {
    const accepts = "accepts" in request ? request.accepts : undefined;
    return this.#lanes[kindOf(request as RequestDraft, accepts)];
  }

  /** Sends the batches that are due, the one that has waited longest first, and sets the timer for the next. */
  #sendDueBatches(): void {
    for (let next = this.#nextBatch(); next !== null; next = this.#nextBatch()) {
      if (next.dueMs > Date.now()) return this.#setTimer(next.dueMs);
      this.#send(next.lane);
    }
  }

  #nextBatch(): { readonly lane: Lane; readonly dueMs: number } | null {
    const lanes = Object.values(this.#lanes);
    const room = maxBatches - lanes.reduce((sum, lane) => sum + lane.inFlight.size, 0);
    let next: { readonly lane: Lane; readonly dueMs: number } | null = null;
    for (const lane of lanes) {
      // The last place is for reads that need no leader.
      if (room <= (lane === this.#lanes.near ? 0 : 1)) continue;
      const { dueMs } = lane;
      if (dueMs !== null && dueMs < (next?.dueMs ?? Infinity)) next = { lane, dueMs };
    }
    return next;
  }

  #setTimer(dueMs: number): void {
    if (dueMs >= this.#timerMs) return;
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timerMs = dueMs;
    this.#timer = setTimeout(
      () => {
        this.#timerMs = Infinity;
        this.#sendDueBatches();
      },
      Math.ceil(dueMs - Date.now()),
    );
  }

  #send(lane: Lane): void {
    const batch = lane.takeBatch();
    if (batch === null) return;
    const sending = async (): Promise<void> =>
      sendBatch(this.#openGroup(), batch.requests, lane.pace);
    void sending()
      .catch(logErrorOf("a batch"))
      .finally(() => {
        lane.inFlight.delete(batch);
        this.#sendDueBatches();
      });
  }

  #openGroup(): ReplicaGroupClient {
    const options = { context, creator: refuseCreation, clientRegion: this.#region };
    return new ReplicaGroupClient(this.#env, this.#namespace, { ...options, known: this.#known });
  }

  /** The batches carry the counts of all isolates to the replicas. The last counts need a call of their own. */
  #addReport(report: EdgeMetrics): void {
    this.#known.requests.add(report);
    if (this.#reportTimer !== null) clearTimeout(this.#reportTimer);
    this.#reportTimer = setTimeout(
      () => context.waitUntil(this.#sendReport()),
      2 * reportIntervalMs,
    );
  }

  async #sendReport(): Promise<void> {
    const { leader, requests } = this.#known;
    const replica = leader.id ?? leader.reader;
    if (replica === null) return;
    // The first call can carry an earlier report whose call has failed.
    for (let n = 0; n < 2 && !requests.isEmpty; n++) {
      if (n > 0) await pause(reportIntervalMs);
      await sendClientBatch(this.#openGroup(), replica, [], new Deadline(internalTimeoutMs));
    }
  }
}
