/** The operations of objects, counted outside of the product's own meter. */
export interface ObjectCounts {
  /** Calls that have reached the object. */
  requests: number;
  /** WebSocket messages that have started an event. */
  messages: number;
  alarmsSet: number;
  alarmsRung: number;
  /** Rows written, without those of indexes. */
  rows: number;
  /** Rows that queries have returned. The platform also bills the rows that they pass. */
  rowsRead: number;
  /** Cold starts. */
  starts: number;
  /** Instances that have ended themselves with `ctx.abort`. */
  aborts: number;
  /** The billed time, in which an event, a call or a timer was pending. */
  busyMs: number;
}

export const noCounts = (): ObjectCounts => ({
  requests: 0,
  messages: 0,
  alarmsSet: 0,
  alarmsRung: 0,
  rows: 0,
  rowsRead: 0,
  starts: 0,
  aborts: 0,
  busyMs: 0,
});

const names = Object.keys(noCounts()) as (keyof ObjectCounts)[];

export function sumOf(all: readonly ObjectCounts[]): ObjectCounts {
  const sum = noCounts();
  for (const counts of all) for (const name of names) sum[name] += counts[name];
  return sum;
}

export function difference(after: ObjectCounts, before: ObjectCounts): ObjectCounts {
  const result = noCounts();
  for (const name of names) result[name] = after[name] - before[name];
  return result;
}
