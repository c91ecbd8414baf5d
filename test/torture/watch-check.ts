import {
  type Operation,
  type Value,
  changedKey,
  writtenValue,
} from "../../src/linearizability/operation.ts";
import type { ReceivedEvent } from "../support/clients/event-source.ts";

/** The events that one watcher received, from the first revision on. */
export interface WatchHistory {
  readonly name: string;
  readonly events: readonly ReceivedEvent[];
  /** The watcher has received all events up to this revision. */
  readonly revision: number;
}

/**
 * Checks the events of watchers against the operations of clients and against each other. Each
 * acknowledged write appears exactly once, at its revision; one with an unknown outcome at most
 * once; a refused one never. A read found the value of the event at its revision.
 *
 * @returns the errors, the first of each kind.
 */
export function checkWatched(
  operations: readonly Operation[],
  watched: readonly WatchHistory[],
): string[] {
  const complaints = [
    ...watched.map(checkOrder),
    ...watched.map((each) => checkAgreement(each, watched)),
    checkAcknowledged(operations, watched),
    checkCauses(operations, told(watched)),
    checkReads(operations, watched),
  ];
  return complaints.filter((complaint) => complaint !== null);
}

/** All events by revision, with values where a watcher received them. */
function told(watched: readonly WatchHistory[]): ReadonlyMap<number, ReceivedEvent> {
  const all = new Map<number, ReceivedEvent>();
  for (const { events } of watched) {
    for (const event of events) {
      if (all.get(event.revision)?.omitted ?? true) all.set(event.revision, event);
    }
  }
  return all;
}

function checkOrder({ name, events }: WatchHistory): string | null {
  const at = events.findIndex((event, i) => i > 0 && event.revision <= events[i - 1]!.revision);
  if (at === -1) return null;
  return `${name} received ${describe(events[at]!)} after ${describe(events[at - 1]!)}`;
}

function checkAgreement(
  { name, events, revision }: WatchHistory,
  others: readonly WatchHistory[],
): string | null {
  const own = new Map(events.map((event) => [event.revision, event]));
  for (const other of others) {
    for (const event of other.events) {
      if (event.revision > revision) continue;
      const same = own.get(event.revision);
      if (same === undefined)
        return `${name} did not receive ${describe(event)}, but ${other.name} did`;
      if (!areAlike(same, event)) {
        return `${name} received ${describe(same)}, and ${other.name} ${describe(event)}`;
      }
    }
  }
  return null;
}

function areAlike(a: ReceivedEvent, b: ReceivedEvent): boolean {
  const [one, two] = [a, b].map(({ type, key, version }) => `${type} ${key} ${version}`);
  return one === two && (a.omitted || b.omitted || a.value === b.value);
}

/** The last revision that a watcher has reached. */
const endOf = (watched: readonly WatchHistory[]): number =>
  Math.max(...watched.map(({ revision }) => revision));

function checkAcknowledged(
  operations: readonly Operation[],
  watched: readonly WatchHistory[],
): string | null {
  const events = told(watched);
  const end = endOf(watched);
  for (const operation of operations) {
    const { rev, key } = operation;
    if (!changedKey(operation) || rev === undefined || rev > end) continue;
    const event = events.get(rev);
    const value = writtenValue(operation);
    if (event === undefined) return `no event for ${lineOf(operation)}`;
    if (event.key === key && isValue(event, value)) continue;
    return `event ${describe(event)} for ${lineOf(operation)}`;
  }
  return null;
}

/** Each event has exactly one cause, and each cause one event. */
function checkCauses(
  operations: readonly Operation[],
  events: ReadonlyMap<number, ReceivedEvent>,
): string | null {
  const acknowledged = new Map<number, Operation>();
  const writers = new Map<string, Operation>();
  const deleters = new Set<string>();
  for (const operation of operations) {
    if (changedKey(operation) && operation.rev !== undefined) {
      acknowledged.set(operation.rev, operation);
    }
    const value = writtenValue(operation);
    if (value !== null) writers.set(`${operation.key} ${value}`, operation);
    const mayDelete = operation.op === "delete" && operation.status === "info";
    if (mayDelete) deleters.add(operation.key);
  }
  const seen = new Map<Operation, ReceivedEvent>();
  for (const event of events.values()) {
    if (acknowledged.has(event.revision) || event.omitted) continue;
    if (event.type !== "put") {
      if (deleters.has(event.key)) continue;
      return `no request for event ${describe(event)}`;
    }
    const writer = writers.get(`${event.key} ${event.value}`);
    if (writer === undefined) return `no request for event ${describe(event)}`;
    if (writer.status !== "info") return `event ${describe(event)} for ${lineOf(writer)}`;
    const before = seen.get(writer);
    if (before !== undefined) return `event ${describe(event)} repeats ${describe(before)}`;
    seen.set(writer, event);
  }
  return null;
}

function checkReads(
  operations: readonly Operation[],
  watched: readonly WatchHistory[],
): string | null {
  const events = told(watched);
  const end = endOf(watched);
  for (const operation of operations) {
    if (operation.op !== "get" || operation.status !== "ok") continue;
    const { output = null, rev, key } = operation;
    if (output === null || rev === undefined || rev > end) continue;
    const event = events.get(rev);
    if (event?.key === key && isValue(event, output)) continue;
    return `${event === undefined ? "no event" : `event ${describe(event)}`} for ${lineOf(operation)}`;
  }
  return null;
}

function isValue({ type, value, omitted }: ReceivedEvent, expected: Value | null): boolean {
  if (expected === null) return type === "delete";
  return type === "put" && (omitted === true || value === expected);
}

const describe = ({ type, key, revision, value, omitted }: ReceivedEvent): string => {
  const what = type === "put" ? ` ${omitted ? "…" : value}` : "";
  return `${type} ${key}${what} at ${revision}`;
};

const lineOf = ({ client, op, key, status, rev, ...rest }: Operation): string => {
  const value = writtenValue({ client, op, key, status, ...rest } as Operation);
  const parts = [
    op,
    key,
    value ?? "",
    `by ${client},`,
    status,
    rev === undefined ? "" : `at ${rev}`,
  ];
  return parts.filter(Boolean).join(" ");
};
