/** The metrics of a scrape without names. Their number does not grow with the store. */
import { reasonsWorstFirst } from "../../protocol/store-status.ts";
import type { MetricFamily, Sample } from "../metrics/text-format.ts";
import type { StoreSummary } from "./summary.ts";
import { maxNamed, nameUnhealthy } from "./tally.ts";

interface StoreMetric extends Pick<MetricFamily, "name" | "help"> {
  readonly read: (summary: StoreSummary) => readonly Sample[];
}

const total = (
  name: string,
  help: string,
  read: (summary: StoreSummary) => number | boolean,
): StoreMetric => ({
  name,
  help,
  read: (summary) => [{ labels: {}, value: Number(read(summary)) }],
});

/** docs/guides/monitoring.md describes them in the same words. */
export const storeMetrics: readonly StoreMetric[] = [
  total("quorumkv_store_namespaces", "number of namespaces", ({ tally }) => tally.namespaces),
  total(
    "quorumkv_store_storage_bytes",
    "sum over all namespaces of the storage of their largest replica",
    ({ tally }) => tally.bytes,
  ),
  total(
    "quorumkv_store_unhealthy_namespaces",
    "namespaces that need attention for any reason",
    ({ tally }) => tally.unhealthy,
  ),
  {
    name: "quorumkv_store_attention",
    help: "namespaces that need attention, by reason",
    read: ({ tally }) =>
      reasonsWorstFirst.map((reason) => ({
        labels: { reason },
        value: tally.byReason[reason] ?? 0,
      })),
  },
  {
    name: "quorumkv_attention",
    help: `1 for each reason why a namespace needs attention; only for the ${maxNamed} worst namespaces, and for the registry`,
    read: ({ tally, registry }) =>
      [...nameUnhealthy(registry === null ? [] : [registry]), ...tally.named].flatMap(
        ({ name, reasons }) =>
          reasons.map((reason) => ({ labels: { namespace: name, reason }, value: 1 })),
      ),
  },
  total(
    "quorumkv_store_scan_complete",
    "1 if the totals cover all namespaces; 0 during the first pass, and while the registry has no leader",
    ({ isComplete }) => isComplete,
  ),
  total(
    "quorumkv_store_scan_age_seconds",
    "age of the oldest result in the totals",
    ({ tally }) => Math.max(0, Date.now() - tally.beganMs) / 1000,
  ),
  total(
    "quorumkv_store_scan_namespaces",
    "namespaces that the newest pass has examined so far",
    ({ examined }) => examined,
  ),
];

export const readStoreMetrics = (summary: StoreSummary): MetricFamily[] =>
  storeMetrics.map(({ name, help, read }) => ({
    name,
    type: "gauge",
    help,
    samples: read(summary),
  }));
