import { QuorumKVError } from "../../client/error.ts";
import type { UsageCounts } from "../../protocol/management.ts";
import { dollarsOf, workerDollars } from "../../protocol/prices.ts";
import type { Context } from "../context.ts";
import { Progress } from "../terminal/progress.ts";
import { type Distance, measureDistances } from "./distances.ts";
import {
  type Check,
  checkLock,
  checkTransfer,
  checkWatch,
  settleCheck,
  skipped,
} from "./features.ts";
import { checkHistory, type HistoryVerdict } from "./history.ts";
import { type Load, runLoad } from "./load.ts";
import { publicReasonOf } from "./reason.ts";
import { Recording } from "./recording.ts";
import { checkReplicas, type ReplicaCheck } from "./replicas.ts";
import { type Startup, withNamespaceOnceReady } from "./startup.ts";

export interface LoadLimits {
  readonly requests: number;
  /** In ms. */
  readonly time: number;
}

export interface Verification {
  readonly startup: Startup;
  readonly recording: Recording;
  readonly seconds: number;
  readonly history: HistoryVerdict;
  readonly replicas: ReplicaCheck;
  readonly checks: Readonly<Record<"watch" | "lock" | "transfer", Check>>;
  /** Each pair of replicas; empty with one replica, or without a status. */
  readonly distances: readonly Distance[];
  /** The calculated price; null if a replica does not report its operations. */
  readonly dollars: number | null;
}

/** Sends requests to a temporary namespace of the store, and checks their results, its features and the replicas. */
export function verifyStore(context: Context, limits: LoadLimits): Promise<Verification> {
  const options = {
    action: "sending requests to",
    like: context.namespace,
    failure: "the store was not checked",
  };
  return withNamespaceOnceReady(context, options, async (namespace, signal, startup) => {
    const recording = new Recording();
    const seconds = await sendRequests(context, namespace, limits, recording, signal);
    const history = checkHistory(recording);
    const [kv, connection] = [context.open(namespace), context.connect(namespace)];
    const check = async (run: () => Promise<Check>): Promise<Check> => {
      signal.throwIfAborted();
      const isSound = history.type !== "violation" && !recording.hasTooManyErrors;
      return isSound ? settleCheck(run()) : skipped("the requests have not passed");
    };
    const watch = await check(() => checkWatch(kv, signal));
    const lock = await check(() => checkLock(kv));
    const replicas = await checkReplicas(connection, signal).catch(withoutStatus);
    const transfer =
      replicas.count < 2
        ? skipped(
            replicas.count === 1 ? "the namespace has one replica" : "the replicas are unknown",
          )
        : await check(() => checkTransfer(kv, connection));
    const distances =
      replicas.count < 2
        ? []
        : await measureDistances(connection, transfer.result === "passed", signal);
    signal.throwIfAborted();
    const checks = { watch, lock, transfer };
    const dollars = priceOf(recording, replicas);
    return { startup, recording, seconds, history, replicas, checks, distances, dollars };
  });
}

/** The result of the requests counts also if the status of the replicas cannot be read. */
function withoutStatus(error: unknown): ReplicaCheck {
  if (!(error instanceof QuorumKVError)) throw error;
  const comparison = { type: "undecided", reason: publicReasonOf(error) } as const;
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
  const load: Load = {
    requests,
    ms: time,
    connect: (onHeaders) => context.openObserved(namespace, onHeaders),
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
 * The operations that the replicas of the namespace do not report before its end: those of the leadership transfer,
 * of its deletion, and of the list of namespaces. Counted in a local cluster.
 */
const unreported: UsageCounts = {
  requests: 59,
  bytes: 26_000,
  peerRequests: 33,
  alarmsSet: 22,
  alarmsTakenBack: 11,
  alarmsRung: 13,
  rowsWritten: 94,
  rowsRead: 915,
};

function priceOf(recording: Recording, { counts, statusRequests }: ReplicaCheck): number | null {
  if (counts === null) return null;
  const all = [unreported, ...counts].map(dollarsOf);
  const objects = all.reduce((sum, { requests, rows, time }) => sum + requests + rows + time, 0);
  // Three more requests wait for the store, and create and delete the namespace. The checks send 14.
  const requests = recording.size + statusRequests + 17;
  return (objects + workerDollars * requests) / 1e6;
}
