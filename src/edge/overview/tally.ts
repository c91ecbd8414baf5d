/** Sums up the statuses of any number of namespaces in a bounded size. */
import {
  type AttentionReason,
  type NamespaceStatus,
  reasonsWorstFirst,
} from "../../protocol/store-status.ts";

/** The most namespaces that a tally names. This bounds its size, and the number of time series in a scrape. */
export const maxNamed = 100;

export interface NamedNamespace {
  readonly name: string;
  /** The worst reason is first. */
  readonly reasons: readonly AttentionReason[];
}

export interface Tally {
  /** When the first namespace was examined, as Unix time in ms. */
  readonly beganMs: number;
  readonly namespaces: number;
  readonly bytes: number;
  /** The number of namespaces that need attention, for any reason and for each one. */
  readonly unhealthy: number;
  readonly byReason: Readonly<Partial<Record<AttentionReason, number>>>;
  /** The worst of the namespaces that need attention. */
  readonly named: readonly NamedNamespace[];
}

export const emptyTally = (beganMs: number): Tally => ({
  beganMs,
  namespaces: 0,
  bytes: 0,
  unhealthy: 0,
  byReason: {},
  named: [],
});

export function addToTally(tally: Tally, statuses: readonly NamespaceStatus[]): Tally {
  const found = nameUnhealthy(statuses);
  const byReason = { ...tally.byReason };
  for (const reason of found.flatMap(({ reasons }) => reasons))
    byReason[reason] = (byReason[reason] ?? 0) + 1;
  return {
    beganMs: tally.beganMs,
    namespaces: tally.namespaces + statuses.length,
    bytes: statuses.reduce((sum, { bytes }) => sum + (bytes ?? 0), tally.bytes),
    unhealthy: tally.unhealthy + found.length,
    byReason,
    named: keepWorst([...tally.named, ...found]),
  };
}

export const nameUnhealthy = (statuses: readonly NamespaceStatus[]): readonly NamedNamespace[] =>
  statuses
    .filter(({ attention }) => attention.length > 0)
    .map(({ name, attention }) => ({ name, reasons: attention.map(({ reason }) => reason) }));

/**
 * Combines a complete tally with the next one, which has reached the namespace `position`. Bad news shows at once, and
 * the counts fall when the next tally is complete.
 */
export function combineTallies(complete: Tally, partial: Tally, position: string): Tally {
  const higherCount = (reason: AttentionReason) =>
    [reason, Math.max(complete.byReason[reason] ?? 0, partial.byReason[reason] ?? 0)] as const;
  return {
    ...complete,
    unhealthy: Math.max(complete.unhealthy, partial.unhealthy),
    byReason: Object.fromEntries(reasonsWorstFirst.map(higherCount)),
    named: keepWorst([...partial.named, ...complete.named.filter(({ name }) => name > position)]),
  };
}

const rankOf = ({ reasons }: NamedNamespace): number => reasonsWorstFirst.indexOf(reasons[0]!);

const keepWorst = (named: readonly NamedNamespace[]): readonly NamedNamespace[] =>
  named.toSorted((a, b) => rankOf(a) - rankOf(b)).slice(0, maxNamed);
