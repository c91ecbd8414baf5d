/**
 * Remembers the replicas that have just responded without a group, so that a request need not search for a leader.
 * A wrong belief costs one trip and does no harm, because the next calls find a group that exists.
 */
import { type KnownGroup, perGroup } from "./known-group.ts";
import { isWithoutGroup, type ServedBy } from "../../protocol/client.ts";

/** After this time, in ms, another isolate may well have created the namespace. */
const maxAgeMs = 1000;

export interface EmptyResponse {
  readonly id: string;
  readonly atMs: number;
  readonly tookMs: number;
}

const seenOf = perGroup(() => new Map<string, EmptyResponse>());

/** @param startMs the start of the call. */
export function noteEmpty(known: KnownGroup, id: string, startMs: number): void {
  seenOf(known).set(id, { id, atMs: Date.now(), tookMs: Date.now() - startMs });
}

export const forgetEmpty = (known: KnownGroup): void => seenOf(known).clear();

/** Returns null unless a replica has just responded without a group, and the isolate knows none. */
export function emptyResponseOf(known: KnownGroup, id: string): EmptyResponse | null {
  const seen = seenOf(known).get(id);
  const isUnknown = known.leader.presence === "unknown" && known.voters.length === 0;
  return isUnknown && seen !== undefined && Date.now() - seen.atMs < maxAgeMs ? seen : null;
}

export const wasJustEmpty = (known: KnownGroup, id: string): boolean =>
  emptyResponseOf(known, id) !== null;

/** The registries that a read has found without a group. Beside a hanging replica, no batcher serves such a registry. */
const missing = new WeakSet<KnownGroup>();

/** Records the replica that has served a linearizable read of the registry. */
export function noteRegistryRead(known: KnownGroup, servedBy: ServedBy): void {
  if (isWithoutGroup(servedBy)) missing.add(known);
  else missing.delete(known);
}

export const isMissingRegistry = (known: KnownGroup): boolean =>
  missing.has(known) && known.leader.presence !== "group";
