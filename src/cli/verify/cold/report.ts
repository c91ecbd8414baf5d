import { dollarsOf, workerDollars } from "../../../protocol/prices.ts";
import { formatTable } from "../../terminal/format.ts";
import { assumed } from "../assumptions.ts";
import { formatCheck } from "../report.ts";
import { formatSeconds } from "./idle.ts";
import type { ColdMeasurement, ColdVerification } from "./run.ts";

/** The number of replicas that had a cold start. */
const countRestarts = ({ replicas }: ColdMeasurement): number =>
  replicas.filter((replica) => replica?.hasRestarted).length;

/**
 * True if the request woke the namespace. Each replica that wakes sets an alarm, and its counter still shows that
 * once the namespace sleeps again.
 */
const hasWoken = ({ replicas }: ColdMeasurement): boolean =>
  replicas.some((replica) => replica !== null && replica.counts.alarmsSet > 0);

/** The calculated price of a million such requests, in dollars; null if the usage of a replica is unknown. */
function priceOf({ replicas }: ColdMeasurement): number | null {
  let dollars = workerDollars;
  for (const replica of replicas) {
    if (replica === null) return null;
    const { requests, rows, time } = dollarsOf(replica.counts);
    dollars += requests + rows + time;
  }
  return Math.round(dollars * 100) / 100;
}

/** Describes the result in JSON, with names as in the HTTP API. */
export function describeColdVerification({ idleMs, write, read, watch }: ColdVerification): object {
  const describe = (measurement: ColdMeasurement): object => ({
    warm_ms: measurement.warmMs,
    cold_ms: measurement.coldMs,
    connect_ms: measurement.connectMs,
    replicas: measurement.replicas.length,
    restarted_replicas: countRestarts(measurement),
    woke_namespace: hasWoken(measurement),
    calculated_dollars_per_million: priceOf(measurement),
  });
  return {
    idle_seconds: idleMs / 1000,
    write: describe(write),
    read: describe(read),
    watch,
    assumed,
  };
}

/** Describes the result for people. */
export function formatColdVerification({ idleMs, write, read, watch }: ColdVerification): string {
  const row = (name: string, format: (measurement: ColdMeasurement) => string): string[] => [
    name,
    format(write),
    format(read),
  ];
  const table = formatTable([
    ["", "write", "read"],
    row("warm, median", ({ warmMs }) => `${warmMs} ms`),
    row(`after ${formatSeconds(idleMs)} idle`, ({ coldMs }) => `${coldMs} ms`),
    row("reconnect before it", ({ connectMs }) => `${connectMs} ms`),
    row("replicas restarted", (each) => `${countRestarts(each)} of ${each.replicas.length}`),
    row("woke the namespace", (each) => (hasWoken(each) ? "yes" : "no")),
    row("price of a million", (each) => formatPrice(priceOf(each))),
  ]);
  const notes = [
    hasWoken(write)
      ? "The write woke the namespace, so its price includes the alarms and heartbeats until the next sleep."
      : "The write left the namespace asleep, which is the cheapest case of a rare write.",
    `The idle time added ${addedMs(write)} ms to the write and ${addedMs(read)} ms to the read. The simulation assumes ${assumed.cold_start_ms} ms for a cold start.`,
    "Prices are calculated from the operations that the replicas counted.",
  ];
  if (countRestarts(write) === 0 || countRestarts(read) === 0) {
    notes.push("A request without restarted replicas had no cold start: try a longer --idle.");
  }
  return [table, "", ...notes, "", `idle watch  ${formatCheck(watch)}`].join("\n");
}

const addedMs = ({ coldMs, warmMs }: ColdMeasurement): number => Math.round(coldMs - warmMs);

const formatPrice = (dollars: number | null): string =>
  dollars === null ? "unknown" : `$${dollars.toFixed(2)}`;
