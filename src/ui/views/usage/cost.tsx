import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { formatDollars } from "../../model/format.ts";
import { type Bill, estimateMonth, type Interval } from "../../model/usage.ts";

interface CostProps {
  readonly intervals: readonly Interval[];
  /** The size of each replica. */
  readonly bytes: readonly number[];
  /** The requests and the period of the intervals, in words. */
  readonly basis: string;
}

const rows: readonly (readonly [string, (bill: Bill) => number])[] = [
  ["Worker", ({ worker }) => worker],
  ["Operations", ({ operations }) => operations],
  ["Storage", ({ storage }) => storage],
  ["Total", ({ worker, operations, storage }) => worker + operations + storage],
];

export function Cost({ intervals, bytes, basis }: CostProps): VNode {
  const bills = useMemo(() => estimateMonth(intervals, bytes), [intervals]);
  return (
    <section class="panel" aria-labelledby="cost-title">
      <h2 id="cost-title">Estimated cost of a month</h2>
      <div class="halves">
        <table class="bill">
          <thead>
            <tr>
              <th scope="col">30 days</th>
              <th scope="col">quorumkv</th>
              <th scope="col">Workers KV</th>
            </tr>
          </thead>
          <tbody>
            {rows.map(([name, read]) => (
              <tr key={name}>
                <th scope="row">{name}</th>
                <td>{formatDollars(read(bills.quorumkv))}</td>
                <td>{formatDollars(read(bills.workersKv))}</td>
              </tr>
            ))}
          </tbody>
        </table>
        <div class="stack">
          <p>Extrapolated from {basis}, as if this load lasted all month.</p>
          <p class="hint">
            List prices, without the usage that your plan includes. For Workers KV, a batch or
            transaction counts as one operation.
          </p>
        </div>
      </div>
    </section>
  );
}
