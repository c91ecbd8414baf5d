/**
 * Divides the keys of a get among requests, and those among rounds (rounds.ts).
 *
 * The store omits the values that do not fit into a response, and names their sizes. The caller appends those keys to its
 * queue again, and the sizes then tell how many fit into a request.
 */
import type { ReadKey, StoredValue } from "../protocol/json/entries.ts";
import {
  maxBytesPerGet,
  maxKeysPerGet,
  maxParallelFullGets,
  maxParallelGets,
  maxSharedValueBytes,
} from "./limits.ts";
import { nextRoundSize } from "./rounds.ts";

export interface WantedKey {
  readonly name: string;
  /** Known once a response has omitted the value. */
  size?: number;
}

/** A key in the response to a batch get. It has the attributes of a value only if it was found. */
export type JsonGet = ReadKey & StoredValue;

/** True if a response has omitted a value that can share a further request with others. */
export const fitsAnotherGet = (json: JsonGet | undefined): boolean | undefined =>
  json?.omitted && json.size <= maxSharedValueBytes;

/**
 * Empties a queue of keys, and yields the keys of each request of each round.
 *
 * @param firstCount the most requests of the first round.
 */
export function* getRounds<Key extends WantedKey>(
  queue: Key[],
  maxParallel: number,
  firstCount: number,
): Generator<Key[][], void, undefined> {
  for (let count = firstCount; queue[0];) {
    const parts: Key[][] = [];
    while (queue[0] && parts.length < count) {
      let end = 0;
      let bytes = 0;
      while (end < maxKeysPerGet && (bytes += queue[end]?.size ?? 0) <= maxBytesPerGet) end++;
      parts.push(queue.splice(0, end));
    }
    const startMs = Date.now();
    yield parts;
    count = nextRoundSize(
      parts.length,
      startMs,
      queue[0]?.size ? maxParallelFullGets : Math.min(maxParallelGets, maxParallel),
    );
  }
}
