import { QuorumKVError } from "../../client/error.ts";
import type { UsageCounts } from "../../protocol/management.ts";
import { dollarsOf, workerDollars } from "../../protocol/prices.ts";
import type { Context } from "../context.ts";
import { Progress } from "../terminal/progress.ts";
import { withTemporaryNamespace } from "../temporary/namespace.ts";
import { checkHistory, type HistoryVerdict } from "./history.ts";
import { runLoad } from "./load.ts";
import { Recording } from "./recording.ts";
import { checkReplicas, type ReplicaCheck } from "./replicas.ts";

export interface LoadLimits {
  readonly requests: number;
  /** In ms. */
  readonly time: number;
}

export interface Verification {
  readonly recording: Recording;
  readonly seconds: number;
  readonly history: HistoryVerdict;
  readonly replicas: ReplicaCheck;
  /** The calculated price; null if a replica does not report its operations. */
  readonly dollars: number | null;
}

/** Sends requests to a temporary namespace of the store, and checks their results and the replicas. */
export async function verifyStore(context: Context, limits: LoadLimits): Promise<Verification> {
  const options = {
    action: "sending requests to",
    like: context.namespace,
    failure: "the store was not checked",
  };
  const recording = new Recording();
  const { seconds, replicas } = await withTemporaryNamespace(
    context,
    options,
    async (namespace, signal) => ({
      seconds: await sendRequests(context, namespace, limits, recording, signal),
      replicas: await checkReplicas(context.connect(namespace), signal).catch(withoutStatus),
    }),
  );
  const history = checkHistory(recording);
  return { recording, seconds, history, replicas, dollars: priceOf(recording, replicas) };
}

/** The result of the requests counts also if the status of the replicas cannot be read. */
function withoutStatus(error: unknown): ReplicaCheck {
  if (!(error instanceof QuorumKVError)) throw error;
  const comparison = { type: "undecided", reason: error.message } as const;
  return { count: 0, comparison, counts: null, statusRequests: 0 };
}

/** Returns the seconds that the requests took. */
async function sendRequests(
  context: Context,
  namespace: string,
  { requests, time }: LoadLimits,
  recording: Recording,
  signal: AbortSignal,
): Promise<number> {
  const progress = new Progress(context.io.stderr, requests, String);
  const load = {
    requests,
    ms: time,
    connect: () => context.open(namespace, 0),
    recording,
    onRequest: () => progress.add(1),
  };
  const beganMs = performance.now();
  try {
    await runLoad(load, signal);
  } finally {
    await progress.end();
  }
  return (performance.now() - beganMs) / 1000;
}

/**
 * The operations that the replicas of the namespace do not report before its end: those of its deletion, and of
 * the list of namespaces. Counted in a local cluster with the timers of a deployment.
 */
const unreported: UsageCounts = {
  requests: 32,
  bytes: 13_000,
  peerRequests: 20,
  alarmsSet: 16,
  alarmsTakenBack: 11,
  alarmsRung: 8,
  rowsWritten: 80,
  rowsRead: 900,
};

function priceOf(recording: Recording, { counts, statusRequests }: ReplicaCheck): number | null {
  if (counts === null) return null;
  const all = [unreported, ...counts].map(dollarsOf);
  const objects = all.reduce((sum, { requests, rows, time }) => sum + requests + rows + time, 0);
  // Two more requests create and delete the namespace.
  const requests = recording.size + statusRequests + 2;
  return (objects + workerDollars * requests) / 1e6;
}
