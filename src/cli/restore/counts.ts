import { formatKeys } from "../terminal/format.ts";
import type { Action } from "./plan.ts";

/** What has happened to a key. A `conflict` is a key that was left as somebody wrote it after the preview. */
export type Effect = Action | "conflict";

/** The number of keys for each effect. */
export type Counts = Record<Effect, number>;

export const noCounts = (): Counts => ({ create: 0, change: 0, delete: 0, skip: 0, conflict: 0 });

export const countWrites = (counts: Counts): number =>
  counts.create + counts.change + counts.delete;

/** Returns a text like "3 keys (1 created, 2 changed, 0 deleted)". */
export const describeWrites = (counts: Counts): string =>
  `${formatKeys(countWrites(counts))} (${counts.create} created, ${counts.change} changed, ${counts.delete} deleted)`;
