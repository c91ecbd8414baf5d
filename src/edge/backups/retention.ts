import { epochOf } from "../../kv/epochs.ts";
import type { KeepRule } from "../../protocol/settings.ts";
import { type Backup, beginOf } from "./catalog.ts";

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
/** 1 January 1970 was a Thursday, and weeks begin on Monday. */
const daysSinceMonday = 3;

/** Numbers the periods of each unit in UTC. */
const periodAt: Readonly<Record<KeepRule["unit"], (ms: number) => number>> = {
  hour: (ms) => Math.floor(ms / hourMs),
  day: (ms) => Math.floor(ms / dayMs),
  week: (ms) => Math.floor((ms / dayMs + daysSinceMonday) / 7),
  month: (ms) => 12 * new Date(ms).getUTCFullYear() + new Date(ms).getUTCMonth(),
  year: (ms) => new Date(ms).getUTCFullYear(),
};

/**
 * The time for which the schedule keeps some backups whatever the rules are, in ms: long enough to notice that
 * a namespace has lost its data.
 */
const protectedMs = 90 * dayMs;

type ListedBackup = Pick<
  Backup,
  "createdMs" | "revision" | "count" | "bytes" | "life" | "isManual" | "isSafety"
>;

/**
 * Returns the backups that may be deleted. The newest one that is no safety backup is always kept.
 *
 * Only periods with a backup count, since a namespace without changes gets none. So the state at the end
 * of each of the last periods is kept, and a wrong clock deletes nothing that it should not.
 *
 * A safety backup has a state that somebody has rejected, so it never takes the place of another backup.
 *
 * @param backups from the oldest to the newest.
 * @param isDeleted true if the namespace was deleted. A safety backup is then not kept for being the newest.
 */
export function findObsolete<Listed extends ListedBackup>(
  backups: readonly Listed[],
  rules: readonly KeepRule[],
  nowMs: number,
  isDeleted = false,
): Listed[] {
  const newestFirst = backups.filter(({ isSafety }) => !isSafety).toReversed();
  const isProtected = (fromMs: number): boolean => fromMs > nowMs - protectedMs;
  const recent = newestFirst.filter(({ createdMs }) => isProtected(createdMs));
  const kept = new Set([
    ...rules.flatMap((rule) => findKept(newestFirst, rule)),
    ...findLastStates(recent),
    ...backups.filter(({ isManual, createdMs }) => isManual && isProtected(createdMs)),
    ...(isDeleted ? [] : backups.slice(-1)),
    ...findLastOfLives(newestFirst, isProtected),
    ...findLastBeforeRebuilds(backups, nowMs),
  ]);
  return backups.filter((backup) => !kept.has(backup));
}

/**
 * Returns the last backup before each rebuild, which may be the only copy of what the rebuild has lost. That ends some time
 * after the name has begun a new life.
 *
 * @param backups from the oldest to the newest.
 */
export function findLastBeforeRebuilds<Listed extends ListedBackup>(
  backups: readonly Listed[],
  nowMs: number,
): Listed[] {
  const settledMs =
    backups
      .map((each) => beginOf(each) ?? 0)
      .findLast((ms) => ms > 0 && ms <= nowMs - protectedMs) ?? 0;
  return backups
    .filter(({ isSafety }) => !isSafety)
    .filter((each) => (beginOf(each) ?? each.createdMs) >= settledMs)
    .filter(({ revision }, i, all) => epochOf(revision) < epochOf(all[i + 1]?.revision ?? 0));
}

function findKept<Listed extends ListedBackup>(
  newestFirst: readonly Listed[],
  { periods, unit }: KeepRule,
): Listed[] {
  const byPeriod = Map.groupBy(newestFirst, ({ createdMs }) => periodAt[unit](createdMs));
  return [...byPeriod.values()].slice(0, periods).flatMap(findLastStates);
}

/**
 * Returns the newest backup of each size, unless a newer one is larger. So a backup is only replaced by one with
 * more than half of its keys and bytes, also after several steps: others may lack what was deleted by mistake.
 */
function findLastStates<Listed extends ListedBackup>(newestFirst: readonly Listed[]): Listed[] {
  const found: Listed[] = [];
  let most = { count: 0, bytes: 0 };
  for (const backup of newestFirst) {
    const [count, bytes] = [digitsOf(backup.count), digitsOf(backup.bytes)];
    const isLarger = count > most.count || bytes > most.bytes;
    if (found.length === 0 || isLarger) found.push(backup);
    most = { count: Math.max(count, most.count), bytes: Math.max(bytes, most.bytes) };
  }
  return found;
}

/** The number of binary digits. Sizes with the same one differ by a factor of less than two. */
const digitsOf = (size: number | null): number => Math.ceil(Math.log2((size ?? 0) + 1));

/**
 * Returns the newest backup of the present life of the namespace, and of each one that has ended not long ago:
 * nobody may have noticed yet that the namespace has begun anew.
 */
const findLastOfLives = <Listed extends ListedBackup>(
  newestFirst: readonly Listed[],
  isProtected: (endMs: number) => boolean,
): Listed[] =>
  newestFirst.filter((backup, i) => {
    const next = newestFirst[i - 1];
    return next === undefined || (next.life !== backup.life && isProtected(endOf(backup, next)));
  });

/** The latest time at which the life of a backup can have ended, if the next backup is of another one. */
function endOf({ createdMs }: ListedBackup, next: ListedBackup): number {
  const nextBeginMs = beginOf(next) ?? 0;
  // An earlier beginning is of a clock that was wrong.
  return nextBeginMs < createdMs ? next.createdMs : nextBeginMs;
}
