import { reasonsWorstFirst } from "../../protocol/store-status.ts";
import { fullText, summarize } from "./replicas.ts";
import { type Verdict, verdictOf } from "./verdict.ts";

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

export interface NamespaceState extends Verdict {
  /** Says why writes fail; null if they work. */
  readonly outage: string | null;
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
  if (valueOf("exists") === 0)
    return { level: "warning", label: missingLabel, outage: null, replicas };
  const has = (name: string, id: string): boolean => valueOf(name, id) === 1;
  const reason = reasonsWorstFirst.find((each) =>
    samples.some(({ name, labels }) => name === "attention" && labels["reason"] === each),
  );
  const isFull = replicas.some(
    ({ id, bytes }) => bytes >= (valueOf("replica_storage_limit_bytes", id) ?? Infinity),
  );
  const judged = replicas.map(({ id, reachable }) => ({
    id,
    reachable,
    diverged: has("replica_diverged", id),
    ...(has("replica_damaged", id) && { role: "none", damage: "" }),
  }));
  const outage =
    reason === "no_majority"
      ? summarize({ leader: null, replicas: judged }, null).text
      : isFull
        ? fullText
        : reason === "no_leader"
          ? "Writes wait for an election. If that lasts, the replicas cannot reach each other."
          : null;
  return { ...verdictOf(reason, isFull), outage, replicas };
}
