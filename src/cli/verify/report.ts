import { exitCodes } from "../failure.ts";
import { formatTable } from "../terminal/format.ts";
import type { HistoryVerdict } from "./history.ts";
import { type Latency, summarise } from "./latency.ts";
import type { Comparison } from "./replicas.ts";
import type { Verification } from "./run.ts";

/** A violation counts more than a check without a result. */
export function exitCodeOf({ history, replicas }: Verification): number {
  const { comparison } = replicas;
  if (history.type === "violation" || comparison.type === "different") return exitCodes.failed;
  const isDecided = history.type !== "undecided" && comparison.type !== "undecided";
  return isDecided ? 0 : exitCodes.unknownOutcome;
}

const latenciesOf = ({ recording }: Verification): readonly (readonly [string, Latency])[] =>
  [...recording.latencies].map(([name, times]) => [name, summarise(times)]);

/** Describes the result in JSON, with names as in the HTTP API. */
export function describeVerification(verification: Verification): object {
  const { recording, seconds, history, replicas, dollars } = verification;
  const { type, ...compared } = replicas.comparison;
  return {
    requests: recording.size,
    seconds,
    errors: Object.fromEntries(recording.errors),
    history: { result: history.type, ...("reason" in history && { reason: history.reason }) },
    replicas: { result: type, count: replicas.count, ...compared },
    latency_ms: Object.fromEntries(latenciesOf(verification)),
    calculated_dollars: dollars,
  };
}

/** Describes the result for people. */
export function formatVerification(verification: Verification): string {
  const { recording, seconds, history, replicas, dollars } = verification;
  const errors = [...recording.errors].map(([code, count]) => `${count} ${code}`);
  const formatMs = (ms: number | null): string => (ms === null ? "-" : `${ms} ms`);
  return [
    `requests  ${recording.size} in ${seconds.toFixed(1)} s`,
    ...(errors.length === 0 ? [] : [`failed    ${errors.join(", ")}: no violation`]),
    `history   ${formatHistory(history)}`,
    `replicas  ${formatComparison(replicas.comparison, replicas.count)}`,
    `price     ${dollars === null ? "unknown" : `$${dollars.toFixed(4)}, calculated`}`,
    "",
    formatTable([
      ["latency", "median", "99 %", "samples"],
      ...latenciesOf(verification).map(([name, { median, p99, samples }]) => [
        name,
        formatMs(median),
        formatMs(p99),
        String(samples),
      ]),
    ]),
  ].join("\n");
}

function formatHistory(verdict: HistoryVerdict): string {
  switch (verdict.type) {
    case "linearizable":
      return "linearizable";
    case "violation":
      return `NOT linearizable\n\n${verdict.reason}\n`;
    case "undecided":
      return `not decided: ${verdict.reason}`;
  }
}

function formatComparison(comparison: Comparison, count: number): string {
  switch (comparison.type) {
    case "equal":
      return `the states of all ${count} are equal at entry ${comparison.entry}`;
    case "different":
      return `DIFFERENT: ${comparison.reason}`;
    case "undecided":
      return `not decided: ${comparison.reason}`;
  }
}
