/**
 * The inside of a `Group` (group.ts), which is one namespace as one request sees it: its members, its settings and the region of
 * the client. The calls to its replicas are functions that take this class, and end in transport.ts.
 *
 * `request` has what the calls share with those to other namespaces. `known` has what outlives the request: all clients of a
 * namespace in this isolate share it.
 */
import type { Caller } from "../../protocol/caller.ts";
import type { ClientBatchResult } from "../../protocol/client.ts";
import type { Member } from "../../raft/types.ts";
import { jurisdictionOf, systemNamespace } from "../../protocol/limits.ts";
import type { BootstrapRecord } from "../../protocol/management.ts";
import { anyRegion, type Settings } from "../../protocol/settings.ts";
import { checkJurisdiction, type EdgeBindings, ownUrlOf, settingsOf } from "../../base/bindings.ts";
import type { Deadline } from "../../base/deadline.ts";
import type { RequestTiming } from "../../base/timing.ts";
import { canWakeOtherRequests } from "../../base/runtime-flags.ts";
import { regionsNear } from "../../base/first-regions.ts";
import { CallErrors } from "../known/call-errors.ts";
import { type KnownGroup, knownGroupOf } from "../known/known-group.ts";
import type { ReplicaHealth } from "../known/replica-health.ts";
import type { Region } from "../../base/regions.ts";
import type { FirstCalls } from "./first-calls.ts";
import { RequestContext, type RequestOptions } from "./request-context.ts";
import type { CreationResult } from "../../base/result.ts";

/** Creates the namespace of a write that needs it. `wasDeleted`: its group exists. */
export type NamespaceCreator<Client = ReplicaGroupClient> = (
  group: Client,
  wasDeleted: boolean,
  deadline: Deadline,
) => Promise<CreationResult>;

/** What the calls of a client tell a group that may be new. */
export interface CreationOptions {
  /** The replicas with the regions in which the first call creates their objects. They override those of the settings. */
  readonly members?: readonly Member[];
  /** Lets a group that has never had so many members refuse the requests. */
  readonly firstMembers?: number;
}

/** A bootstrap for whose response a write does not wait (docs/internals/edge-rules.md, B8). */
interface OpenBootstrap {
  /** The replica that gets the record first. Batches to it carry the record too, since they can overtake the bootstrap. */
  readonly replica: string;
  readonly record: BootstrapRecord;
  /** True once a replica has joined the group; false if none has confirmed that in time. */
  readonly isConfirmed: Promise<boolean>;
}

export interface GroupClientOptions extends RequestOptions {
  /** Left out for the requests of the store itself. */
  readonly caller?: Caller | undefined;
  /** Left out if the group exists, even if its namespace was deleted, and for the registry, whose first write creates it. */
  readonly creator?: NamespaceCreator | null;
  /** The region of the client; null if it is unknown. A function is called only if the region is needed. */
  readonly clientRegion?: Region | null | (() => Region | null);
  /** The default is the knowledge of the isolate. */
  readonly known?: KnownGroup;
  /** The default counts the errors from now on. */
  readonly errors?: CallErrors;
  readonly creation?: CreationOptions;
}

/** The key under which a `Group` (group.ts) has its client. Code outside of `routing` cannot import it. */
export const inside = Symbol("client");

export class ReplicaGroupClient {
  readonly env: EdgeBindings;
  readonly namespace: string;
  readonly known: KnownGroup;
  readonly health: ReplicaHealth;
  readonly errors: CallErrors;
  readonly request: RequestContext;
  readonly settings: Settings;
  readonly creator: NamespaceCreator | null;
  readonly creation: CreationOptions;
  /** Another request of the isolate can change the URL of this Worker. */
  readonly ownUrl: string | null;
  /** Null unless this request has sent a bootstrap that has not ended. */
  openBootstrap: OpenBootstrap | null = null;
  /** The calls of the newest read or write; null before it, and for the registry. */
  firstCalls: FirstCalls | null = null;
  /** Gets the first response that has replaced the entry replicas by other voters. Nobody waits for the former then. */
  readonly referral = Promise.withResolvers<ClientBatchResult>();
  /** Each is told of the batches of this client that fail. */
  readonly failureListeners = new Set<(id: string, error: unknown) => void>();
  #clientRegion: Region | null | (() => Region | null);
  #members: readonly Member[] | null = null;
  readonly #options: GroupClientOptions;

  constructor(env: EdgeBindings, namespace: string, options: GroupClientOptions = {}) {
    this.#options = options;
    this.env = env;
    this.namespace = namespace;
    this.creator = options.creator ?? null;
    this.request = new RequestContext(options);
    this.#clientRegion = options.clientRegion ?? null;
    this.known = options.known ?? knownGroupOf(env, namespace);
    this.health = this.known.health;
    this.errors = options.errors ?? new CallErrors(env, this.known);
    this.creation = options.creation ?? {};
    this.ownUrl = ownUrlOf(env);
    this.settings = settingsOf(env);
    if (this.settings.remoteReplicas === null) checkJurisdiction(env, namespace);
  }

  /** The region of the client; null if it is unknown. */
  get clientRegion(): Region | null {
    if (typeof this.#clientRegion === "function") this.#clientRegion = this.#clientRegion();
    return this.#clientRegion;
  }

  /** The members that the group gets if it is created now. `voters` has those of an existing group. */
  get members(): readonly Member[] {
    if (this.#members !== null) return this.#members;
    const regions = this.initialRegions;
    this.#members =
      regions === this.settings.regions
        ? this.settings.members
        : this.settings.members.map(({ id }, i) => ({ id, region: regions[i % regions.length]! }));
    return this.#members;
  }

  /** The regions of the replicas of a new group, in turn. */
  get initialRegions(): readonly string[] {
    // Cloudflare chooses the places within a jurisdiction.
    if (jurisdictionOf(this.namespace) !== null) return [anyRegion];
    const isNearClient = this.settings.isPlacementAutomatic && this.namespace !== systemNamespace;
    return isNearClient && this.clientRegion !== null
      ? regionsNear(this.clientRegion)
      : this.settings.regions;
  }

  /**
   * Returns another client, also for another namespace. It serves parts of an operation that has begun, so it
   * does not check the token of the client again.
   *
   * @param timing only for a client that sends the request itself, and no step of its search.
   */
  ofNamespace(
    namespace: string,
    creator: NamespaceCreator | null = null,
    timing: RequestTiming | null = null,
  ): ReplicaGroupClient {
    const options = { ...this.request.shared, creator, clientRegion: this.clientRegion, timing };
    const caller = namespace === this.namespace ? this.caller : undefined;
    return new ReplicaGroupClient(this.env, namespace, { ...options, caller });
  }

  get caller(): Caller | undefined {
    return this.#options.caller;
  }

  /** Returns a client of the same request and namespace, with further options. */
  with(options: Pick<GroupClientOptions, "creation" | "isPreemptible">): ReplicaGroupClient {
    const { env, namespace, known, errors, request } = this;
    const creation = { ...this.creation, ...options.creation };
    const all = { ...this.#options, ...request.shared, known, errors, ...options, creation };
    return new ReplicaGroupClient(env, namespace, all);
  }

  /** Returns a client for the rest of an operation that must not stop if its token expires or is revoked. */
  get forCompletion(): ReplicaGroupClient {
    return this.ofNamespace(this.namespace, this.creator, this.request.timing);
  }

  /** True if a replica sheds calls, and the namespace's own load is the probable cause. */
  isOverloadedAt(id: string): boolean {
    const { load, leader } = this.known;
    return load.isOwnOverload(id, leader.id, this.voters.length);
  }

  /** True if a call may carry requests of other clients: it continues when this client disconnects, and can wake them. */
  get canBatch(): boolean {
    return this.settings.isBatchingEnabled && canWakeOtherRequests && this.request.canOutliveClient;
  }

  /** The voters as far as the isolate knows. */
  get voters(): readonly Member[] {
    const { voters } = this.known;
    return voters.length > 0 ? voters : this.members;
  }

  hasVoter(id: string): boolean {
    return this.voters.some((voter) => voter.id === id);
  }

  /** The replica that usually leads a new group first. Every group of an earlier, smaller `REPLICAS` had it too. */
  get bootstrapReplicaId(): string {
    return this.members[0]!.id;
  }
}
