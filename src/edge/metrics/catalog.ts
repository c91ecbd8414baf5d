import type { ReplicaStatus, UsageCounts } from "../../protocol/management.ts";
import {
  addHistogram,
  bucketBoundsMs,
  createHistogram,
  type Histogram,
  type MutableHistogram,
  type ReplicaMetrics,
  type RequestCounts,
  txnReadMethod,
} from "../../protocol/metrics.ts";
import { findRecentDamage } from "../cluster/damaged-replicas.ts";
import { countBatchers, measureWindows } from "../cluster/load.ts";
import { warnAboutStates } from "../cluster/state-hashes.ts";
import { type ProblemCode, problemKinds } from "../../base/problem.ts";
import { findAttention } from "./attention.ts";
import type { NamespaceState, ReplicaState } from "./state.ts";
import { formatNumber, type Labels, type MetricFamily, type Sample } from "./text-format.ts";

/** A metric, and how to read its samples from the state of a namespace. */
export interface Metric extends Omit<MetricFamily, "samples"> {
  readonly read: (state: NamespaceState) => readonly Sample[];
}

export const readMetrics = (states: readonly NamespaceState[]): MetricFamily[] =>
  metrics.map(({ name, type, help, read }) => ({
    name,
    type,
    help,
    samples: states.flatMap(read),
  }));

/** A value; undefined and null leave the sample out. */
type Value = number | boolean | null | undefined;

const samplesOf = (labels: Labels, value: Value): Sample[] =>
  value === null || value === undefined ? [] : [{ labels, value: Number(value) }];

/** A gauge with one value for each namespace. */
const ofNamespace = (
  name: string,
  help: string,
  read: (state: NamespaceState) => Value,
): Metric => ({
  name,
  type: "gauge",
  help,
  read: (state) => samplesOf({ namespace: state.namespace }, read(state)),
});

const labelsOf = ({ namespace }: NamespaceState, { member }: ReplicaState): Labels => ({
  namespace,
  replica: member.id,
  region: member.region,
});

/** A gauge, or a counter if its name says so, with one value for each replica. */
const ofReplica = (
  name: string,
  help: string,
  read: (replica: ReplicaState, state: NamespaceState) => Value,
): Metric => ({
  name,
  type: name.endsWith("_total") ? "counter" : "gauge",
  help,
  read: (state) =>
    state.replicas.flatMap((replica) => samplesOf(labelsOf(state, replica), read(replica, state))),
});

const ofUsage = (name: string, help: string, count: keyof UsageCounts): Metric =>
  ofReplica(name, help, ({ metrics }) => metrics?.usage[count]);

/** A metric with several samples for each replica. */
const ofReplicas = (
  name: string,
  type: Metric["type"],
  help: string,
  read: (metrics: ReplicaMetrics, labels: Labels) => readonly Sample[],
): Metric => ({
  name,
  type,
  help,
  read: (state) =>
    state.replicas.flatMap((replica) =>
      replica.metrics === null ? [] : read(replica.metrics, labelsOf(state, replica)),
    ),
});

/** Metrics of the requests that edges have reported to a replica, whose region says nothing about them. */
const ofRequests = (
  name: string,
  type: Metric["type"],
  help: string,
  read: (requests: ReplicaMetrics["requests"], labels: Labels) => readonly Sample[],
): Metric =>
  ofReplicas(name, type, help, ({ requests }, { namespace = "", replica = "" }) =>
    read(requests, { namespace, replica }),
  );

/** All metrics, in the order of the response. docs/guides/monitoring.md describes them in the same words. */
export const metrics: readonly Metric[] = [
  ofNamespace(
    "quorumkv_up",
    "1 if any replica of the namespace responds",
    ({ exists }) => exists !== null,
  ),
  ofNamespace(
    "quorumkv_exists",
    "1 if the namespace exists; 0 if it was deleted or never created",
    ({ exists }) => exists,
  ),
  ofNamespace(
    "quorumkv_asleep",
    "1 if the namespace is asleep; a sleeping namespace needs no leader",
    (state) => (state.exists === true ? state.isAsleep : null),
  ),
  ofNamespace(
    "quorumkv_has_leader",
    "1 if the namespace has a leader; omitted while the namespace sleeps",
    ({ exists, isAsleep, leader }) => (exists === true && !isAsleep ? leader !== null : null),
  ),
  {
    name: "quorumkv_attention",
    type: "gauge",
    help: "1 for each reason why the replicas need attention, as in GET /v1/status; omitted if they are healthy",
    read: (state) =>
      [
        ...new Set(state.exists === false ? [] : findAttention(state).map(({ reason }) => reason)),
      ].flatMap((reason) => samplesOf({ namespace: state.namespace, reason }, 1)),
  },
  ofNamespace(
    "quorumkv_missing_copies",
    "members that do not respond, have not joined, or lack writes of the sleeping namespace",
    ({ unfinishedCopies }) => unfinishedCopies?.missing.length,
  ),
  ofNamespace(
    "quorumkv_pending_removals",
    "removed replicas that have not confirmed the deletion of their data",
    ({ unfinishedCopies }) => unfinishedCopies?.removed.length,
  ),
  ofNamespace(
    "quorumkv_replicas_disagree",
    "1 if replicas at the same log entry have different state hashes or key sums",
    ({ exists, replicas }) =>
      exists === true
        ? warnAboutStates(replicas.flatMap(({ status }) => status ?? [])).length > 0
        : undefined,
  ),
  ofNamespace("quorumkv_term", "highest Raft term of any replica", ({ replicas }) =>
    maximum(replicas, "term"),
  ),
  ofNamespace("quorumkv_revision", "highest revision of any replica", ({ replicas }) =>
    maximum(replicas, "revision"),
  ),
  ofNamespace(
    "quorumkv_last_backup_timestamp_seconds",
    "Unix time of the newest backup; 0 before the first backup, and omitted if backups are off",
    ({ exists, lastBackup }) =>
      lastBackup && (exists === true ? lastBackup.createdMs / 1000 : null),
  ),
  ofNamespace(
    "quorumkv_last_backup_revision",
    "revision of the newest backup; later writes are not backed up yet",
    ({ exists, lastBackup }) => lastBackup && (exists === true ? lastBackup.revision : null),
  ),
  {
    name: "quorumkv_batchers",
    type: "gauge",
    help: "batchers in use by region; omitted for regions without any",
    read: ({ namespace, replicas }) =>
      Object.entries(countBatchers(statusesIn(replicas)) ?? {}).flatMap(([region, count]) =>
        samplesOf({ namespace, region }, count),
      ),
  },
  {
    name: "quorumkv_window_seconds",
    type: "gauge",
    help: "time until writes at the present rate have filled a window: retry, watch or idempotency; omitted without such writes",
    read: ({ namespace, replicas }) =>
      measureWindows(statusesIn(replicas)).flatMap(({ name, seconds }) =>
        samplesOf({ namespace, window: name }, seconds),
      ),
  },
  ofReplica(
    "quorumkv_replica_up",
    "1 if the replica responds within 1.5 s",
    ({ isReachable }) => isReachable,
  ),
  ofReplica(
    "quorumkv_replica_degraded",
    "1 if the replica responds, but recent calls of the leader to it were late or failed",
    ({ status }, { leader }) => status && (leader?.degraded ?? []).includes(status.id),
  ),
  ofReplica(
    "quorumkv_replica_is_leader",
    "1 if the replica leads the namespace",
    ({ status }, { leader }) => status && status.id === leader?.id,
  ),
  ofReplica(
    "quorumkv_replica_leader_changes_total",
    "leader changes that the replica has seen",
    ({ metrics: measured }) => measured?.leaderChanges,
  ),
  ofReplica(
    "quorumkv_replica_lag_entries",
    "committed log entries that the replica has not applied; omitted without a leader",
    ({ status }, { leader, isAsleep }) =>
      status && leader && !isAsleep ? Math.max(0, leader.commitIndex - status.lastApplied) : null,
  ),
  ofReplica(
    "quorumkv_replica_applied_index",
    "index of the newest log entry that the replica has applied",
    ({ status }) => status?.lastApplied,
  ),
  ofReplica("quorumkv_replica_log_bytes", "size of the Raft log", ({ status }) => status?.logBytes),
  ofReplica(
    "quorumkv_replica_storage_bytes",
    "total size of the replica's storage",
    ({ status }) => status?.storageBytes,
  ),
  ofReplica(
    "quorumkv_replica_storage_limit_bytes",
    "size above which the replica rejects writes that add data: STORAGE_BYTES",
    ({ status }) => status?.maxStorageBytes,
  ),
  ofReplica(
    "quorumkv_replica_damaged",
    "1 if the replica has found its storage damaged, and serves nothing",
    ({ isReachable, damage }) => (isReachable ? damage !== undefined : null),
  ),
  {
    name: "quorumkv_recent_damage",
    type: "gauge",
    help: "1 for each damaged replica, by replica and cause; stays for up to an hour after the replacement",
    read: ({ namespace, replicas }) =>
      [...findRecentDamage(replicas)].flatMap(([replica, cause]) =>
        samplesOf({ namespace, replica, cause }, 1),
      ),
  },
  ofReplica(
    "quorumkv_replica_diverged",
    "1 if the replica's state differs from the majority's state",
    ({ status }) => status?.diverged,
  ),
  ofReplica(
    "quorumkv_replica_divergences_total",
    "times that the replica's state was found to differ from the majority's state",
    ({ metrics: measured }) => measured?.divergences,
  ),
  ofReplica(
    "quorumkv_replica_throttled",
    "1 if the replica has woken itself too often, and delays its alarms",
    ({ metrics: measured }) => measured?.isThrottled,
  ),
  ofReplica(
    "quorumkv_replica_pending_requests",
    "writes, reads and membership changes that wait for other replicas",
    ({ metrics: measured }) => measured?.pendingRequests,
  ),
  ofReplica(
    "quorumkv_replica_calls_per_second",
    "calls a second from Worker isolates, batchers and other replicas",
    ({ status }) => status?.load?.callsPerSecond,
  ),
  ofReplica(
    "quorumkv_replica_direct_calls_per_second",
    "calls a second from Worker isolates that bypass the batchers",
    ({ status }) => status?.load?.directCallsPerSecond,
  ),
  ofReplica(
    "quorumkv_replica_requests_per_second",
    "calls a second that the replica would get from Worker isolates without batchers",
    ({ status }) => status?.load?.requestsPerSecond,
  ),
  ofReplica(
    "quorumkv_replica_writes_per_second",
    "writes a second from Worker isolates and batchers",
    ({ status }) => status?.load?.writesPerSecond,
  ),
  ofReplicas(
    "quorumkv_replica_watches",
    "gauge",
    "open watches by type: stream, poll or socket",
    ({ watches }, labels) =>
      Object.entries(watches).map(([type, value]) => ({ labels: { ...labels, type }, value })),
  ),
  ofReplicas(
    "quorumkv_commit_duration_seconds",
    "histogram",
    "time from the proposal of a log entry until the leader has applied it",
    // Followers have none.
    ({ commits }, labels) => (countOf(commits) === 0 ? [] : histogramSamples(labels, commits)),
  ),
  ofRequests(
    "quorumkv_requests_total",
    "counter",
    "client requests by method, route, status and outcome: ok, or the code of the error",
    countSamples,
  ),
  ofRequests(
    "quorumkv_request_duration_seconds",
    "histogram",
    "time until the response to a client began, by method and route",
    durationSamples,
  ),
  ofRequests(
    "quorumkv_txn_reads_total",
    "counter",
    "read-only transactions, which also count as client requests to POST /txn",
    (requests, labels) => countSamples(requests.filter(isTxnRead), labels),
  ),
  ofRequests(
    "quorumkv_txn_read_duration_seconds",
    "histogram",
    "time until the response to a read-only transaction began",
    (requests, labels) => durationSamples(requests.filter(isTxnRead), labels),
  ),
  ofRequests(
    "quorumkv_rejected_requests_total",
    "counter",
    "client requests that were rejected because of a limit, by reason",
    (requests, labels) =>
      rejectionReasons.map((reason) => ({
        labels: { ...labels, reason },
        value: requests
          .filter(([kind]) => parseKind(kind).outcome === reason)
          .reduce((sum, [, durations]) => sum + countOf(durations), 0),
      })),
  ),
  ofReplicas(
    "quorumkv_cache_reads_total",
    "counter",
    "bounded reads by result: hit if a Worker isolate served the read from its cache, otherwise miss",
    ({ cache: [hits, misses] = [0, 0] }, { namespace = "", replica = "" }) => [
      { labels: { namespace, replica, result: "hit" }, value: hits },
      { labels: { namespace, replica, result: "miss" }, value: misses },
    ],
  ),
  ofUsage(
    "quorumkv_replica_received_requests_total",
    "requests that the replica received from Workers and other replicas",
    "requests",
  ),
  ofUsage(
    "quorumkv_replica_sent_requests_total",
    "requests that the replica sent to other replicas",
    "peerRequests",
  ),
  ofUsage(
    "quorumkv_replica_transferred_bytes_total",
    "bytes in the bodies of requests to the replica and of its responses",
    "bytes",
  ),
  ofUsage("quorumkv_replica_received_messages_total", "WebSocket messages received", "messages"),
  ofUsage("quorumkv_replica_rows_written_total", "rows written or deleted", "rowsWritten"),
  ofUsage("quorumkv_replica_rows_read_total", "rows read", "rowsRead"),
  ofUsage("quorumkv_replica_alarms_set_total", "alarms set", "alarmsSet"),
  ofUsage("quorumkv_replica_alarms_fired_total", "alarms fired", "alarmsRung"),
];

const statusesIn = (replicas: readonly ReplicaState[]): readonly ReplicaStatus[] =>
  replicas.flatMap(({ status }) => status ?? []);

function maximum(replicas: readonly ReplicaState[], name: "term" | "revision"): number | null {
  const values = statusesIn(replicas).map((status) => status[name]);
  return values.length === 0 ? null : Math.max(...values);
}

/** The errors of requests that exceed a limit of the store. */
const rejectionReasons = (Object.keys(problemKinds) as ProblemCode[]).filter((code) => {
  const { status } = problemKinds[code];
  return status === 429 || status === 507 || code === "overloaded";
});

/** See RequestCounts. */
function parseKind(kind: string) {
  const [method = "", route = "", status = "", outcome = ""] = kind.split(" ");
  return { method: method === txnReadMethod ? "POST" : method, route, status, outcome };
}

const isTxnRead = ([kind]: RequestCounts[number]): boolean => kind.startsWith(txnReadMethod);

const countOf = ([, ...buckets]: Histogram): number => buckets.reduce((sum, n) => sum + n, 0);

function countSamples(requests: RequestCounts, labels: Labels): Sample[] {
  const sums = sumBy(requests, (kind) => ({ ...labels, ...kind }));
  return sums.map(([series, durations]) => ({ labels: series, value: countOf(durations) }));
}

function durationSamples(requests: RequestCounts, labels: Labels): Sample[] {
  const sums = sumBy(requests, ({ method, route }) => ({ ...labels, method, route }));
  return sums.flatMap(([series, durations]) => histogramSamples(series, durations));
}

/** Adds the durations of all kinds that get the same labels. */
function sumBy(requests: RequestCounts, toLabels: (kind: ReturnType<typeof parseKind>) => Labels) {
  const sums = new Map<string, [Labels, MutableHistogram]>();
  for (const [kind, durations] of requests) {
    const labels = toLabels(parseKind(kind));
    const name = Object.values(labels).join(" ");
    const sum = sums.getOrInsertComputed(name, () => [labels, createHistogram()]);
    addHistogram(sum[1], durations);
  }
  return [...sums.values()];
}

function histogramSamples(labels: Labels, [sumMs = 0, ...buckets]: Histogram): Sample[] {
  let count = 0;
  const cumulative = buckets.map((n, i) => {
    count += n;
    const le = formatNumber((bucketBoundsMs[i] ?? Infinity) / 1000);
    return { suffix: "_bucket", labels: { ...labels, le }, value: count };
  });
  return [
    ...cumulative,
    { suffix: "_sum", labels, value: sumMs / 1000 },
    { suffix: "_count", labels, value: count },
  ];
}
