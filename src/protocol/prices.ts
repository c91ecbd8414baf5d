import type { UsageCounts } from "./management.ts";

/**
 * Dollars per million beyond the included usage of the paid plan. docs/internals/benchmarks.md#prices has the
 * sources and their dates.
 */
export const workerPrices = { request: 0.3, cpuMs: 0.02 };
export const objectPrices = { request: 0.15, gigabyteSecond: 12.5, rowWritten: 1, rowRead: 0.001 };

/** So many incoming WebSocket messages are billed as one request. */
export const messagesARequest = 20;

/** Dollars for a GB that a Durable Object stores for a month. */
export const gigabyteMonthDollars = 0.2;

/** The billed memory of an object, however little it uses. */
const gigabytes = 0.128;

/**
 * The active time of objects per round of messages to the followers, assumed from a round trip of
 * 80 ms to the farthest region. It is not measured here.
 */
const secondsARound = 0.1;
/**
 * The assumed active time of an object that handles a request or alarm, with its write to storage.
 */
const secondsAnEvent = 0.01;

/** The cost of a request before it reaches any store: a Worker and 1 ms of CPU time. */
export const workerDollars = workerPrices.request + workerPrices.cpuMs;

/** The cost of the time in which an object handles a request or alarm. */
export const eventTimeDollars = objectPrices.gigabyteSecond * gigabytes * secondsAnEvent;

/** The cost of a million times these seconds of activity. Overlapping requests to an object share them. */
export const maxTimeDollars = (seconds: number): number =>
  objectPrices.gigabyteSecond * gigabytes * seconds;

interface Dollars {
  readonly requests: number;
  readonly rows: number;
  readonly time: number;
}

/** The cost of a million of these operations. */
export function dollarsOf(counts: UsageCounts): Dollars {
  const { requests, alarmsRung, rowsWritten, alarmsSet, rowsRead, peerRequests } = counts;
  const rounds = peerRequests / 2;
  // A message writes nothing, so its time is as small a share as its price.
  const events = requests + alarmsRung + (counts.messages ?? 0) / messagesARequest;
  const seconds = secondsARound * rounds + secondsAnEvent * events;
  return {
    requests: objectPrices.request * events,
    rows: objectPrices.rowWritten * (rowsWritten + alarmsSet) + objectPrices.rowRead * rowsRead,
    time: objectPrices.gigabyteSecond * gigabytes * seconds,
  };
}
