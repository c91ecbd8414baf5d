import type { Region } from "../../base/regions.ts";

/** A batcher, as an edge has chosen it. */
export interface BatcherAddress {
  readonly region: Region;
  /** From 0. */
  readonly index: number;
  /** The number of batchers in the region among which the edge has chosen. */
  readonly count: number;
}

/** Tells an edge which batchers to choose from now on. */
export interface BatcherAdvice {
  /** The number of batchers in the region; 0 if the edge should call the replicas again. */
  readonly count: number;
  /** See ClientBatchResult. */
  readonly demand: number;
}
