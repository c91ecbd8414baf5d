/** Prints the results of one scenario. */
import { type IntervalResult, type ObjectLoad, sum } from "../../test/world/traffic-results.ts";
import type { Traffic, TrafficResult } from "../../test/world/traffic.ts";

const percent = (share: number, digits = 1): string => `${(100 * share).toFixed(digits)} %`;

const list = (counts: Readonly<Record<string, number>>): string =>
  Object.entries(counts)
    .map(([name, count]) => `${name} ${Math.round(count)}`)
    .join(", ");

const describeObject = ({ callsPerSecond, cpuShare, refused }: ObjectLoad): string =>
  `${Math.round(callsPerSecond)} calls/s, CPU ${percent(cpuShare, 0)}, ${refused} refused`;

function describeBatchers({ batchers }: IntervalResult): string[] {
  const regions = Object.groupBy(Object.entries(batchers), ([id]) => id.replace(/-\d+$/, ""));
  return Object.entries(regions).map(([region, entries = []]) => {
    const loads = entries.map(([, load]) => load);
    const calls = Math.round(sum(loads.map(({ callsPerSecond }) => callsPerSecond)));
    const [busiest] = loads.toSorted((a, b) => b.cpuShare - a.cpuShare);
    return `${region}: ${loads.length} in use, ${calls} calls/s; the busiest: ${describeObject(busiest!)}`;
  });
}

export function printPhases({ phases }: Traffic, result: TrafficResult): void {
  for (const [i, phase] of result.phases.entries()) {
    const { perSecond, seconds, event } = phases[i]!;
    const lines = [
      `${perSecond} a second for ${seconds} s${typeof event === "string" ? `, after ${event}` : ""}`,
      `calls: ${list(phase.codes)}; HTTP responses: ${list(phase.responses)}`,
      `within 1 s ${percent(phase.timelyShare, 2)}, failed ${percent(phase.failedShare, 2)}, goodput ${Math.round(phase.goodput)}/s, p50 ${phase.p50Ms} ms, p99 ${phase.p99Ms} ms`,
      `gets within 1 s ${percent(phase.gets.timelyShare, 2)}, failed ${percent(phase.gets.failedShare, 2)}`,
      `longest gap ${phase.gapMs} ms (${list(phase.gapMsByRegion)}), new terms ${phase.newTerms}, $${phase.dollars.toFixed(3)} a million`,
      ...Object.entries(phase.replicas).map(
        ([id, load]) =>
          `replica ${id}: ${describeObject(load)} (${list(load.callsPerSecondByPath)})`,
      ),
      ...describeBatchers(phase),
      ...Object.entries(phase.registry).map(
        ([id, load]) => `registry ${id}: ${describeObject(load)}`,
      ),
    ];
    console.log(lines.join("\n  "));
  }
  for (const { accepted, acceptedUntilMs } of result.revocations)
    console.log(`a revoked token: ${accepted} successes, the last after ${acceptedUntilMs} ms`);
  for (const name of ["violations", "errors"] as const) {
    const found = result[name];
    console.log([`${name}: ${found.length}`, ...[...new Set(found)].slice(0, 3)].join("\n  "));
  }
}

export function printSeries({ series }: TrafficResult): void {
  const head = [
    "second",
    "offered",
    "failed",
    "in 1 s",
    "goodput",
    "p50",
    "p99",
    "batchers",
    "refused",
  ];
  const rows = series.map((step) => [
    step.startMs / 1000,
    step.calls,
    Math.round(step.failedShare * step.calls),
    percent(step.timelyShare, 0),
    Math.round(step.goodput),
    step.p50Ms ?? "-",
    step.p99Ms ?? "-",
    Object.keys(step.batchers).length,
    sum(Object.values({ ...step.replicas, ...step.batchers }).map(({ refused }) => refused)),
    Object.entries(step.replicas)
      .map(
        ([id, load]) => `  ${id}: ${Math.round(load.callsPerSecond)} ${percent(load.cpuShare, 0)}`,
      )
      .join(""),
  ]);
  for (const cells of [[...head, "  replicas: calls/s and CPU"], ...rows])
    console.log(cells.map((cell) => String(cell).padStart(9)).join(""));
}
