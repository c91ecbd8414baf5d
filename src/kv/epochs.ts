/**
 * A revision is never reused, even when data is lost: each rebuild of a group from one replica, and
 * each restore of an export, starts a new range of revisions. A revision that was given to lost
 * data then matches nothing instead of other data.
 *
 * Safe integers have room for 90 rebuilds, or for 40,000 restores with long jumps and then 50
 * million with short ones. Writes may continue from one range into the next.
 */
const revisionsPerEpoch = 100_000_000_000_000;
const revisionsPerRestore = 100_000_000_000;

/** Each jump, also a long one, ends at a multiple of this. */
export const revisionsPerShortJump = 100_000_000;

/** From this revision on, a restore makes a short jump if all replicas can. */
export const shortJumpsFrom = 40 * revisionsPerEpoch;

/**
 * No restore or rebuild jumps beyond this revision. The 7 trillion safe integers after it are for
 * writes.
 */
export const lastJumpTarget = 90 * revisionsPerEpoch;

/** A restore follows no file to this revision, so that a wrong number leaves room for ten rebuilds. */
export const fileRevisionLimit = 80 * revisionsPerEpoch;

/** Only an administrator can jump to this revision, since the revisions of a name outlast its owner. */
export const tenantRevisionLimit = 10 * revisionsPerEpoch;

/** The most ranges that one `SkipRevisionsCommand` skips: those of an epoch. */
export const maxSkips = revisionsPerEpoch / revisionsPerRestore;

/** The revisions by which lost replicas may have been ahead of the survivor of a rebuild. */
const maxLostRevisions = 100 * revisionsPerRestore;

/**
 * The lowest revision of an epoch, which is counted from 1. After many restores, an epoch begins
 * later.
 */
export const firstRevisionOfEpoch = (epoch: number): number => (epoch - 1) * revisionsPerEpoch;

export const epochOf = (revision: number): number => Math.floor(revision / revisionsPerEpoch) + 1;

/** @param canJumpShort see `OpenPieceCommand`. */
export function firstRevisionAfterRestore(revision: number, canJumpShort = false): number {
  const isShort = canJumpShort && revision >= shortJumpsFrom;
  const range = isShort ? revisionsPerShortJump : revisionsPerRestore;
  return revision - (revision % range) + range;
}

/** The ranges that a namespace at `revision` must skip, so that its next restore begins above the revision `used`. */
export function skipsToPass(used: number, revision: number): number {
  if (firstRevisionAfterRestore(revision, true) > used) return 0;
  const distance = firstRevisionAfterRestore(used) - firstRevisionAfterRestore(revision);
  return Math.max(1, distance / revisionsPerRestore);
}

/**
 * True if a restore has begun the range of the revision `later` after the revision `earlier`. A rebuild
 * begins the first range of an epoch, which does not count.
 */
export function isRestoreBetween(earlier: number, later: number): boolean {
  const range = later >= shortJumpsFrom ? revisionsPerShortJump : revisionsPerRestore;
  const start = later - (later % range);
  return earlier < start && start % revisionsPerEpoch !== 0;
}

/**
 * The revision at which a rebuilt group continues.
 *
 * @param epoch the new epoch.
 * @param applied the revision of the survivor, and the epoch of its last applied entry.
 */
export function firstRevisionAfterRebuild(
  epoch: number,
  applied: { readonly revision: number; readonly epoch: number },
): number {
  const lastUsedRange = Math.max(epochOf(applied.revision + maxLostRevisions), applied.epoch);
  return firstRevisionOfEpoch(lastUsedRange + epoch - applied.epoch);
}
