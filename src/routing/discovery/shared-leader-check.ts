/**
 * Lets the requests of an isolate share their leader checks.
 *
 * Each request that has lost its leader checks all replicas. With a call of its own for each request, slow
 * replicas would handle little else, and mostly for requests that have given up. So a request joins the check
 * that is in flight, and a check outlives its request. A request sends its own if the shared one was refused
 * by the runtime or found no group: only a check that began after a request arrived can show that its
 * namespace is missing. If the request that has sent a check is cancelled (calls/pulse.ts), another one sends it again.
 */
import { isCallerLimit } from "../../protocol/platform-errors.ts";
import type { StatusResult } from "../../protocol/management.ts";
import { replicaPaths } from "../../protocol/replica-call.ts";
import { isWithoutGroup } from "../../protocol/signposts.ts";
import { Deadline } from "../../base/deadline.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { perGroup } from "../known/known-group.ts";
import { Pulse, PulseMonitor } from "../calls/pulse.ts";
import { checkLeader } from "../calls/status.ts";
import { type Call, interpret, send } from "../calls/transport.ts";

/** A search waits this long for the response to a leader check, in ms. */
const checkWaitMs = 1000;

/** The mean time between two leader checks at a replica that many other isolates check too, in ms. */
export const crowdedCheckMs = 1000;

/** A batcher reuses the result of a leader check for this long, in ms. */
const batcherReuseMs = 150;

/**
 * The status; null without a response; an error if the runtime has refused the call for a limit of its
 * caller.
 */
type CheckResult = StatusResult | null | Error;

interface PendingCheck {
  /** The time by which the check has ended, even if its request was cancelled and never says so. */
  deadline: Deadline;
  /** Set while a batcher reuses the result. */
  result?: CheckResult;
  readonly pulse: Pulse;
  /** True once a waiting request has found that the pulse has stopped. */
  isCancelled: boolean;
  readonly waiters: Set<(result: CheckResult) => void>;
}

/** The replica of a check. `via` is the follower that relays it; the default is the known path. */
type Path = Pick<Call, "id" | "via">;

const nameOf = ({ id, via }: Path): string => `${id} ${via}`;

const checksOf = perGroup(() => new Map<string, PendingCheck>());

/**
 * Sends a replica a leader check, or joins one that is in flight. Returns null without a response in time.
 *
 * @throws Error if this request has reached a limit of the runtime.
 */
export async function checkLeaderShared(
  group: ReplicaGroupClient,
  path: Path,
  deadline: Deadline,
): Promise<StatusResult | null> {
  const earlier = group.canBatch ? pendingCheck(group, path) : null;
  if (earlier !== null) {
    const shared = await deadline.during((signal) =>
      waitFor(group, earlier, signal, { isOwn: false }),
    );
    if (shared === null && earlier.isCancelled && !deadline.isOver)
      return checkLeaderShared(group, path, deadline);
    if (!(shared instanceof Error) && !isWithoutGroup(shared)) return shared;
  }
  const own = !group.canBatch
    ? await tryCheck(group, path, deadline.within(checkWaitMs))
    : await deadline.during((signal) =>
        waitFor(group, beginCheck(group, path), signal, { isOwn: true }),
      );
  if (own instanceof Error) throw own;
  return own;
}

function tryCheck(group: ReplicaGroupClient, path: Path, limit: Deadline): Promise<CheckResult> {
  const checking =
    path.via === undefined
      ? checkLeader(group, path.id, limit)
      : checkThroughRelay(group, path, limit);
  return checking.catch((error: unknown) => (isCallerLimit(error) ? error : null));
}

/** Unlike a direct check, a failure says nothing about the health of the replica. */
async function checkThroughRelay(
  group: ReplicaGroupClient,
  path: Path,
  limit: Deadline,
): Promise<StatusResult> {
  const call = { ...path, path: replicaPaths.checkLeader, deadline: limit.within(checkWaitMs) };
  const status = await send<StatusResult>(group, call);
  interpret(group, path.id, () => group.known.noteStatus(status));
  return status;
}

function pendingCheck({ known }: ReplicaGroupClient, path: Path): PendingCheck | null {
  const pending = checksOf(known).get(nameOf(path));
  return pending?.isCancelled === false && pending.deadline.leftMs > 0 ? pending : null;
}

function beginCheck(group: ReplicaGroupClient, path: Path): PendingCheck {
  const deadline = new Deadline(Math.max(checkWaitMs, group.settings.electionMinMs));
  const [checks, name] = [checksOf(group.known), nameOf(path)];
  const checking = tryCheck(group, path, deadline);
  const pending: PendingCheck = {
    deadline,
    pulse: new Pulse(checking),
    isCancelled: false,
    waiters: new Set(),
  };
  checks.set(name, pending);
  const end = (result: CheckResult): void => {
    if (group.known.load.reusesChecks)
      Object.assign(pending, { result, deadline: new Deadline(batcherReuseMs) });
    else if (checks.get(name) === pending) checks.delete(name);
    for (const waiter of pending.waiters) waiter(result);
  };
  group.request.waitUntil(checking.then(end));
  return pending;
}

/**
 * Waits for a shared check. The promise and the timer belong to the waiting request: see `waitForWake` in
 * attempts/queue.ts.
 */
async function waitFor(
  group: ReplicaGroupClient,
  check: PendingCheck,
  signal: AbortSignal,
  { isOwn }: { readonly isOwn: boolean },
): Promise<CheckResult> {
  if (signal.aborted) return null;
  if (check.result !== undefined) return check.result;
  const { promise, resolve } = Promise.withResolvers<CheckResult>();
  const giveUp = (): void => resolve(null);
  signal.addEventListener("abort", giveUp);
  const monitor = new PulseMonitor({
    deadline: new Deadline(checkWaitMs),
    onTimeout: giveUp,
    check: () => (isOwn ? null : check.pulse),
    onCancelled: () => {
      check.isCancelled = true;
      giveUp();
    },
    isStandby: isOwn,
  });
  check.waiters.add(resolve);
  // The runtime warns if the sender resolves a promise of a request that has ended with its client.
  if (!isOwn) group.request.waitUntil(promise);
  const status = await promise;
  check.waiters.delete(resolve);
  monitor.stop();
  signal.removeEventListener("abort", giveUp);
  return status;
}
