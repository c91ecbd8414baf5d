/** A write with a `listed` condition succeeds only if its range is unchanged. It may also fail then. */
import { isUnchanged, rangesOf } from "../model.ts";
import { show } from "../shown.ts";
import type { Write } from "./retries.ts";
import type { Timeline } from "./timeline.ts";
import { statesOf } from "./unsure.ts";

const hasFailed = ({ answer }: Write): boolean =>
  typeof answer === "object" && ["failed", "else"].includes(answer.branch);

/** Gives a write whose ranges have failed a condition that never holds, so that the model still checks its `else`. */
export const withoutFailedRanges = (write: Write): Write =>
  hasFailed(write) && rangesOf(write.txn).length > 0
    ? { ...write, txn: { ...write.txn, if: [{ key: "", exists: true }], then: [] } }
    : write;

/** Checks and counts an answered write. order.ts checks those with an unknown outcome, through the model. */
export function checkRanges(timeline: Timeline, write: Write): void {
  const { history } = timeline;
  const { answer, txn, last } = write;
  const ranges = rangesOf(txn);
  if (ranges.length === 0 || typeof answer !== "object" || answer.revision === null) return;
  const { rows } = timeline.stepAt(answer.revision - Number(answer.hasChanged));
  if (rows === null) return history.count("listed: writes at revisions with unknown keys");
  const changed = ranges.find(
    (range) => !statesOf(rows, txn).some((each) => isUnchanged(range, each)),
  );
  if (hasFailed(write))
    history.count(
      `listed: writes that failed with ${changed ? "a changed" : "an unchanged"} range`,
    );
  if (answer.branch !== "then") return;
  history.count("listed: writes that succeeded");
  if (changed !== undefined)
    history.find("range", `${last.name} succeeds although ${show(changed)} has changed`);
}
