/**
 * The oracle rebuilds the keys of each revision from the history of a walk. Then it checks each response against
 * these keys and against real time. It follows docs/reference/guarantees.md, and shares no code with `src`.
 */
import type { History } from "../history.ts";
import type { Plan } from "../plan.ts";
import { sufficientMs } from "../time.ts";
import { checkAvailability } from "./availability.ts";
import { checkErasure } from "./erasure.ts";
import { checkErrors } from "./errors.ts";
import { checkRenewals } from "./expiry.ts";
import { WriteOrder } from "./order.ts";
import { checkRanges, withoutFailedRanges } from "./ranges.ts";
import { checkRead } from "./reads.ts";
import { checkRetries, toWrites } from "./retries.ts";
import { Timeline } from "./timeline.ts";
import { checkTokens } from "./tokens.ts";
import { checkWatch } from "./watches.ts";
import { checkUnchanged } from "./writes.ts";

/** Adds each broken guarantee to the findings of the history. */
export function checkHistory(history: History, { coldStartMs }: Plan): void {
  checkErrors(history);
  checkAvailability(history, sufficientMs(coldStartMs));
  checkTokens(history);
  const writes = history.writes.flatMap((sent) => toWrites(history, sent));
  const timeline = new Timeline(history);
  new WriteOrder(timeline, writes).fillTimeline();
  history.count("revisions", timeline.steps.length);
  history.count(
    "revisions with unknown keys",
    timeline.steps.filter(({ rows }) => rows === null).length,
  );
  for (const write of writes) checkUnchanged(timeline, withoutFailedRanges(write));
  for (const write of writes) checkRanges(timeline, write);
  checkRetries(timeline);
  for (const read of history.reads) checkRead(timeline, read);
  for (const watch of history.watches) checkWatch(timeline, watch);
  checkRenewals(timeline);
  checkErasure(timeline);
}
