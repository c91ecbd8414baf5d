import type { VNode } from "preact";
import { formatMs, formatNumber, formatRate } from "../../model/format.ts";
import type { Sample } from "../../model/metrics.ts";
import { axisEnd, operations, quantileMs, timedOperations, trafficOf } from "../../model/usage.ts";
import { Plot } from "../../parts/plot.tsx";

const formatBound = (ms: number | null): string =>
  ms === null ? "–" : ms === Infinity ? "> 5 s" : `≤ ${formatMs(ms)}`;

/** Shows the counters as the replicas have them. */
export function Totals({ counters }: { readonly counters: readonly Sample[] }): VNode {
  const { buckets } = trafficOf(counters, timedOperations);
  const counts = buckets.map(([, count], i) => count - (buckets[i - 1]?.[1] ?? 0));
  const top = axisEnd(Math.max(2, ...counts));
  const width = 100 / counts.length;
  const labels = buckets.map(([ms]) =>
    ms === Infinity ? "∞" : ms < 1000 ? String(ms) : `${ms / 1000}k`,
  );
  const description = buckets.map(([ms], i) => `${formatBound(ms)}: ${counts[i]}`).join(", ");
  return (
    <section class="panel" aria-labelledby="totals-title">
      <h2 id="totals-title">Totals</h2>
      <p class="hint">
        Since the replicas last restarted. A conflict is a failed condition (412). Conflicts and the
        statuses 404 and 409 do not count as errors.
      </p>
      <div class="halves">
        <div class="scroll">
          <table class="totals">
            <thead>
              <tr>
                {["Operation", "Requests", "Errors", "Conflicts", "Median", "99th percentile"].map(
                  (name) => (
                    <th scope="col">{name}</th>
                  ),
                )}
              </tr>
            </thead>
            <tbody>
              {operations.map((operation) => {
                const traffic = trafficOf(counters, [operation]);
                const isTimed = timedOperations.includes(operation);
                return (
                  <tr key={operation}>
                    <th scope="row">{operation}</th>
                    <td>{formatNumber(traffic.requests)}</td>
                    <td>{formatNumber(traffic.failed + traffic.rejected)}</td>
                    <td>{formatNumber(traffic.conflicts)}</td>
                    {[0.5, 0.99].map((share) => (
                      <td>{formatBound(isTimed ? quantileMs(traffic, share) : null)}</td>
                    ))}
                  </tr>
                );
              })}
            </tbody>
          </table>
        </div>
        {counts.length === 0 ? (
          <p class="empty">No reads or writes are counted yet.</p>
        ) : (
          <figure>
            <h3>Requests by measured latency</h3>
            <Plot top={top} format={formatRate} labels={labels} hasBars description={description}>
              {counts.map((count, i) => {
                const height = count === 0 ? 0 : Math.max(1, (100 * count) / top);
                const x = (i + 0.1) * width;
                return (
                  <rect class="count" x={x} y={100 - height} width={0.8 * width} height={height} />
                );
              })}
            </Plot>
            <figcaption class="hint">Upper bound in ms, of reads, lists and writes</figcaption>
          </figure>
        )}
      </div>
    </section>
  );
}
