/** How a replica tells edges about the number of its watches. */
import { maxWatchers } from "../limits.ts";

export type WatchCounts = Readonly<Record<"stream" | "poll" | "socket", number>>;

/** Long polls do not count, because a replica ends them to make room. */
export const isFull = (counts: WatchCounts | undefined): boolean =>
  counts !== undefined && counts.stream + counts.socket >= maxWatchers;

/** The body of the 503 with which a replica of any release refuses a watch for lack of room. */
export const tooManyWatches = "too many watches";

/** In that refusal, the ids of the peers that are full too, separated by commas. */
export const fullPeersHeader = "KV-Full-Peers";
