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
  ["Worker, at most", ({ worker }) => worker],
  ["Operations", ({ operations }) => operations],
  ["Storage", ({ storage }) => storage],
  ["Total", ({ worker, operations, storage }) => worker + operations + storage],
];

export function Cost({ intervals, bytes, basis }: CostProps): VNode {
  const bill = useMemo(() => estimateMonth(intervals, bytes), [intervals]);
  return (
    <section class="panel" aria-labelledby="cost-title">
      <h2 id="cost-title">Estimated cost of a month</h2>
      <div class="halves">
        <table class="bill">
          <tbody>
            {rows.map(([name, read]) => (
              <tr key={name}>
                <th scope="row">{name}</th>
                <td>{formatDollars(read(bill))}</td>
              </tr>
            ))}
          </tbody>
        </table>
        <div class="stack">
          <p>Extrapolated from {basis}, as if this load lasted 30 days.</p>
          <p class="hint">
            List prices, without the usage that your plan includes. The Worker row is an upper
            bound: it bills a request for each call, but calls through a binding cost only CPU time.
          </p>
        </div>
      </div>
    </section>
  );
}
