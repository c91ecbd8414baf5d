import { fullText, type Health, summarize } from "./replicas.ts";

/** A line of `/metrics`, without the `quorumkv_` of its name. */
export interface Sample {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

/** Parses the text format of Prometheus, as the store writes it. */
export const parseMetrics = (text: string): readonly Sample[] =>
  [...text.matchAll(/^quorumkv_(\w+)\{(.*)\} (\S+)$/gm)].map(([, name, labels, value]) => ({
    name: name!,
    labels: Object.fromEntries(
      [...labels!.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)].map(([, key, each]) => [key!, each!]),
    ),
    value: Number(value),
  }));

export interface NamespaceState {
  readonly health: Health;
  /** One or two words for `health`. */
  readonly label: string;
  readonly replicas: readonly {
    readonly id: string;
    readonly region: string;
    readonly reachable: boolean;
    /** 0 if the replica does not respond. */
    readonly bytes: number;
  }[];
}

/** The label of a namespace that does not exist. */
export const missingLabel = "Not created";

/** Describes a namespace by its metrics, which can be read without waking it. */
export function stateOf(samples: readonly Sample[]): NamespaceState {
  const valueOf = (name: string, replica?: string): number | undefined =>
    samples.find((each) => each.name === name && each.labels["replica"] === replica)?.value;
  const replicas = samples
    .filter(({ name }) => name === "replica_up")
    .map(({ labels: { replica: id = "", region = "" }, value }) => {
      const bytes = valueOf("replica_storage_bytes", id) ?? 0;
      return { id, region, reachable: value === 1, bytes };
    });
  const state = (level: Health["level"], label: string, text: string): NamespaceState => ({
    health: { level, text },
    label,
    replicas,
  });
  if (valueOf("exists") === 0) return state("warning", missingLabel, "");
  const up = replicas.filter(({ reachable }) => reachable).length;
  const responding = `${up} of ${replicas.length} replicas respond`;
  if (up <= replicas.length / 2) {
    const { text } = summarize({ leader: null, asleep: false, replicas }, null);
    return state("bad", "No majority", text);
  }
  const damaged = replicas.filter(({ id }) => valueOf("replica_damaged", id) === 1).length;
  const damage = `The storage of ${damaged} of ${replicas.length} replicas is damaged.`;
  if (up - damaged <= replicas.length / 2)
    return state("bad", "No majority", `${damage} Writes and default reads fail.`);
  const uses = (share: number): boolean =>
    replicas.some(
      ({ id, bytes }) => bytes >= share * (valueOf("replica_storage_limit_bytes", id) ?? Infinity),
    );
  if (uses(1)) return state("bad", "Full", fullText);
  if (valueOf("has_leader") === 0) {
    return state("warning", "No leader", `${responding}. Writes wait until they elect a leader.`);
  }
  if (damaged > 0) return state("warning", "Damaged", damage);
  if (up < replicas.length) return state("warning", "Degraded", `${responding}.`);
  const slow = replicas.find(({ id }) => valueOf("replica_degraded", id) === 1);
  if (slow) return state("warning", "Degraded", `Calls to replica ${slow.id} are late or fail.`);
  const isBehind = (valueOf("missing_copies") ?? 0) > 0;
  if (isBehind || replicas.some(({ id }) => valueOf("replica_diverged", id) === 1)) {
    return state("warning", "Degraded", "A replica lacks writes, or is being repaired.");
  }
  if (uses(0.8))
    return state("warning", "Nearly full", "A replica uses 80 % of its storage or more.");
  return state("good", "Healthy", `${responding}.`);
}
