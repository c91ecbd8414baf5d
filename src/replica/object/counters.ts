/**
 * The counters behind the metrics of a replica. An object is evicted from memory after a few seconds without
 * requests, mostly before its counters are read, but its isolate often remains. So the counters belong to the
 * isolate, cost no row, and begin at zero in a new one. Every collection here has a limit, because an isolate
 * can hold any number of replicas.
 */
import type { UsageCounts } from "../../protocol/management.ts";
import {
  addHistogram,
  type CacheCounts,
  createHistogram,
  type EdgeMetrics,
  histogramLength,
  type MutableHistogram,
  type ReplicaMetrics,
} from "../../protocol/metrics.ts";
import { ClientDays } from "./client-days.ts";
import { DamagedPeers } from "./damaged-peers.ts";
import { addUsage, createUsageCounts } from "./metering.ts";
import { RecentIds } from "./recent-ids.ts";

/** The events that the driver counts. */
export interface DriverCounters {
  /** The number of times that another leader has replaced a known one. */
  leaderChanges: number;
  /** The number of times that the state of the replica was found to differ from that of a majority. */
  divergences: number;
  readonly damaged: DamagedPeers;
  /** See ReplicaMetrics. */
  readonly commits: MutableHistogram;
}

export const createDriverCounters = (): DriverCounters => ({
  leaderChanges: 0,
  divergences: 0,
  damaged: new DamagedPeers(),
  commits: createHistogram(),
});

/** The most kinds of requests that are counted separately: more than clients of one namespace cause. */
const maxKinds = 500;

/** The counters of a replica over all instances of its object in this isolate. */
export class ReplicaCounters {
  readonly driver = createDriverCounters();
  readonly clients = new ClientDays();
  readonly #requests = new Map<string, MutableHistogram>();
  #cache: CacheCounts = [0, 0];
  readonly #reports: RecentIds;
  /** The usage of all former instances together. */
  readonly #formerUsage = createUsageCounts();
  #usage: UsageCounts = createUsageCounts();

  constructor(reports: RecentIds) {
    this.#reports = reports;
  }

  /** @param usage the usage of the new instance, which continues to count in it. */
  beginInstance(usage: UsageCounts): void {
    addUsage(this.#formerUsage, this.#usage);
    this.#usage = usage;
  }

  /** Adds the requests of a report. Returns false if they were added before. */
  addReport({ id, requests, cache = [0, 0] }: EdgeMetrics): boolean {
    if (!this.#reports.add(id)) return false;
    this.#cache = [this.#cache[0] + cache[0], this.#cache[1] + cache[1]];
    for (const [kind, durations] of requests) {
      const known = this.#requests.get(kind);
      // Another release may have other buckets.
      const isCountable = durations.length === histogramLength;
      if (!isCountable || (known === undefined && this.#requests.size >= maxKinds)) continue;
      const sum = known ?? createHistogram();
      this.#requests.set(kind, sum);
      addHistogram(sum, durations);
    }
    return true;
  }

  get totals(): Omit<DriverCounters, "damaged"> &
    Pick<ReplicaMetrics, "damagedPeers" | "usage" | "requests" | "cache"> {
    const usage = { ...this.#formerUsage };
    addUsage(usage, this.#usage);
    const { damaged, ...events } = this.driver;
    const damagedPeers = damaged.recent;
    return {
      ...events,
      ...(damagedPeers.length > 0 && { damagedPeers }),
      usage,
      requests: [...this.#requests],
      cache: this.#cache,
    };
  }
}

/** The counters of the replicas in an isolate. */
export class CountersOfIsolate {
  readonly #capacity: number;
  readonly #counters = new Map<string, ReplicaCounters>();
  /**
   * Recognises reports that an edge sends again. All replicas of an isolate share the set, since each edge sends
   * a report per second: a thousand replicas that each remembered so many would fill the memory.
   */
  readonly #reports: RecentIds;

  /**
   * @param capacity the number of objects.
   * @param maxReports the number of reports that are recognised: more than arrive until an edge sends one
   * again.
   */
  constructor(capacity = 1000, maxReports = 10_000) {
    this.#capacity = capacity;
    this.#reports = new RecentIds(maxReports);
  }

  /** Returns the counters of an object, and forgets those of the object that has started longest ago. */
  of(object: string): ReplicaCounters {
    const counters = this.#counters.get(object) ?? new ReplicaCounters(this.#reports);
    this.#counters.delete(object);
    this.#counters.set(object, counters);
    if (this.#counters.size > this.#capacity)
      this.#counters.delete(this.#counters.keys().next().value!);
    return counters;
  }
}

export const isolateCounters = new CountersOfIsolate();
