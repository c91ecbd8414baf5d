import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { formatMs, formatRate, formatTimeOfDay } from "../../model/format.ts";
import {
  axisEnd,
  coarsen,
  type Interval,
  type Operation,
  quantileMs,
  timedOperations,
  trafficOf,
  writeOperations,
} from "../../model/usage.ts";
import { Plot } from "../../parts/plot.tsx";

interface LiveChartsProps {
  readonly intervals: readonly Interval[];
  readonly startMs: number;
  readonly endMs: number;
}

const maxPoints = 60;

/** The shortest time axis, in ms. */
const minSpanMs = 60_000;

/** The bound of the last finite bucket, in ms. Slower requests are drawn there. */
const maxLatencyMs = 5000;

interface Series {
  readonly name: string;
  readonly colour: "first" | "second" | "warning" | "bad";
  /** Null leaves a gap. */
  readonly read: (interval: Interval) => number | null;
}

const rate =
  (
    count: "requests" | "failed" | "rejected" | "conflicts",
    wanted?: readonly Operation[],
  ): Series["read"] =>
  ({ counters, startMs, endMs }) =>
    (1000 * trafficOf(counters, wanted)[count]) / (endMs - startMs);

const latency =
  (share: number): Series["read"] =>
  ({ counters }) => {
    const ms = quantileMs(trafficOf(counters, timedOperations), share);
    return ms === null ? null : Math.min(ms, maxLatencyMs);
  };

const charts: readonly (readonly [string, (value: number) => string, readonly Series[]])[] = [
  [
    "Requests per second",
    formatRate,
    [
      { name: "all", colour: "first", read: rate("requests") },
      { name: "writes", colour: "second", read: rate("requests", writeOperations) },
    ],
  ],
  [
    "Errors and conflicts per second",
    formatRate,
    [
      { name: "rejected (4xx)", colour: "warning", read: rate("rejected") },
      { name: "failed (5xx)", colour: "bad", read: rate("failed") },
      { name: "conflicts (412)", colour: "first", read: rate("conflicts") },
    ],
  ],
  [
    "Measured latency, at most",
    formatMs,
    [
      { name: "median", colour: "first", read: latency(0.5) },
      { name: "99th percentile", colour: "second", read: latency(0.99) },
    ],
  ],
];

export function LiveCharts({ intervals, startMs, endMs }: LiveChartsProps): VNode {
  // An hour has many counters, and the page renders more often than they change.
  const { points, lines } = useMemo(() => {
    const joined = coarsen(intervals, maxPoints);
    return {
      points: joined,
      lines: charts.map((chart) => chart[2].map(({ read }) => joined.map(read))),
    };
  }, [intervals]);
  const spanMs = Math.max(minSpanMs, endMs - startMs);
  const x = (ms: number): number => (100 * (ms - startMs)) / spanMs;
  const labels = [startMs, startMs + spanMs].map(formatTimeOfDay);
  return (
    <div class="charts">
      {charts.map(([title, format, series], index) => {
        const values = lines[index]!;
        const top = axisEnd(
          Math.max(0, ...values.flat().map(Number)) || (format === formatMs ? 10 : 1),
        );
        const legend = series.map(({ name }, i) => {
          const last = values[i]!.at(-1) ?? null;
          return `${name}: ${last === null ? "–" : format(last)}`;
        });
        // Each value is the mean of its interval, so the line has steps.
        const pathOf = (line: readonly (number | null)[]): string =>
          points
            .map((point, i) => {
              const value = line[i] ?? null;
              if (value === null) return "";
              const move = (line[i - 1] ?? null) === null ? "M" : "L";
              return `${move}${x(point.startMs)} ${100 - (100 * value) / top}H${x(point.endMs)}`;
            })
            .join("");
        return (
          <figure key={title}>
            <h3>{title}</h3>
            <Plot top={top} format={format} labels={labels} description={title}>
              {series.map(({ colour }, i) => (
                <path class={`series ${colour}`} d={pathOf(values[i]!)} />
              ))}
            </Plot>
            <figcaption class="hint">
              {series.map(({ colour }, i) => (
                <span class={`legend ${colour}`}>{legend[i]}</span>
              ))}
            </figcaption>
          </figure>
        );
      })}
    </div>
  );
}
