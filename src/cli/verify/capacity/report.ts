import { exitCodes } from "../../failure.ts";
import { formatTable } from "../../terminal/format.ts";
import { limits } from "./limit.ts";
import { type Capacity, firstRate, type Step, type StoredPuts } from "./run.ts";
import type { Transfer } from "./transfer.ts";

/** A failed check counts more than a check without a result. */
export function exitCodeOfCapacity({ transfer, puts }: Capacity): number {
  if (transfer.result === "failed" || puts.result === "lost") return exitCodes.failed;
  return transfer.result === "passed" && puts.result === "stored" ? 0 : exitCodes.unknownOutcome;
}

/** Describes the result in JSON, with names as in the HTTP API. */
export function describeCapacity(capacity: Capacity, maxDollars: number): object {
  const { requests, isolates, rate, limit, steps, transfer, puts } = capacity;
  return {
    requests,
    isolates,
    rate: { per_second: rate, at_least: limit !== "store", limit, reason: limits[limit] },
    steps: steps.map(describeStep),
    transfer: describeTransfer(transfer),
    puts,
    max_dollars: maxDollars,
  };
}

const describeStep = ({ latency, calls, ...step }: Step): object => ({
  ...step,
  latency_ms: latency,
  calls_per_second: calls,
});

function describeTransfer(transfer: Transfer): object {
  if (transfer.result === "undecided") return transfer;
  const { gapMs, ...rest } = transfer;
  return { ...rest, longest_gap_ms: gapMs };
}

/** Describes the result for people. */
export function formatCapacity(capacity: Capacity): string {
  const { isolates, steps, transfer, puts } = capacity;
  const formatMs = (ms: number | null): string => (ms === null ? "-" : `${ms} ms`);
  return [
    `isolates  ${isolates ?? "unknown"}`,
    `rate      ${formatRate(capacity)}`,
    `transfer  ${formatTransfer(transfer)}`,
    `puts      ${formatPuts(puts)}`,
    "",
    formatTable([
      ["rate", "sent", "median", "99 %", "slow", "calls/s", "batchers", "failed"],
      ...steps.map(({ rate, requests, latency, slow, calls, batchers, errors }) =>
        [
          rate,
          requests,
          formatMs(latency.median),
          formatMs(latency.p99),
          slow,
          calls ?? "unknown",
          batchers ?? "unknown",
          formatErrors(errors),
        ].map(String),
      ),
    ]),
  ].join("\n");
}

const formatErrors = (errors: Readonly<Record<string, number>>): string =>
  Object.entries(errors)
    .map(([code, count]) => `${count} ${code}`)
    .join(", ") || "0";

function formatRate({ rate, limit }: Capacity): string {
  const reason = limits[limit];
  if (limit !== "store") {
    return `${rate === null ? "unknown" : `at least ${rate} requests a second`}: ${reason}`;
  }
  if (rate === null) return `less than ${firstRate} requests a second: ${reason}`;
  return `${rate} requests a second; at ${2 * rate}, ${reason}`;
}

function formatTransfer(transfer: Transfer): string {
  if (transfer.result === "undecided") return `not decided: ${transfer.reason}`;
  const { result, from, to, rate, gapMs, requests, errors } = transfer;
  return [
    `${result === "passed" ? "passed" : "FAILED"}: from replica ${from} to ${to} at ${rate} requests a second`,
    `longest gap: ${gapMs.put} ms for puts, ${gapMs.get} ms for gets`,
    `failed: ${formatErrors(errors)} of ${requests} requests`,
  ].join("\n          ");
}

function formatPuts(puts: StoredPuts): string {
  switch (puts.result) {
    case "stored":
      return `all ${puts.acknowledged} acknowledged puts are stored`;
    case "lost":
      return `LOST: reads did not find ${puts.lost} of ${puts.acknowledged} acknowledged puts`;
    case "undecided":
      return `not decided: ${puts.reason}`;
  }
}
