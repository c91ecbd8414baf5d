/** Chooses the batches that a pass (pass.ts) runs at once. */
import type { Listed } from "./listed.ts";
import type { Findings } from "./repair.ts";

/** The bytes of a round. The first one must pass a slow link in time, before anything is known about the link. */
export const roundBytes = { first: 128_000, max: 1_000_000 };

/** The time that a round should take. With longer rounds, a slow leader counts as overloaded, and refuses other clients' writes. */
export const writeRoundMs = 750;

export interface Batch<Key> {
  readonly keys: Key[];
  /** Undefined before the batch has run, and null if it must be split. */
  found?: Findings | null;
}

/** Estimates the bytes that a batch transfers. The condition and the write of a small key take about 200. */
export const bytesOf = ({ keys }: Batch<Listed>): number =>
  keys.reduce((sum, { size, entryKeys }) => sum + size + 200 * (1 + entryKeys.length), 0);

/** Returns the first batches that fit into `maxBytes`, at least one. No two claim the same entry, so the first of two duplicates gets it. */
export function nextRound<Key extends Listed>(
  batches: Batch<Key>[],
  maxBytes: number,
): Batch<Key>[] {
  const round: Batch<Key>[] = [];
  const claimed = new Set<string>();
  let bytes = 0;
  for (const batch of batches) {
    const entryKeys = batch.keys.flatMap((key) => key.entryKeys);
    bytes += bytesOf(batch);
    if (round.length > 0 && (bytes > maxBytes || entryKeys.some((key) => claimed.has(key)))) break;
    round.push(batch);
    for (const key of entryKeys) claimed.add(key);
  }
  return round;
}

export function halvesOf<Key>({ keys }: Batch<Key>): Batch<Key>[] {
  const middle = Math.ceil(keys.length / 2);
  const halves = [keys.slice(0, middle), keys.slice(middle)];
  return halves.filter((half) => half.length > 0).map((half) => ({ keys: half }));
}
