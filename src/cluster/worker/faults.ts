import { otherReplicas, sideOf } from "../../protocol/partition.ts";
import { systemNamespace } from "../../protocol/limits.ts";

/** Stands for all batchers where a fault takes the id of a replica. */
export const allBatchers = "batchers";

/** Returns the id under which faults affect the object of this name. */
export function faultIdOf(name: string): string {
  const id = name.slice(name.indexOf("/") + 1);
  return id.startsWith("batcher-") ? allBatchers : id;
}

/**
 * The injected faults of a local cluster. The Worker and all its replicas share this object,
 * because they run in one isolate there. Deployed Workers do not contain it.
 */
export class Faults {
  readonly killed = new Set<string>();
  readonly paused = new Set<string>();
  /** The delay of the calls to each slow replica, in ms. */
  readonly slow = new Map<string, number>();
  /** The partitions; null without a partition. A replica in none of them is isolated. */
  groups: readonly (readonly string[])[] | null = null;
  /**
   * The objects of all replicas and batchers that have started since the process did, by name, each with its last instance.
   * The runtime evicts idle ones from memory.
   */
  readonly objects = new Map<string, WeakRef<object>>();
  /** The objects whose alarm has rung while their replica was killed. */
  readonly missedAlarms = new Set<string>();
  /** The members that each object knew after its last call, and its applied index. A deleted namespace has none. */
  readonly memberships = new Map<string, { epoch: number; index: number; ids: string[] }>();

  /** Returns a warning for each namespace that lacks one of these replicas. It calls no replica, so it works in an outage. */
  warnAbout(replicas: readonly string[]): string[] {
    const oldestFirst = [...this.memberships].sort(
      ([, a], [, b]) => a.epoch - b.epoch || a.index - b.index,
    );
    const newest = new Map(oldestFirst.map(([name, { ids }]) => [name.split("/")[0]!, ids]));
    return [...newest].flatMap(([namespace, ids]) => {
      const missing = replicas.filter(
        (id) => id !== allBatchers && id !== otherReplicas && !ids.includes(id),
      );
      if (missing.length === 0 || ids.length === 0 || namespace === systemNamespace) return [];
      return `namespace ${namespace} has no replica ${missing.join(" or ")}; its members are ${ids.join(", ")}`;
    });
  }

  /** The objects of a replica, or of all batchers, that are in memory. */
  inMemory(id: string): readonly string[] {
    const loaded = [...this.objects].filter(([, instance]) => instance.deref() !== undefined);
    return loaded.map(([name]) => name).filter((name) => isOf(id, name));
  }

  /** Returns the objects of a replica that have missed an alarm, and forgets them. */
  takeMissedAlarms(id: string): readonly string[] {
    const missed = [...this.missedAlarms].filter((name) => isOf(id, name));
    for (const name of missed) this.missedAlarms.delete(name);
    return missed;
  }

  isPartitioned(from: string, to: string): boolean {
    if (this.groups === null) return false;
    const part = sideOf(this.groups, from);
    return part === undefined || part !== sideOf(this.groups, to);
  }
}

const isOf = (id: string, name: string): boolean => faultIdOf(name) === id;

export const faults = new Faults();

/**
 * The reason with which a kill aborts an object. The runtime logs it as an uncaught exception for each event in
 * progress. `@cloudflare/vitest-plugin` takes a reason that begins with "Instance dispose" as deliberate, and omits it.
 */
export const killReason = "Instance disposed: killed by fault injection";

/** The status with which a killed replica responds. The deployed code never uses it, and never sees it. */
export const killedStatus = 599;
