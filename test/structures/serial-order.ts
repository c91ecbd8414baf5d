/**
 * Checks calls that read and append to lists for strict serializability. The final lists order all reads and writes of
 * each key, and that order must have no cycle together with real time.
 */
export type Lists = Record<string, number[]>;

/** The id of a call is its position. */
export interface Call {
  readonly startMs: number;
  /** Infinity if the outcome is unknown. */
  endMs: number;
  /** The keys to which the call appends its id. */
  readonly appends: readonly string[];
  outcome: "applied" | "not_applied" | "unknown";
  /** The reads of each run of the function. A discarded run must also see one state from the time of the call. */
  readonly runs: Lists[];
}

export function findViolations(calls: readonly Call[], final: Lists): string[] {
  const violations: string[] = [];
  const nodes = calls.map((call, id) => ({ ...call, id, seen: {} as Lists, next: [] as number[] }));
  for (const [id, call] of calls.entries()) {
    const counts = call.appends.map((key) => final[key]!.filter((each) => each === id).length);
    const due = { applied: 1, not_applied: 0, unknown: Math.min(1, ...counts) }[call.outcome];
    if (counts.some((count) => count !== due))
      violations.push(`call ${id} is ${call.outcome}, with ${counts.join()} appends`);
    nodes[id]!.seen = call.runs.at(-1) ?? {};
    for (const seen of call.runs.slice(0, -1)) nodes.push({ ...call, id, seen, next: [] });
  }
  const order = (first: number | undefined, second: number | undefined): void => {
    if (second !== undefined && first !== second) nodes[first!]?.next.push(second);
  };
  for (const ids of Object.values(final)) ids.forEach((id, i) => order(ids[i - 1], id));
  for (const [n, { id, endMs, seen }] of nodes.entries()) {
    for (const [other, { startMs }] of nodes.entries()) if (endMs < startMs) order(n, other);
    for (const [key, ids] of Object.entries(seen)) {
      if (ids.some((each, i) => final[key]![i] !== each))
        violations.push(`call ${id} has seen a state of ${key} that is lost`);
      order(ids.at(-1), n);
      order(n, final[key]![ids.length]);
    }
  }
  const visited = new Set<number>();
  const visit = (n: number, path: number[]): void => {
    if (path.includes(n)) {
      const cycle = path.slice(path.indexOf(n)).map((each) => nodes[each]!.id);
      violations.push(`the calls ${cycle.join()} have no serial order`);
    }
    if (visited.has(n)) return;
    visited.add(n);
    for (const next of nodes[n]!.next) visit(next, [...path, n]);
  };
  for (const n of nodes.keys()) visit(n, []);
  return violations;
}
