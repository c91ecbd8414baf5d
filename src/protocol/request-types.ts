/** The properties of each type of request that decide how it reaches a replica, and the results that it can have. */
import {
  type BoundedRead,
  type ClientRequest,
  type ClientResult,
  hasConsistencyLevel,
  type StateRead,
} from "./client.ts";

interface RequestType {
  /** A `stateRead` is evaluated on the applied state alone. */
  readonly kind: "write" | "stateRead" | "otherRead";
  /** The types of its results, apart from errors that any request can get, and from the refusal of a write. */
  readonly results: readonly ClientResult["type"][];
  /** Set if it can share a call with other requests. */
  readonly isBatchable?: true;
  /** Set for a read of state that changes without a new revision. No bookmark shows whether a replica or a cache has it. */
  readonly lacksRevision?: true;
  /** Set for a write that cannot store anything in an empty namespace. */
  readonly needsData?: true;
}

const [write, stateRead, otherRead] = ["write", "stateRead", "otherRead"] as const;
const [isBatchable, lacksRevision, needsData] = [true, true, true] as const;

/** An `openPiece` gets these too, if an earlier attempt of its request has ended the piece. */
const pieceEnds = ["pieceEnded", "wrongCount", "keysReplaced"] as const;

const requestTypes = {
  get: { kind: stateRead, results: ["value", "absent"], isBatchable },
  list: { kind: stateRead, results: ["listed"], isBatchable },
  count: { kind: stateRead, results: ["counted"], isBatchable },
  query: { kind: stateRead, results: ["transaction"], isBatchable },
  lease: { kind: stateRead, results: ["leaseFound", "noLease"], isBatchable, lacksRevision },
  retention: { kind: stateRead, results: ["retention", "history"], lacksRevision },
  openView: { kind: otherRead, results: ["viewOpened"] },
  page: { kind: otherRead, results: ["page", "noView"] },
  part: { kind: otherRead, results: ["part", "noPart"] },
  readIndex: { kind: otherRead, results: ["index"] },
  put: { kind: write, results: ["put", "mismatch"], isBatchable },
  delete: { kind: write, results: ["deleted", "mismatch"], isBatchable, needsData },
  deleteRange: { kind: write, results: ["rangeDeleted"], needsData },
  transaction: { kind: write, results: ["transaction"], isBatchable },
  grant: { kind: write, results: ["lease"], isBatchable },
  keepAlive: { kind: write, results: ["lease"], isBatchable, needsData },
  revoke: { kind: write, results: ["revoked"], isBatchable, needsData },
  acquireLock: { kind: write, results: ["locked", "mismatch"], isBatchable },
  renewLock: { kind: write, results: ["lease", "mismatch"], isBatchable, needsData },
  // Up to release 0.7, a transaction can have stored the result for an Idempotency-Key.
  releaseLock: {
    kind: write,
    results: ["deleted", "mismatch", "transaction"],
    isBatchable,
    needsData,
  },
  stage: { kind: write, results: ["staged"] },
  restore: { kind: write, results: ["restored"] },
  openPiece: {
    kind: write,
    results: ["pieceBegun", "wrongPiece", "restoreFinished", "otherRestore", ...pieceEnds],
  },
  stageKeys: { kind: write, results: ["staged"] },
  endPiece: { kind: write, results: pieceEnds },
  discardRestore: { kind: write, results: ["restoreDiscarded"] },
  retain: { kind: write, results: ["retained"] },
  createNamespace: { kind: write, results: ["namespaceCreated"] },
  deleteNamespace: { kind: write, results: ["namespaceDeleted"] },
} as const satisfies Record<Exclude<ClientRequest["type"], "outcome">, RequestType>;

export type RequestTypes = typeof requestTypes;

/** A type without a row, as from a later release, gets no shortcut. */
const otherType: RequestType = { kind: write, results: [] };

export const propertiesOf = ({ type }: Pick<ClientRequest, "type">): RequestType =>
  (requestTypes as Partial<Record<string, RequestType>>)[type] ?? otherType;

/** True if an edge can confirm a request: a linearizable read of the applied state alone. */
export const isConfirmable = (request: ClientRequest): request is StateRead =>
  propertiesOf(request).kind === stateRead && !hasConsistencyLevel(request);

export const isBoundedRead = (request: ClientRequest): request is BoundedRead =>
  isConfirmable(request) && request.accepts !== undefined;
