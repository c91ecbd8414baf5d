import { factsOf, judgeHealth } from "../../protocol/health.ts";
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
  const has = (name: string, id: string): boolean => valueOf(name, id) === 1;
  const judged = replicas.map(({ id, reachable, bytes }) => ({
    id,
    reachable,
    storageBytes: bytes,
    maxStorageBytes: valueOf("replica_storage_limit_bytes", id) ?? Infinity,
    diverged: has("replica_diverged", id),
    ...(has("replica_damaged", id) && { role: "none", damage: "" }),
  }));
  // The metrics do not name the leader.
  const status = { leader: null, replicas: judged };
  const facts = { ...factsOf(status), hasLeader: valueOf("has_leader") !== 0 };
  const { state: verdict, working, current } = judgeHealth(facts);
  const responding = `${working.count} of ${working.voters} replicas respond`;
  if (verdict === "no_majority") return state("bad", "No majority", summarize(status, null).text);
  if (facts.isFull) return state("bad", "Full", fullText);
  if (verdict === "no_leader")
    return state("warning", "No leader", `${responding}. Writes wait until they elect a leader.`);
  if (current.spare < 0) return state("bad", "Diverged", "Most replicas are being repaired.");
  const damaged = judged.filter(({ role }) => role === "none").length;
  if (damaged > 0)
    return state(
      "warning",
      "Damaged",
      `The storage of ${damaged} of ${working.voters} replicas is damaged.`,
    );
  if (working.count < working.voters) return state("warning", "Degraded", `${responding}.`);
  const slow = replicas.find(({ id }) => has("replica_degraded", id));
  if (slow) return state("warning", "Degraded", `Calls to replica ${slow.id} are late or fail.`);
  if (valueOf("missing_copies") || current.count < working.count)
    return state("warning", "Degraded", "A replica lacks writes, or is being repaired.");
  if (judged.some((each) => each.storageBytes >= 0.8 * each.maxStorageBytes))
    return state("warning", "Nearly full", "A replica uses 80 % of its storage or more.");
  return state("good", "Healthy", `${responding}.`);
}
