/** Offers a write the floor that is least likely to expire. `WriteSafety` decides whether the write may take it. */
import { Problem } from "../../base/problem.ts";
import { timeFloorMarginMs } from "../../base/draft.ts";
import type { Attempt } from "../attempt.ts";
import type { KnownGroup } from "../known/known-group.ts";
import type { Floor, WriteSafety } from "./write-safety.ts";

/** Half of the writes whose retries replicas recognise (kv/dedup/dedup-window.ts). */
const halfWindow = 16_384;

/** No group executes half a window of writes in this time, in ms. */
const recentMs = 5000;

/** A group that has had less than half a window of writes is unlikely to fill the window in this time, in ms. */
const quietMs = 60_000;

/** True if the retry of a lost attempt would probably expire with the sequence number that the isolate knows. */
export function isSequenceOutdated({ sequence, sequenceAgeMs, leader }: KnownGroup): boolean {
  if (leader.presence === "new") return false;
  return sequenceAgeMs > ((sequence ?? 0) < halfWindow ? quietMs : recentMs);
}

export const offerFloor = ({ sequence, sequenceAgeMs }: KnownGroup): Floor => ({
  sequence: sequence ?? 0,
  notBeforeMs: sequenceAgeMs <= recentMs ? undefined : Date.now() - timeFloorMarginMs,
});

/**
 * Returns true if the write has got a new floor after a refusal. Two refusals in a row show an overloaded group, so the
 * second one stands.
 *
 * @throws Problem if the refused floor is the client's.
 */
export function renewFloor(
  safety: WriteSafety,
  known: KnownGroup,
  attempt: Attempt,
  previous: Attempt | null,
): boolean {
  const { result, sequence, servedBy } = attempt;
  // After a rebuild, a batcher can have given the isolate a sequence number of the old epoch.
  if (result.type === "expired" && !safety.isAmbiguous && sequence < safety.state.floor!.sequence)
    known.setSequence(sequence);
  if (safety.isClientFloorRefused(attempt)) throw floorRefused(sequence);
  // Each deletion of the namespace makes all floors too old.
  const isSecond =
    previous?.result.type === "expired" && previous.servedBy.deletedAt === servedBy.deletedAt;
  return !isSecond && safety.raiseFloor(attempt);
}

const floorRefused = (sequence: number): Problem =>
  new Problem(
    "bad_time_floor",
    "the leader cannot use this time_floor or KV-Sequence: send the write again without time_floor, and with the KV-Sequence of this response",
    { headers: { "KV-Sequence": String(sequence) } },
  );
