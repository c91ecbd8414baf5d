import type { Random } from "../../../src/raft/random.ts";
import { deployedLimits } from "../../../src/replica/storage/lsm/tree.ts";
import { checkpointLimits } from "../../../src/replica/storage/state.ts";

const usual = [{ ...deployedLimits }, { ...checkpointLimits }] as const;

/** Sets the limits of all replicas, so that small states have frequent checkpoints and several levels. */
export function drawStorageLimits(random: Random): void {
  const pick = (all: readonly number[]): number => all[random.between(0, all.length - 1)]!;
  Object.assign(checkpointLimits, {
    logRowsPerRow: random.between(0, 5),
    maxLogBytes: pick([100, 5000, 500_000]),
    maxChangedKeys: pick([1, 10, 100, 8000]),
    compactedBytes: pick([100, 1000, 32_000]),
    deletedRows: random.between(1, 10),
  });
  Object.assign(deployedLimits, {
    blockBytes: pick([100, 300, 1000, 4000]),
    firstLevelBlocks: random.between(1, 4),
    growth: random.between(1, 3) + 1,
    packedValueBytes: pick([1, 20, 2000]),
    cacheBytes: pick([0, 1000, 100_000]),
    memtableBytes: pick([0, 3000, 2_000_000]),
    minGarbageBytes: pick([0, 10_000, 500_000]),
  });
}

export function resetStorageLimits(): void {
  Object.assign(deployedLimits, usual[0]);
  Object.assign(checkpointLimits, usual[1]);
}
