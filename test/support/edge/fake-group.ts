import type { EdgeBindings } from "../../../src/base/bindings.ts";
import type { DeleteCommand, PutCommand } from "../../../src/kv/command.ts";
import { dedupWindowSize } from "../../../src/kv/dedup/dedup-window.ts";
import type { CommandResult } from "../../../src/kv/result.ts";
import { executeOnEmptyState } from "../../../src/replica/missing/empty-state.ts";
import { type EmptyReplicaHost, WithoutGroup } from "../../../src/replica/membership-state.ts";
import { asIndex, asTerm, type Member } from "../../../src/raft/types.ts";
import {
  type ClientBatch,
  type ClientBatchResult,
  type ClientRequest,
  type ClientResult,
  type GetRequest,
  hasConsistencyLevel,
} from "../../../src/protocol/client.ts";
import { isBoundedRead } from "../../../src/protocol/request-types.ts";
import type {
  MembershipChangeRequest,
  MembershipChangeResult,
  MemberStatus,
  RebuildRequest,
  RebuildResult,
  RetireRequest,
  StatusResult,
  LeadershipTransferRequest,
  LeadershipTransferResult,
} from "../../../src/protocol/management.ts";
import type { EdgeMetrics } from "../../../src/protocol/metrics.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import { idleMetrics } from "./idle-metrics.ts";

interface Row {
  readonly value: Uint8Array;
  readonly contentType: string | null;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
}

/** The requests that the fake replicas execute. */
type PlainRequest = GetRequest | PutCommand | DeleteCommand;

/** The replicated state: the keys and the results of recent commands, each applied once. */
export class FakeTable {
  readonly rows = new Map<string, Row>();
  /** The number of times that each command took effect, by request id: the point of these tests. */
  readonly effects = new Map<string, number>();
  revision = 0;
  sequence = 0;
  /** The staleness that replicas report for reads with a level. */
  stalenessMs: number | null = 180;
  readonly #windowSize: number;
  readonly #ticks = [{ ms: -Infinity, after: 0 }];
  readonly #outcomes = new Map<string, { sequence: number; result: CommandResult }>();

  constructor(window = dedupWindowSize) {
    this.#windowSize = window;
  }

  /** Other requests than gets, puts and deletes find no keys. */
  execute(request: ClientRequest): ClientResult {
    if (isBoundedRead(request)) {
      const shown = { level: "bounded", stalenessMs: this.stalenessMs };
      return { ...this.#execute(request), shown } as ClientResult;
    }
    if (!hasConsistencyLevel(request)) return this.#execute(request);
    const { level, ...read } = request;
    const shown = { level: level.type, stalenessMs: this.stalenessMs };
    return { ...this.#execute(read), shown } as ClientResult;
  }

  #execute(request: ClientRequest): ClientResult {
    const { type } = request;
    if (type === "get" || type === "put" || type === "delete") return this.apply(request);
    // A higher floor would show that the namespace exists.
    const first = "floor" in request ? { ...request, floor: 0 } : request;
    const result = executeOnEmptyState({ requests: [first], isFirstAttempt: true })[0]!;
    if (result.type === "missing")
      throw new TypeError(`a replica that is not real knows no ${type}`);
    return "revision" in result ? { ...result, revision: this.revision } : result;
  }

  /** Ignores conditions, metadata and expiry; real-store.ts supports them. */
  apply(request: PlainRequest): ClientResult {
    if (request.type === "get") return this.#read(request.key, request.metadataOnly);
    const known = this.#outcomes.get(request.requestId);
    if (known !== undefined) return known.result;
    const { notBeforeMs = -Infinity, sequence = request.floor } = request.timeFloor ?? {};
    const floor = Math.max(
      sequence,
      this.#ticks.find(({ ms }) => ms >= notBeforeMs)?.after ?? this.sequence,
    );
    if (this.sequence - floor > this.#windowSize) return { type: "expired" };
    if (request.timeFloor) this.#ticks.push({ ms: Date.now(), after: this.sequence });
    const result = request.type === "put" ? this.#put(request) : this.#delete(request.key);
    this.effects.set(request.requestId, (this.effects.get(request.requestId) ?? 0) + 1);
    this.sequence += 1;
    this.#outcomes.set(request.requestId, { sequence: this.sequence, result });
    this.#forget();
    return result;
  }

  /** Applies this many commands of other edges. */
  pass(commands: number): void {
    this.sequence += commands;
    this.#forget();
  }

  #read(key: string, metadataOnly: boolean): ClientResult {
    const row = this.rows.get(key);
    if (row === undefined) return { type: "absent", revision: this.revision };
    const size = row.value.byteLength;
    const value = metadataOnly ? null : row.value;
    return { type: "value", ...row, ...plain, size, value };
  }

  #put({ key, value, contentType }: PutCommand): CommandResult {
    const old = this.rows.get(key);
    const modRevision = ++this.revision;
    this.rows.set(key, {
      value,
      contentType,
      createRevision: old?.createRevision ?? modRevision,
      modRevision,
      version: (old?.version ?? 0) + 1,
    });
    return { type: "put", created: old === undefined, revision: modRevision };
  }

  #delete(key: string): CommandResult {
    const deleted = this.rows.delete(key);
    if (deleted) this.revision += 1;
    return { type: "deleted", deleted, revision: this.revision };
  }

  #forget(): void {
    for (const [requestId, { sequence }] of this.#outcomes) {
      if (sequence <= this.sequence - this.#windowSize) this.#outcomes.delete(requestId);
    }
  }
}

/** The defaults of a value without metadata, expiry and lease. */
const plain = { metadata: null, expiresMs: null, lease: null, large: null } as const;

/** The reaction of a replica to a request. */
export type FakeBehavior =
  | "leads"
  | "follows"
  | `follows ${string}`
  | "is dead"
  | "hangs"
  /** It responds like a real replica that has never had a group, also to a call for its status. */
  | "has no group"
  | "drops"
  | "is unsure"
  | "expires"
  /** Another write with the same idempotency key is in flight. */
  | "is at it"
  /** Its storage is full, and the write would add data. */
  | "is full"
  | "applies, then breaks"
  | "applies, then hangs"
  | "applies, then is unsure"
  /** The request was in transit: it is applied although its caller no longer waits. */
  | `hangs, and applies after ${number} ms`
  | "refuses"
  | "babbles"
  | "says nothing"
  /** It follows, and serves reads with a consistency level. */
  | "shows"
  /** It follows, and serves other reads as well, because its group is asleep. */
  | "sleeps"
  /** It returns early results of writes at the leader: see `earlyResultAt`. */
  | "knows results";

/** The state that a replica shows in its responses. By default, all show the same one. */
export interface FakeState {
  readonly term?: number;
  readonly epoch?: number;
  /** The index of its last log entry if it is asleep. */
  readonly last?: number | null;
  /**
   * The sets of voters that have to confirm its reads, a majority of each. Without them it confirms all
   * reads itself.
   */
  readonly voters?: readonly (readonly string[])[] | null;
  /** The time that it takes to respond. */
  readonly ms?: number;
  /** The members that it names, with the log index of their configuration; a removed replica has none. */
  readonly members?: readonly Member[];
  readonly membersIndex?: number;
}

/** A request as a replica received it. */
export interface FakeCall {
  readonly replica: string;
  readonly request: ClientRequest;
}

/** A called replica, and the location hint that the edge gave for its object. */
interface Got {
  readonly name: string;
  readonly locationHint: string | undefined;
  readonly maxRetries: number | undefined;
}

/**
 * The replicas of one namespace as the edge sees them. Each follows a script, and all leaders share
 * one table. There is no Raft.
 */
export class FakeGroup {
  readonly namespace: string;
  readonly table: FakeTable;
  readonly calls: FakeCall[] = [];
  /** The calls with requests: their number, their bytes, and the time. */
  readonly batches: { readonly size: number; readonly bytes: number; readonly atMs: number }[] = [];
  /** The number of requests in each batch that a replica has executed on the empty state. */
  readonly emptyStateBatches: number[] = [];
  /** The reports of an edge about the requests that it has served. */
  readonly counts: EdgeMetrics[] = [];
  readonly pokes: string[] = [];
  readonly got: Got[] = [];
  /**
   * The status that each replica reports. Replicas without an entry are unreachable, except for a
   * leader check, to which they respond as to a request.
   */
  readonly statuses = new Map<string, StatusResult | "hangs">();
  /** Replicas that take no part in the group, and describe themselves without a change of that. */
  readonly asleep = new Set<string>();
  /** Responds to the rebuild of a group from one replica; by default it is unreachable. */
  rebuild: ((id: string, epoch: number) => RebuildResult) | null = null;
  /** Replicas that were told that the group was rebuilt without them. */
  readonly retired: string[] = [];
  /** Counts the rebuilds of the group, from 1. */
  epoch = 1;
  /** The latency of a request. */
  latencyMs = 0;
  /** Overrides the scripts. */
  choose: ((replica: string) => FakeBehavior) | null = null;
  /** Responds to a call before its replica does; null lets the replica respond. */
  respond:
    | ((replica: string, path: string, init: RequestInit) => Response | Promise<Response> | null)
    | null = null;
  /** Responds to a leadership transfer; by default the leader is unreachable. */
  transfer: ((leader: string, to: string) => LeadershipTransferResult) | null = null;
  /** Responds to a membership change; by default the leader is unreachable. */
  change:
    | ((
        leader: string,
        change: MembershipChangeRequest["change"],
        ifMembersIndex?: number,
      ) => MembershipChangeResult)
    | null = null;
  /** True if the next response asks for a review of the placement. */
  isPlacementDue = false;
  /** The early result of a write of a batch; null if the follower does not know it. */
  earlyResultAt: (place: number) => CommandResult | null = () => null;
  readonly #scripts = new Map<string, FakeBehavior[]>();
  readonly #states = new Map<string, FakeState>();
  #regions: readonly string[] = [];
  /** Resolves when the response in transit may arrive. */
  #transit: Promise<void> | null = null;

  constructor(namespace: string, table = new FakeTable()) {
    this.namespace = namespace;
    this.table = table;
  }

  /** Sets the reactions of a replica to successive requests. The last one repeats. */
  script(replica: string, ...acts: FakeBehavior[]): this {
    this.#scripts.set(replica, acts);
    return this;
  }

  /** Sets the state that a replica shows. */
  show(replica: string, state: FakeState): this {
    this.#states.set(replica, state);
    return this;
  }

  /** Holds the response to the next request in transit. Returns how to deliver it. */
  holdResponse(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#transit = promise;
    return resolve;
  }

  /** The replicas in the order in which they were called. */
  get asked(): string {
    return this.calls.map(({ replica }) => replica).join(" ");
  }

  /** The bindings of an edge whose settings name this many replicas. */
  env(replicas = 3, regions = "local"): EdgeBindings {
    this.#regions = regions.split(",").map((region) => region.trim());
    const REPLICA = {
      idFromName: (name: string) => name,
      get: (name: string, options?: DurableObjectNamespaceGetDurableObjectOptions) => {
        if (name.includes("/signpost-"))
          return { fetch: async () => new Response(toBytes({ type: "uninitialised" })) };
        const { locationHint, retry } = options ?? {};
        this.got.push({ name, locationHint, maxRetries: retry?.maxRetries });
        return { fetch: (url: string, init: RequestInit) => this.#fetch(name, url, init) };
      },
    };
    return {
      REPLICAS: String(replicas),
      REGIONS: regions,
      HEARTBEAT_MS: "50",
      ELECTION_MIN_MS: "150",
      ELECTION_MAX_MS: "300",
      REPLICA: REPLICA as object as DurableObjectNamespace,
    };
  }

  async #fetch(name: string, url: string, init: RequestInit): Promise<Response> {
    const [namespace, id = ""] = name.split("/");
    if (namespace !== this.namespace) throw new Error(`${name} is not of ${this.namespace}`);
    const signal = init.signal ?? new AbortController().signal;
    signal.throwIfAborted();
    const { pathname } = new URL(url);
    const replacement = this.respond?.(id, pathname, init) ?? null;
    if (replacement !== null) return replacement;
    const path = `${init.method} ${pathname}`;
    switch (path) {
      case `POST ${replicaPaths.client}`: {
        const bytes = init.body as Uint8Array;
        const batch = fromBytes<ClientBatch>(bytes);
        if (batch.version !== 2) return new Response("version?", { status: 400 });
        if (batch.describe === true) return this.#describe(id, signal);
        if (batch.report !== undefined) this.counts.push(batch.report);
        const size = batch.requests.length;
        if (size > 0) this.batches.push({ size, bytes: bytes.byteLength, atMs: Date.now() });
        const transit = size > 0 ? this.#transit : null;
        if (transit !== null) this.#transit = null;
        const response = await this.#client(id, batch, signal);
        await transit;
        return response;
      }
      case `POST ${replicaPaths.checkLeader}`:
        this.pokes.push(id);
        return this.statuses.has(id) ? this.#status(id, signal) : this.#poked(id, signal);
      case `GET ${replicaPaths.status}`:
        return this.#status(id, signal);
      case `POST ${replicaPaths.transfer}`: {
        const { to } = fromBytes<LeadershipTransferRequest>(init.body as ArrayBuffer);
        if (this.transfer === null) throw new Error(`replica ${id} is dead`);
        return new Response(toBytes(this.transfer(id, to)));
      }
      case `POST ${replicaPaths.members}`: {
        const { change, ifMembersIndex } = fromBytes<MembershipChangeRequest>(
          init.body as ArrayBuffer,
        );
        if (this.change === null) throw new Error(`replica ${id} is dead`);
        return new Response(toBytes(this.change(id, change, ifMembersIndex)));
      }
      case `POST ${replicaPaths.rebuild}`: {
        const { epoch } = fromBytes<RebuildRequest>(init.body as ArrayBuffer);
        if (this.rebuild === null) throw new Error(`replica ${id} is dead`);
        return new Response(toBytes(this.rebuild(id, epoch)));
      }
      case `POST ${replicaPaths.retire}`: {
        const { epoch } = fromBytes<RetireRequest>(init.body as ArrayBuffer);
        this.retired.push(`${id} for ${epoch}`);
        return this.#status(id, signal);
      }
      default:
        throw new Error(`a replica has no ${path}`);
    }
  }

  async #client(id: string, sent: ClientBatch, signal: AbortSignal): Promise<Response> {
    const { version, requests, canConfirm = false } = sent;
    for (const request of requests) this.calls.push({ replica: id, request });
    if (this.calls.length > maxCalls) return hang(signal);
    const {
      term = 1,
      epoch = this.epoch,
      last = null,
      voters = null,
      ms = 0,
      ...named
    } = this.#states.get(id) ?? {};
    await passed(this.latencyMs + ms, signal);
    const act = this.#next(id);
    const script = this.#scripts.get(id) ?? [];
    if (requests.length > 0 && script.length > 1) script.shift();
    const apply = (): ClientResult[] => requests.map((request) => this.table.execute(request));
    const answer = (results: ClientResult[], role = "leader"): Response => {
      const { isPlacementDue } = this;
      this.isPlacementDue = false;
      const batch: ClientBatchResult = {
        version,
        results,
        servedBy: { replica: id, region: this.#regionOf(id), role, term, epoch, ...named },
        sequence: this.table.sequence,
        revision: this.table.revision,
        ...(isPlacementDue ? { isPlacementDue } : {}),
        ...(last === null ? {} : { last: { term: asTerm(1), index: asIndex(last) } }),
        ...(canConfirm && voters !== null
          ? {
              claim: {
                ...(role === "leader" && last === null ? { term } : {}),
                epoch,
                quorumGroups: voters,
              },
            }
          : {}),
      };
      return new Response(toBytes(batch));
    };
    const all = (result: ClientResult): ClientResult[] => requests.map(() => result);
    const unlessRead = (result: ClientResult): ClientResult[] =>
      requests.map((request) => (request.type === "get" ? this.table.execute(request) : result));
    const notLeader: ClientResult = { type: "notLeader", leader: null };
    switch (act) {
      case "leads":
        return answer(apply());
      case "follows":
        return answer(all(notLeader), "follower");
      case "shows":
        return answer(
          requests.map((request) =>
            hasConsistencyLevel(request) || isBoundedRead(request)
              ? this.table.execute(request)
              : notLeader,
          ),
          "follower",
        );
      case "sleeps":
        return answer(canConfirm ? apply() : all(notLeader), "follower");
      case "knows results":
        return answer(
          requests.map(({ type }, place) =>
            type === "outcome" ? { type, result: this.earlyResultAt(place) } : notLeader,
          ),
          "follower",
        );
      case "is dead":
        throw new Error(`replica ${id} is dead`);
      case "hangs":
        return hang(signal);
      case "has no group": {
        if (sent.isMissing === true) this.emptyStateBatches.push(requests.length);
        const host = { referredVoters: () => null, region: this.#regionOf(id) } as EmptyReplicaHost;
        const served = await new WithoutGroup(id, host).execute(sent);
        return new Response(toBytes({ version, ...served }));
      }
      case "drops":
        return answer(all({ type: "dropped" }));
      case "is unsure":
        return answer(all({ type: "unknown" }));
      case "expires":
        return answer(unlessRead({ type: "expired" }));
      case "is at it":
        return answer(unlessRead({ type: "inFlight" }));
      case "is full":
        return answer(unlessRead({ type: "storageFull" }));
      case "applies, then breaks":
        apply();
        throw new Error("Network connection lost.");
      case "applies, then hangs":
        apply();
        return hang(signal);
      case "applies, then is unsure":
        apply();
        return answer(all({ type: "unknown" }));
      case "refuses":
        // The edge must use the HTTP status, whatever the body contains.
        return new Response(answer(all(believable)).body, { status: 400 });
      case "babbles":
        return new Response("<html>");
      case "says nothing":
        return answer([]);
      default: {
        const [, leader] = /^follows (.+)$/.exec(act) ?? [];
        if (leader !== undefined) return answer(all({ type: "notLeader", leader }), "follower");
        const [, laterMs] = /^hangs, and applies after (\d+) ms$/.exec(act) ?? [];
        if (laterMs === undefined) throw new TypeError(`nobody knows how a replica "${act}"`);
        setTimeout(apply, Number(laterMs));
        return hang(signal);
      }
    }
  }

  #regionOf(id: string): string {
    return this.#regions[(Number(id) - 1) % this.#regions.length]!;
  }

  /** The next reaction of a replica. */
  #next(id: string): FakeBehavior {
    return this.choose?.(id) ?? this.#scripts.get(id)?.[0] ?? "is dead";
  }

  async #poked(id: string, signal: AbortSignal): Promise<Response> {
    await passed(this.latencyMs, signal);
    const act = this.#next(id);
    if (/^(?:is dead|refuses|babbles|says nothing|applies, then breaks)$/.test(act)) {
      throw new Error(`replica ${id} cannot be reached`);
    }
    if (/hangs/.test(act)) return hang(signal);
    if (act === "has no group") return new Response(toBytes({ type: "uninitialised" }));
    const leads = /^(?:leads|drops|expires|is at it|is full)$/.test(act);
    const leader = leads ? id : (/^follows (.+)$/.exec(act)?.[1] ?? null);
    return new Response(toBytes(statusOf(id, leads ? "leader" : "follower", leader)));
  }

  async #describe(id: string, signal: AbortSignal): Promise<Response> {
    const status = await this.#statusOf(id, signal);
    const description = { status, metrics: idleMetrics(this.asleep.has(id)) };
    return new Response(toBytes({ version: 2, results: [], description }));
  }

  async #status(id: string, signal: AbortSignal): Promise<Response> {
    return new Response(toBytes(await this.#statusOf(id, signal)));
  }

  async #statusOf(id: string, signal: AbortSignal): Promise<StatusResult> {
    await passed(this.latencyMs, signal);
    const status = this.statuses.get(id);
    if (status === undefined && this.#scripts.get(id)?.[0] === "has no group")
      return { type: "uninitialised" };
    if (status === undefined) throw new Error(`replica ${id} is dead`);
    return status === "hangs" ? hang(signal) : status;
  }
}

/** The status of a replica in term 1. */
export const statusOf = (
  id: string,
  role: string,
  leader: string | null,
): StatusResult & { type: "status" } => ({
  type: "status",
  id,
  region: "local",
  role,
  term: 1,
  leader,
  commitIndex: 1,
  lastApplied: 1,
  firstLogIndex: 1,
  lastLogIndex: 1,
  logBytes: 0,
  revision: 0,
  stateHash: "",
  diverged: false,
  members: votersNamed(["1", "2", "3"]),
  membersIndex: 0,
  nextId: "4",
  epoch: 1,
  lastLogTerm: 1,
});

/** Voters as replicas report them. */
export const votersNamed = (ids: readonly string[], region = "local"): MemberStatus[] =>
  ids.map((id) => ({ id, region, role: "voter", replaces: null }));

const believable: ClientResult = { type: "put", created: true, revision: 1 };

/**
 * An edge that calls so often is in a loop. Further calls get no response, so that time can pass.
 */
const maxCalls = 10_000;

function hang(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    const stop = (): void => reject(signal.reason as Error);
    if (signal.aborted) stop();
    else signal.addEventListener("abort", stop);
  });
}

async function passed(ms: number, signal: AbortSignal): Promise<void> {
  if (ms === 0) return;
  await Promise.race([new Promise((resolve) => setTimeout(resolve, ms)), hang(signal)]);
}
