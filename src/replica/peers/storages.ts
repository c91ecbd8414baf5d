/**
 * Detects replicas that have lost their storage (docs/internals/raft-rules.md, M13). Each replica draws a
 * random storage id when it joins, and sends it with each request and response. Requests also have
 * all ids that their sender knows.
 *
 * Invariant: a replica stores the first id that it learns of each peer, keeps it until the peer's
 * removal is committed, and refuses that peer with any other id. A peer with another id has
 * forgotten its votes and entries, so counting it could elect two leaders or lose a committed
 * entry.
 */

import {
  type DamageFinding,
  earlierStorage,
  lostStorage,
  type PeerRequest,
  type PeerResponse,
  type ReplicaStorage,
  type StorageId,
} from "../../protocol/peer.ts";
import { isRemoved, removalNoticeFor } from "../../raft/membership.ts";
import type { Configuration, NodeId, RemovalNotice } from "../../raft/types.ts";
import type { ReplicaIdentity } from "../object/identity.ts";
import { readMeta, writeMeta } from "../object/meta.ts";
import type { Departure } from "../object/removal.ts";
import type { SqlDatabase } from "../ports.ts";

export interface PeerStoragesPorts {
  readonly sql: SqlDatabase;
  /** The newest configuration that is known to be committed. */
  readonly committed: () => Configuration;
  /** Called for each response of a peer that has lost its storage. */
  readonly onPeerLost: (peer: NodeId, finding?: DamageFinding) => void;
  /** Called when a peer responds that this replica has lost its storage. */
  readonly onLost: (departure: Departure) => void;
}

export const newStorageId = (): StorageId =>
  Math.max(earlierStorage + 1, crypto.getRandomValues(new Uint32Array(1))[0]!);

/**
 * Returns what the receiver of a request has to store, if the sender knows it with another storage.
 *
 * @param own null for an object without storage.
 */
export function departureIfLost(request: PeerRequest, own: StorageId | null): Departure | null {
  const known = storageIn(request, request.to);
  return known === undefined || known === own ? null : departureFrom(request);
}

/**
 * The departure of a receiver that cannot be a member of the sender's group. The next request has
 * the present members.
 */
export const departureFrom = ({ members, to }: PeerRequest): Departure => ({
  members: members.filter(({ id }) => id !== to),
  nextId: 0,
  isLost: true,
});

const storageIn = ({ storages }: PeerRequest, replica: NodeId): StorageId | undefined =>
  storages?.find(([id]) => id === replica)?.[1];

/** The storage ids of this replica and its peers. */
export class PeerStorages {
  readonly own: StorageId;
  readonly #id: NodeId;
  readonly #ports: PeerStoragesPorts;
  /**
   * The stored ids of the peers; null until they are needed. An instance that only serves reads
   * thus never pays for reading the row.
   */
  #stored: ReadonlyMap<NodeId, StorageId> | null = null;
  /** Peers that have responded with another storage. */
  readonly #lostPeers = new Set<NodeId>();

  constructor({ id, storage = earlierStorage }: ReplicaIdentity, ports: PeerStoragesPorts) {
    this.own = storage;
    this.#id = id;
    this.#ports = ports;
  }

  /** The ids of this replica and of the peers that it knows. */
  get all(): ReplicaStorage[] {
    return [[this.#id, this.own], ...this.#known];
  }

  /** The fields of a request to a peer. */
  fieldsFor(to: NodeId): Pick<PeerRequest, "storages" | "remaining"> {
    const storages = this.all;
    return this.#lostPeers.has(to)
      ? { storages, remaining: this.remainingWithout(to) }
      : { storages };
  }

  /**
   * False if the sender has lost its storage. Otherwise this replica learns what the sender knows.
   */
  acceptsRequest(request: PeerRequest): boolean {
    if (this.#isLost(request.from, storageIn(request, request.from))) return false;
    this.learn(request.storages ?? []);
    return true;
  }

  /** False if the responder or this replica has lost its storage. */
  acceptsResponse(from: NodeId, { storage, remaining, finding }: PeerResponse): boolean {
    if (remaining !== undefined) {
      this.#ports.onLost({ ...remaining, isLost: true });
      return false;
    }
    if (this.#isLost(from, storage)) {
      this.#lostPeers.add(from);
      this.#ports.onPeerLost(from, finding);
      return false;
    }
    if (storage !== undefined) this.learn([[from, storage]]);
    return true;
  }

  remainingWithout(peer: NodeId): RemovalNotice {
    return removalNoticeFor(this.#ports.committed(), peer);
  }

  /** @param storage is undefined if the peer has named none, as a removed member does. */
  #isLost(peer: NodeId, storage: StorageId | undefined): boolean {
    if (storage === undefined) return false;
    return storage === lostStorage || storage !== (this.#known.get(peer) ?? storage);
  }

  /**
   * Stores the ids of peers that have no known id yet, and forgets removed members. Writes only if
   * something changes.
   */
  learn(storages: readonly ReplicaStorage[]): void {
    const unknown = storages.filter(([id]) => id !== this.#id && !this.#known.has(id));
    const learnt = this.#unremoved(unknown);
    const kept = this.#unremoved(this.#known);
    if (learnt.length === 0 && kept.length === this.#known.size) return;
    const all = [...kept, ...learnt];
    writeMeta(this.#ports.sql, "storages", all);
    this.#stored = new Map(all);
  }

  #unremoved(storages: Iterable<ReplicaStorage>): ReplicaStorage[] {
    const committed = this.#ports.committed();
    return [...storages].filter(([id]) => !isRemoved(committed, id));
  }

  get #known(): ReadonlyMap<NodeId, StorageId> {
    return (this.#stored ??= new Map(readMeta<ReplicaStorage[]>(this.#ports.sql, "storages")));
  }
}
