/** The faults of the search, and the points of a life at which it tries them. */
import { shiftedSeed } from "../../../world/seed.ts";

export const storageFaults = [
  /** The call throws. */
  "once",
  /** The call throws, and the object crashes as soon as the earlier writes are durable. */
  "restart",
  /** The call throws, as do all writes and alarms in the next 20 s. */
  "limit",
  /** The object crashes in the call, and loses the earlier writes of its event. */
  "crash",
] as const;

/** The runtime ends a request, which its client retries at once or after an hour. */
export const requestFaults = ["cancel", "abandon"] as const;

export type FaultType = (typeof storageFaults)[number] | (typeof requestFaults)[number];

export const isOfRequest = (type: FaultType): boolean => type === "cancel" || type === "abandon";

export interface Fault {
  readonly type: FaultType;
  /** The index of its point. */
  readonly at: number;
}

/** A call of a storage, or a step of a request, in a life without faults. */
export interface Point {
  readonly name: string;
  /** Equal for calls with the same statement and the same callers. */
  readonly stack: string;
  /** Equal for the calls of one transaction. */
  readonly turn: string;
  /** False for a query, and for a step that changes nothing outside of its request. */
  readonly isWrite: boolean;
}

/** A fault is tried at one in so many points, so that the whole search takes about 5 minutes of CPU time. */
const strides: Readonly<Record<FaultType, number>> = {
  once: 1,
  restart: 1,
  limit: 8,
  crash: 6,
  cancel: 2,
  abandon: 5,
};

/** Adds a key to a set. Returns false if it was there already. */
export const isFirst = (seen: Set<string>, key: string): boolean => seen.size < seen.add(key).size;

/** The stacks of the queries that were tried. Most are the same in all lives. */
const triedQueries = new Set<string>();

/** Returns the indexes of the writes at which to try a fault. Points with the same stack or transaction count as one. */
export function chooseWrites(points: readonly Point[], type: FaultType): number[] {
  const tried = new Set<string>();
  const all = [...points.keys()];
  // No later event repairs what the last call with a stack has left.
  const distinct = (type === "restart" ? all.toReversed() : all).filter((at) => {
    const { stack, turn, isWrite } = points[at]!;
    return isWrite && isFirst(tried, type === "crash" || type === "limit" ? turn : stack);
  });
  const shift = Math.floor(shiftedSeed(0) / 1000);
  return distinct.filter((_, n) => (n + shift) % strides[type] === 0);
}

/** Returns the indexes of the queries that no earlier life has tried. */
export const chooseQueries = (points: readonly Point[]): number[] =>
  [...points.keys()].filter(
    (at) => !points[at]!.isWrite && isFirst(triedQueries, points[at]!.stack),
  );
