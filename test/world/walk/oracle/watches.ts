/** Checks that a watch delivers each change of its keys once, in order and in time. */
import type { FaultPeriod, History, Watch, WatchEvent } from "../history.ts";
import { matches, show } from "../shown.ts";
import { healingMs, minute, second } from "../time.ts";
import { excuseOfPeriod } from "./availability.ts";
import type { Timeline } from "./timeline.ts";
import { endsUnsure } from "./unsure.ts";

/** A watch delivers a change or ends within this time. */
const maxStaleMs = 15 * second;

/** The time from which a watch that has ended can surely continue elsewhere, given the faults before `untilMs`. */
function reachableMs(history: History, period: FaultPeriod, untilMs: number): number {
  if (excuseOfPeriod(history, period, untilMs) !== null) return period.toMs;
  return period.strikes.findLast(({ atMs }) => atMs <= untilMs)?.atMs ?? period.fromMs;
}

export function checkWatch(timeline: Timeline, watch: Watch): void {
  const { history } = timeline;
  const { name, events, upTo, covers } = watch;
  const find = (details: string): void => history.find("watch", `${name} ${details}`);
  history.count("events", events.length);
  if (events.some((event, i) => event.revision < (events[i - 1]?.revision ?? 0)))
    find("is out of order");
  const firstRevision = events[0]?.revision ?? Infinity;
  const opened = timeline.steps.findLast(
    ({ notBeforeMs }) => notBeforeMs <= watch.openedMs,
  )!.revision;
  const from = watch.from ?? Math.min(firstRevision - 1, opened);
  const known = watch.from ?? timeline.knownBefore(watch.began);
  if (
    firstRevision <= known &&
    (watch.from !== null || history.isCalm(watch.openedMs - 15 * minute, watch.openedMs))
  )
    find(`sends the old revision ${firstRevision}`);
  if (
    watch.isCompacted &&
    timeline.breaksIn(watch.from === null ? 0 : upTo!, Infinity, true).length === 0
  )
    history.count("watches compacted without a restore or deletion");
  if (upTo === null) return;
  if (timeline.breaksIn(from, upTo).length > 0)
    return find(`passes a restore or deletion on its way from ${from} to ${upTo}`);
  const received = Map.groupBy(events, ({ revision }) => revision);
  for (const [i, step] of timeline.steps.entries()) {
    const { revision, rows, cause } = step;
    if (revision <= from) continue;
    if (
      revision > upTo &&
      (watch.isCompacted || timeline.breaksIn(upTo, revision, true).length > 0)
    )
      break;
    if (rows === null) continue;
    const keys = step.changed.filter(covers);
    const got = (received.get(revision) ?? [])
      .filter((event) => !endsUnsure(timeline.steps[i - 1]!.rows, event))
      .toSorted((a, b) => (a.key < b.key ? -1 : 1));
    const isRight = ({ type, key, ...shown }: WatchEvent): boolean =>
      rows.has(key)
        ? type === "put" && matches(rows.get(key), shown)
        : type === (cause === "expiry" ? "expire" : "delete");
    if (
      revision <= upTo &&
      (got.map(({ key }) => key).join() !== keys.join() || !got.every(isRight))
    )
      find(
        `has ${show(got.slice(0, 4))} for the changes of ${keys.slice(0, 4).join()} at revision ${revision}`,
      );
    if (keys.length === 0 || watch.endedMs === null) continue;
    // Without faults, events come within seconds after the change, or after the time of the expiry.
    const row = timeline.steps[i - 1]!.rows?.get(keys[0]!);
    const expiryMs =
      cause === "expiry" && !row?.guesses ? (row?.expiry?.most ?? Infinity) : Infinity;
    const seenMs = Math.max(timeline.seenMs(revision), watch.openedMs);
    const dueMs = Math.max(Math.min(seenMs, expiryMs), watch.openedMs);
    const cameMs = got[0]?.atMs ?? watch.endedMs;
    // After a fault, an expiry that nobody has seen can take as long as the healing.
    const limitsMs = history.faults
      .filter(({ fromMs }) => fromMs <= cameMs)
      .map((period) =>
        Math.min(
          period.toMs + healingMs,
          Math.max(seenMs, reachableMs(history, period, cameMs)) + maxStaleMs,
        ),
      );
    if (cameMs > Math.max(dueMs, ...limitsMs) + 10 * second)
      history.find(
        "slow",
        `${name} gets revision ${revision} (${cause}) ${cameMs - dueMs} ms late`,
      );
  }
}
