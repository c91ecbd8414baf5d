/** The call of an edge to a batcher. It carries one attempt of one request. */
import type { Caller } from "../../protocol/caller.ts";
import type { ClientRequest } from "../../protocol/client.ts";
import type { EdgeMetrics } from "../../protocol/metrics.ts";
import type { Member } from "../../raft/types.ts";
import type { Attempt } from "../attempt.ts";
import type { BatcherAddress, BatcherAdvice } from "../known/batcher-address.ts";

/** During a deployment, an edge can meet a batcher of another release. A batcher refuses other versions with 400. */
export const batcherVersion = 1;

export interface BatcherRequest {
  readonly version: number;
  readonly namespace: string;
  readonly batcher: BatcherAddress;
  /** Null only asks for the sequence number that the batcher knows. */
  readonly request: ClientRequest | null;
  readonly caller?: Caller;
  /** The edge's wall clock, as Unix time in ms. */
  readonly sentMs: number;
  /** The time from `sentMs` after which the batcher no longer sends the request, in ms. */
  readonly holdMs: number;
  /** The further time for which the batcher waits for a call that it has sent, in ms. */
  readonly graceMs?: number;
  /** The leader that the edge knows, which saves a new batcher the calls of a search. */
  readonly leader?: { readonly id: string; readonly term: number };
  /** The current voters of a group that has moved. A new batcher would wait for the cold starts of the entry replicas. */
  readonly voters?: readonly Member[];
  /** The batcher accepts the report only if a replica responds to the request. */
  readonly report?: EdgeMetrics;
}

export interface BatcherResponse {
  readonly attempt: Attempt;
  /** Left out if the batcher knows nothing about the load. */
  readonly advice?: BatcherAdvice;
  /** Set if the batcher reaches no voter, or has got the call too late for a result. The edge may reach the voters on another way. */
  readonly isCutOff?: true;
  /** See ClientBatchResult. */
  readonly isPlacementDue?: true;
  /** Set if the batcher has been refusing requests of this kind for a while. */
  readonly isOverloadLasting?: true;
}
