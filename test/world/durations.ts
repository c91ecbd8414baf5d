/**
 * The terms of the time limits in test/service, in ms. A limit is the sum of what its scenario must wait for, each term at its
 * longest, so that it holds with every seed.
 */
import { deployedTimers } from "../../src/cluster/vars.ts";
import { maxHoldMs } from "../../src/routing/calls/batcher-call.ts";
import { type Region, roundTripMs } from "../../src/base/regions.ts";
import { maxColdStartMs, maxDelayMs } from "../../src/protocol/cold-starts.ts";
import { parseSettings } from "../../src/protocol/settings.ts";
import { defaultNetworkConditions } from "./ways.ts";

/** The cold start of an object, unless a world sets another. */
export const coldStartMs = 200;

/**
 * Range of the time until a write is durable, as measured on deployed objects
 * (lumenize.com/blog/what-i-got-wrong-about-do-throughput, 2026). Cloudflare publishes no figure.
 */
export const flushRangeMs = [5, 13] as const;

export const flushMs = flushRangeMs[1];

/** The round trip between any two regions of `inWorld`. */
export const oceanMs = 300;

/** The timers of a deployed store. */
export const { heartbeatMs, contactTimeoutMs, electionMinMs } = parseSettings(deployedTimers);

/** The longest pause of an edge before its first retry: `initialBackoffMs` in src/base/deadline.ts. */
export const firstBackoffMs = 100;

/** The pause between the first hedges of a late request: `hedgeLimits` in src/routing/attempts/next-attempt.ts. */
export const hedgePauseMs = 0.3 * contactTimeoutMs;

/** A round trip over the real distance, with the usual jitter. */
export const tripMs = (from: Region, to: Region): number =>
  Math.ceil((roundTripMs(from, to) * (100 + defaultNetworkConditions.jitter)) / 100);

/** A round trip with a flush at each end, as for a commit or a vote. */
export const commitMs = (leader: Region, follower: Region): number =>
  tripMs(leader, follower) + 2 * flushMs;

/** A write of an edge that knows the leader. `follower` completes the majority. */
export const writeMs = (from: Region, leader: Region, follower: Region): number =>
  tripMs(from, leader) + commitMs(leader, follower);

/** A pre-vote and a vote. */
export const electionMs = (candidate: Region, voter: Region): number =>
  tripMs(candidate, voter) + commitMs(candidate, voter);

/** The time after which an edge asks another voter beside a replica that has not responded. */
export const delayedMs = (from: Region, to: Region): number => roundTripMs(from, to) + maxDelayMs;

/** The time after which an edge gives up on a replica that may need a cold start. */
export const silentMs = (from: Region, to: Region): number => delayedMs(from, to) + maxColdStartMs;

/** The time until an active group knows that its leader hangs: first the edge waits for the leader, and then a follower. */
export const hangNoticeMs = 2 * contactTimeoutMs;

/** A write beside an active leader in enam that hangs: the leader check, the election, and the write to the successor. */
export const failoverWriteMs =
  hangNoticeMs +
  tripMs("enam", "weur") +
  electionMs("weur", "wnam") +
  writeMs("enam", "weur", "wnam");

/** The longest wait of a call in the queue of an object: the default of `maxQueueMs` in capacity.ts. */
const maxQueueMs = 1000;

/** The time for which a lane can refuse requests after a delayed call: `congestedMs` in src/routing/batcher/pace.ts. */
const congestedMs = 2000;

/** The longest time for which an isolate throttles after a refusal: `lastingThrottle` in src/routing/known/throttle.ts. */
const maxThrottleMs = 1500;

/** The time from the end of an overload to its last refusal. The last request waits in a batcher, and then at the leader. */
export const refusalsEndMs = maxHoldMs + maxQueueMs + congestedMs + maxThrottleMs;
