/**
 * The call with which an edge makes a replica erase deleted data at once, and follows its progress.
 */
import type { clientProtocolVersion } from "./management.ts";

export interface ErasureRequest {
  readonly version: typeof clientProtocolVersion;
  /**
   * A committed log index. The replica erases all values that entries up to this one have deleted
   * or replaced. Further requests with the same index only return the progress.
   */
  readonly index: number;
}

/** The stages of an erasure, in their order. */
export const erasureStages = [
  /** The replica has not applied the entry yet, or an open export still reads old values. */
  "waiting",
  /**
   * The replica keeps deleted values above 1 MiB for up to five minutes, so that their downloads
   * can finish.
   */
  "downloads",
  /** The replica rewrites the blocks that have tombstones and old versions. */
  "tables",
  /** The replica removes values from the stored changes, which serve watches. It also has this stage while it searches the stored responses. */
  "changes",
  /** The replica removes entries from the log. */
  "log",
  "done",
] as const;

export type ErasureStage = (typeof erasureStages)[number];

/**
 * An object that is no member of the group has no data, and responds with `done` and a size of 0.
 */
export interface ErasureProgress {
  readonly stage: ErasureStage;
  readonly storageBytes: number;
  /** In the stage `done`: the expiry of the last stored response that has a value, as Unix time in ms. Left out without one. */
  readonly responsesUntilMs?: number;
}
