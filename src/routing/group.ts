/**
 * The door of `routing`: all that an endpoint needs to reach a namespace. A `Group` sends typed requests, and the functions
 * below it tell what the isolate has learned from earlier responses. Routes, attempts, calls and that knowledge stay behind it.
 */
import type { Context } from "hono";
import type { EdgeBindings } from "../base/bindings.ts";
import type { Deadline } from "../base/deadline.ts";
import type { ExecutionOptions, RequestDraft } from "../base/draft.ts";
import { Problem } from "../base/problem.ts";
import type { Region } from "../base/regions.ts";
import {
  type Executed,
  namespaceNotFound,
  type Redirected,
  refuseCreation,
  type ResultOf,
} from "../base/result.ts";
import type { MemberWithStatus, Needed } from "../base/statuses.ts";
import type { ReplicaDescription, StateRead } from "../protocol/client.ts";
import type { StatusResult } from "../protocol/management.ts";
import type { ClientCounts } from "../protocol/metrics.ts";
import type { Settings } from "../protocol/settings.ts";
import { systemNamespace } from "../protocol/limits.ts";
import type { Member } from "../raft/types.ts";
import { readCacheOf } from "./cache/read-cache.ts";
import {
  accountLimitOf,
  canReplicasRun,
  outageCodes,
  withAccountLimit,
} from "./calls/account-limit.ts";
import { sendClientBatch } from "./calls/client-batch.ts";
import {
  type CreationOptions,
  type GroupClientOptions,
  inside,
  type NamespaceCreator,
  ReplicaGroupClient,
} from "./calls/client.ts";
import { connectionsOf } from "./calls/connections.ts";
import { manage, type ManagementCalls } from "./calls/management.ts";
import { refusedSecretSince } from "./calls/refused-secret.ts";
import type { RequestContext } from "./calls/request-context.ts";
import {
  checkLeader,
  describeReplica,
  fetchStatus,
  peekStatus,
  type StatusCall,
} from "./calls/status.ts";
import { emptyBatch, send } from "./calls/transport.ts";
import { bootstrapRegistry } from "./discovery/bootstrap.ts";
import { existenceOf, fetchMemberStatuses, isNotFound, surveyOf } from "./discovery/members.ts";
import { confirmNoGroup } from "./discovery/no-group.ts";
import { execute } from "./execute.ts";
import { accountLimitSince, type CallError, hasMixedReleasesSince } from "./known/call-errors.ts";
import { findKnownGroup, knownGroupOf } from "./known/known-group.ts";
import type { KnownLeader } from "./known/known-leader.ts";
import type { UnreportedRequests } from "./known/request-counts.ts";
import { accountLimitIn } from "../protocol/platform-errors.ts";

/** Creates the namespace of a write that needs it. */
export type Creator = NamespaceCreator<Group>;

export interface GroupOptions extends Omit<
  GroupClientOptions,
  "creator" | "connections" | "known" | "errors" | "creation" | "isPreemptible"
> {
  /** Left out if the group exists, even if its namespace was deleted, and for the registry, whose first write creates it. */
  readonly creator?: Creator | null;
  /** The HTTP request whose connections the calls share. By default, only the platform limits the open calls. */
  readonly servedIn?: Context;
}

export interface MembersOptions {
  /** The call to each replica. The default wakes it. After `peek`, which does not, an evicted follower names no leader. */
  readonly ask?:
    | keyof typeof statusCalls
    | ((id: string, deadline: Deadline) => Promise<StatusResult>);
  /** The default is `all`. */
  readonly needed?: Needed | undefined;
  /** True if a namespace that does not exist is an error. */
  readonly mustExist?: boolean;
}

const statusCalls = { wake: fetchStatus, peek: peekStatus, checkLeader } as const;

/** Routing recognises `refuseCreation`, and so spares a write that may not create its namespace the preparations. */
const toInner = (creator: Creator | null): NamespaceCreator | null =>
  creator === null || creator === refuseCreation
    ? (creator as typeof refuseCreation | null)
    : (client, wasDeleted, deadline) => creator(new Group(client), wasDeleted, deadline);

/** One namespace as one request sees it. */
export class Group {
  readonly env: EdgeBindings;
  readonly namespace: string;
  readonly settings: Settings;
  /** What the groups of one request share. */
  readonly request: Pick<RequestContext, "checkClient" | "effects" | "timing" | "waitUntil">;
  readonly [inside]: ReplicaGroupClient;

  constructor(client: ReplicaGroupClient) {
    this[inside] = client;
    this.env = client.env;
    this.namespace = client.namespace;
    this.settings = client.settings;
    this.request = client.request;
  }

  /** Endpoints use `openGroup` instead, which checks the rights of the client. */
  static open(
    env: EdgeBindings,
    namespace: string,
    { creator = null, servedIn, ...options }: GroupOptions = {},
  ): Group {
    const connections = servedIn && { connections: connectionsOf(servedIn) };
    const all = { ...options, ...connections, creator: toInner(creator) };
    return new Group(new ReplicaGroupClient(env, namespace, all));
  }

  /**
   * Returns a group for a part of an operation that has begun. It does not check the token of the client again.
   *
   * @param timing only if that part is the client's request itself.
   */
  ofNamespace(
    namespace: string,
    creator: Creator | null = null,
    timing: RequestContext["timing"] = null,
  ): Group {
    return new Group(this[inside].ofNamespace(namespace, toInner(creator), timing));
  }

  /** The same group, for the rest of an operation that must not stop if its token expires or is revoked. */
  get forCompletion(): Group {
    return new Group(this[inside].forCompletion);
  }

  /** The same group, for calls that may create its replicas. */
  forCreation(creation: CreationOptions): Group {
    return new Group(this[inside].with({ creation }));
  }

  // Requests

  /**
   * Executes a read or a write, such as `get`, `list`, `put` or `transaction`. protocol/request-types.ts has the results of each.
   *
   * @param replica the only replica to ask. If it cannot serve the request and knows the leader, the result is `redirected`.
   * @throws Problem if the request has no result in time. Its outcome tells whether a write may have taken effect.
   */
  execute<Draft extends RequestDraft>(
    draft: Draft,
    options: ExecutionOptions,
  ): Promise<Executed<ResultOf<Draft>>>;
  execute<Draft extends RequestDraft>(
    draft: Draft,
    options: ExecutionOptions,
    replica: string | null,
  ): Promise<Executed<ResultOf<Draft> | Redirected>>;
  execute(
    draft: RequestDraft,
    options: ExecutionOptions,
    replica: string | null = null,
  ): Promise<Executed> {
    return execute(this[inside], draft, options, replica);
  }

  /**
   * Finds the members, and fetches their statuses in parallel.
   *
   * @param timeoutMs the time for each call. Below `statusTimeoutMs`, all calls share it.
   */
  members(
    timeoutMs: number,
    { ask = "wake", needed, mustExist }: MembersOptions = {},
  ): Promise<MemberWithStatus[]> {
    const call: StatusCall =
      typeof ask === "string" ? statusCalls[ask] : (_, id, deadline) => ask(id, deadline);
    const fetching = fetchMemberStatuses(this[inside], timeoutMs, call, needed);
    if (!mustExist) return fetching;
    return fetching.then((members) => {
      if (this.isNotFoundIn(members)) throw namespaceNotFound(this.namespace);
      return members;
    });
  }

  /** Returns the status of one replica with its metrics, without waking it. */
  status(
    id: string,
    deadline: Deadline,
    more?: { readonly withTop: true },
  ): Promise<ReplicaDescription> {
    return describeReplica(this[inside], id, deadline, more);
  }

  /** Returns the status of a replica, and makes it check its deadlines, since its alarm may be late. */
  checkLeader(id: string, deadline: Deadline): Promise<StatusResult> {
    return checkLeader(this[inside], id, deadline);
  }

  /** Returns the number of keys at a replica, without waking it; null if it does not respond, or names none. */
  async countKeys(id: string, deadline: Deadline): Promise<number | null> {
    const options = { describe: true, countKeys: true };
    const batch = await sendClientBatch(this[inside], id, [], deadline, options).catch(() => null);
    return batch?.description?.keys ?? null;
  }

  /**
   * Sends a call that checks or changes the group, such as `members` or `transfer`, to one replica.
   *
   * @param via another member that passes the call on.
   */
  manage<Name extends keyof ManagementCalls>(
    id: string,
    name: Name,
    request: Omit<ManagementCalls[Name][0], "version">,
    deadline: Deadline,
    via?: string,
  ): Promise<ManagementCalls[Name][1]> {
    return manage(this[inside], id, name, request, deadline, via);
  }

  /** Gives counts of clients to a replica. Without one, or if that fails, the usual reports of this isolate carry them. */
  async reportClients(
    id: string | undefined,
    clients: readonly (readonly [region: string, counts: ClientCounts])[],
    deadline: Deadline,
  ): Promise<void> {
    const report = { id: crypto.randomUUID(), requests: [], clients };
    try {
      if (id !== undefined) return await send(this[inside], emptyBatch(id, deadline, { report }));
    } catch {
      // The call has logged its error.
    }
    for (const [region, counts] of clients)
      this[inside].known.requests.recordClient(region as Region, counts);
  }

  // Existence

  /** Judges the result of `members`. Before a `missing` namespace is created, the registry must agree. */
  existenceIn(members: readonly MemberWithStatus[]): "exists" | "missing" | "deleted" {
    return existenceOf(this[inside], members);
  }

  /** True if a request that only shows the namespace, and does not ask the registry, reports it as not found. */
  isNotFoundIn(members: readonly MemberWithStatus[]): boolean {
    return isNotFound(this[inside], members);
  }

  /** True if each of these members has responded without a group. */
  areAllEmpty(members: readonly MemberWithStatus[]): boolean {
    const survey = surveyOf(this[inside], members);
    return survey.verdict(members.map(({ member }) => member)) === "allEmpty";
  }

  /**
   * Asks every replica that the namespace may ever have had.
   *
   * @param recorded the members in the bootstrap record; empty without one.
   * @returns the highest id that may have an object now; null if the namespace may have a group.
   */
  confirmNoGroup(recorded: readonly Member[], deadline: Deadline): Promise<number | null> {
    return confirmNoGroup(this[inside], recorded, deadline);
  }

  /** Creates the group of the registry, unless it exists. */
  bootstrapRegistry(deadline: Deadline): Promise<unknown> {
    return bootstrapRegistry(this[inside], deadline);
  }

  // What earlier responses have shown. It may be outdated.

  get voters(): readonly Member[] {
    return this[inside].voters;
  }

  /** The members that the group gets if it is created now. */
  get initialMembers(): readonly Member[] {
    return this[inside].members;
  }

  /** The regions of the replicas of a new group, in turn. */
  get initialRegions(): readonly string[] {
    return this[inside].initialRegions;
  }

  /** The revision of the last deletion; 0 without one. */
  get deletedAt(): number {
    return this[inside].known.leader.deletedAt;
  }

  get newestRevision(): number {
    return Math.max(0, ...this[inside].known.shownStates.values().map(({ revision }) => revision));
  }

  /** The newest sequence number, as a floor for writes; null before the first response. */
  get sequence(): number | null {
    return this[inside].known.sequence;
  }

  /** True if the registry has said that REGIONS has changed since the store began. */
  get haveRegionsChanged(): boolean {
    return this[inside].ofNamespace(systemNamespace).known.changedEntries.length > 0;
  }

  /** The same object for all requests, until the isolate forgets the namespace. */
  get cacheKey(): WeakKey {
    return this[inside].known;
  }

  /** True if this request may wait for a call of another one, and the other way round. */
  get canBatch(): boolean {
    return this[inside].canBatch;
  }

  /** False if no majority can run before an operator acts, so that a retry is useless. */
  get canRun(): boolean {
    return canReplicasRun(this[inside]);
  }

  /** Cloudflare's message if a limit of the account stops the group; otherwise null. */
  get accountLimit(): string | null {
    return accountLimitOf(this[inside]);
  }

  contactWith(id: string): Contact {
    const { errors, health } = this[inside];
    return { error: errors.lastOf(id), isLeftOut: health.isLeftOut(id), relay: health.relayTo(id) };
  }
}

/** How the calls to one replica have fared. */
export interface Contact {
  /** The last error since the group was opened. */
  readonly error: CallError | null;
  /** True if the replica was too slow for the creation of its group. */
  readonly isLeftOut: boolean;
  /** The member that passes calls on to it; null if they go directly. */
  readonly relay: string | null;
}

/** The last deletion of a namespace that the isolate has heard of. */
export type LastDeletion = Pick<KnownLeader, "deletedAt" | "observeRecordedDeletion">;

export const lastDeletionOf = (env: EdgeBindings, namespace: string): LastDeletion =>
  knownGroupOf(env, namespace).leader;

/** Returns the result of a read from the cache of the isolate, with its age, however old it is; null if there is none. */
export function peekCache<Read extends StateRead>(
  env: EdgeBindings,
  namespace: string,
  read: Read,
  timerDueMs?: number,
): { readonly result: ResultOf<Read>; readonly stalenessMs: number } | null {
  const cache = readCacheOf(knownGroupOf(env, namespace));
  return cache.peek(read, timerDueMs) as ReturnType<typeof peekCache<Read>>;
}

/** Like `Group.sequence`, but undefined for a namespace that the isolate has not used. */
export const sequenceOf = (env: EdgeBindings, namespace: string): number | null | undefined =>
  findKnownGroup(env, namespace)?.sequence;

/**
 * Returns the counts of requests that the next call reports to a replica.
 *
 * @param mayAdd false for a request that must not make the isolate forget another namespace.
 */
export const requestCountsOf = (
  env: EdgeBindings,
  namespace: string,
  { mayAdd }: { readonly mayAdd: boolean },
): Pick<UnreportedRequests, "record" | "recordClient"> | undefined =>
  (mayAdd ? knownGroupOf : findKnownGroup)(env, namespace)?.requests;

/** Returns true once after a replica has asked for a review of the placement. */
export const takePlacementDue = (env: EdgeBindings, namespace: string): boolean =>
  findKnownGroup(env, namespace)?.takePlacementDue() === true;

/** Describes a limit of the account that `error` shows, or a refusal of this Worker's secret since a time; otherwise null. */
export const lastingCauseOf = (error: Problem, env: EdgeBindings, sinceMs: number): string | null =>
  accountLimitIn(error) ?? refusedSecretSince(env, sinceMs);

const incomplete = "the deployment is not complete";

/**
 * Adds the cause to the problem of a request during which a call has met a limit, a refusal of the secret or mixed releases. A
 * request with several steps describes its failure in its own words, which leave that cause out.
 */
export function explainOutage(error: Error, env: EdgeBindings, startMs: number): Error {
  if (!(error instanceof Problem)) return error;
  const limit = accountLimitSince(env, startMs);
  if (limit !== null) return withAccountLimit(error, limit, env.REPLICA_URLS === undefined);
  const { code, message, outcome, headers, extra } = error;
  const isMixed = hasMixedReleasesSince(env, startMs) && !message.includes(incomplete);
  const cause =
    refusedSecretSince(env, startMs) ??
    (isMixed ? `${incomplete}, and the old release is not compatible with the new one` : null);
  if (cause === null || !outageCodes.has(code)) return error;
  return new Problem(code, `${cause}: ${message}`, { outcome, headers, extra });
}
