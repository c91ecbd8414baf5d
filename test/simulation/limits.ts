import { defaultSizes } from "../../src/raft/config.ts";
import type { Random } from "../../src/raft/random.ts";
import { type LogLimits, logLimits } from "../../src/replica/storage/log-compaction.ts";

/** The core's limits. */
export type Sizes = { readonly [Name in keyof typeof defaultSizes]: number };

/** Mostly limits that compact the log many times in a run. */
export function drawLogLimits(random: Random): LogLimits {
  if (random.between(0, 3) === 0) return logLimits(8 * 1024 * 1024);
  const maxBytes = random.between(50, [300, 1000, 5000][random.between(0, 2)]!);
  const keepBytes = random.between(0, maxBytes >> 1);
  // If the log keeps nothing for followers, a slow one needs a snapshot.
  return {
    maxBytes,
    keepBytes,
    hardLimitBytes: maxBytes * [1, 1, 1, 20, 1e6][random.between(0, 4)]!,
  };
}

/** Limits that a few small entries reach. */
export function drawSizes(random: Random): Sizes {
  return {
    maxSmallBytes: defaultSizes.maxSmallBytes,
    maxMessageBytes: random.between(1, 400),
    maxInflightMessages: random.between(1, 4),
    maxInflightBytes: random.between(1, 800),
    maxUncommittedBytes: random.between(1, 1000),
    maxApplyBytes: random.between(1, 300),
    logCacheBytes: random.between(1, 300),
    maxDeferredEntries: random.between(1, 5),
    maxDeferredBytes: random.between(1, 800),
  };
}

/** Tests and mutants name the seeds up to this one, whose messages are all small. */
const lastNamedSeed = 2000;

/** In two of three later seeds, a few small entries are a large message, which others may overtake. */
export function withLargeMessages(sizes: Sizes, seed: number, random: Random): Sizes {
  if (seed <= lastNamedSeed || random.between(0, 2) === 0) return sizes;
  return { ...sizes, maxSmallBytes: random.between(1, 200) };
}

/**
 * Returns sizes with which a majority computes digests. A log whose hard limit cannot hold the
 * deferred entries drops them unsent, and their follower gets only snapshots, which have no digest
 * (docs/internals/raft-rules.md, A12). Such a simulation defers nothing. The product's hard limit is 4,096 times
 * its deferred bytes.
 */
export function sizesForVerdicts(sizes: Sizes, { hardLimitBytes }: LogLimits): Sizes {
  const rowOverheadBytes = 1000;
  const hasRoom = hardLimitBytes > sizes.maxDeferredBytes + rowOverheadBytes;
  return hasRoom ? sizes : { ...sizes, maxDeferredEntries: 1 };
}
