/** The short trace of an idempotency key, by which a leader recognises a retry that no record would answer. */
import type { Idempotency } from "../command.ts";
import { Hasher } from "../hash/hasher.ts";

/**
 * Identifies a request with an idempotency key. A client can find another key with the same `hash`. But `request` and `sender` are
 * parts of SHA-256 digests, so it can match only its own uses, and requests that it may make itself.
 */
export interface UsedKey {
  /** The hash of the key, which is the same for all senders. */
  readonly hash: string;
  readonly request: string;
  /** Stands for the permissions of the sender; empty for the root token. */
  readonly sender: string;
}

/** One execution, at the group's time. The revision is null if the result has none. The positions are a stored format. */
export type KeyUse = readonly [
  atMs: number,
  request: string,
  sender: string,
  revision: number | null,
];

/** The uses within the idempotency window. */
export interface KeyUses {
  /** The estimated stored size. */
  readonly bytes: number;
  /** The group's time from which some uses can be deleted; infinite without any. */
  readonly nextGarbageMs: number;
  /** Returns the uses of a key with the same request or the same sender. */
  find(key: UsedKey, nowMs: number): readonly KeyUse[];
}

/** False for the keys that a leader adds to commands, which have no fingerprint. */
export const isClientKey = (key: Idempotency | undefined): key is Idempotency =>
  key !== undefined && key.fingerprint !== "";

/** @param key with the name of a command (`toScopedName`) or of a record (`recordName`). */
export function toUsedKey({ name, fingerprint, digest = fingerprint }: Idempotency): UsedKey {
  const [, sender = "", key = ""] = /^(?:\d+\n)?(?:(.*)\t)?(.*)$/s.exec(name)!;
  const hash = new Hasher().updateString(key).toString();
  return { hash, request: digest.slice(0, 8), sender: sender.slice(0, 6) };
}
