/** The prices of other stores, of logs and of the free plan, besides those of src/protocol/prices.ts. */
import { eventTimeDollars, objectPrices, workerDollars } from "../../src/protocol/prices.ts";

/** Dollars per million. docs/internals/benchmarks.md#prices has the sources and their dates. */
const d1 = { rowWritten: 1, rowRead: 0.001 };

/** Dollars per million operations. A list or a delete costs as much as a write. */
const workersKv = { write: 5, read: 0.5 };

/** Dollars per GB above the included amount. */
export const logGigabyteDollars = 0.25;

/** Requests and alarms, and rows written and alarms set, of an account on the free plan. */
export const freePerDay = 100_000;

/** Dollars per hour, and per GB and month. */
const machine = { hour: 0.0336, diskGigabyte: 0.08 };
const hoursAMonth = 730;
const diskGigabytes = 20;

interface Peer {
  /** Dollars per million. */
  readonly put: number;
  readonly get: number;
  readonly idleMonth: number;
}

/** The cost of a request to a plain object, without its rows. */
const objectDollars = workerDollars + objectPrices.request + eventTimeDollars;

export const peers: Readonly<Record<string, Peer>> = {
  "Workers KV": {
    put: workerDollars + workersKv.write,
    get: workerDollars + workersKv.read,
    idleMonth: 0,
  },
  "one Durable Object": {
    put: objectDollars + objectPrices.rowWritten,
    get: objectDollars + objectPrices.rowRead,
    idleMonth: 0,
  },
  D1: { put: workerDollars + d1.rowWritten, get: workerDollars + d1.rowRead, idleMonth: 0 },
  "etcd on three machines": {
    put: 0,
    get: 0,
    idleMonth: 3 * (machine.hour * hoursAMonth + machine.diskGigabyte * diskGigabytes),
  },
};
