/**
 * Finds the replicas at which a watch would wait in vain (docs/internals/raft-rules.md, H5). A quiescent replica has no
 * timers, and does not notice that its group continues without it.
 *
 * The watches of an isolate share one check for each namespace. They share only data: each has its own timer, the first one
 * that finds the check due runs it, and another one repeats it if that request has ended meanwhile.
 */
import type { StatusResult } from "../protocol/management.ts";
import { isCallerLimit } from "../protocol/platform-errors.ts";
import { Deadline, pause } from "./deadline.ts";
import type { ReplicaGroupClient } from "./group/calls/client.ts";
import { checkLeader, describeReplica } from "./group/calls/status.ts";
import { perGroup } from "./group/known/known-group.ts";
import { fetchMemberStatuses, statusTimeoutMs } from "./group/discovery/members.ts";

/** In ms. The rest of the promised 45 s is for the check and the delay before a reconnect. */
const checkIntervalMs = 30_000;

/** The time in which a replica that is behind must apply a change, in ms. */
const catchUpMs = 2000;

/** A watch looks this often for the result of another watch's check, in ms. */
const resultPollMs = 500;

export const watchCheckOf = perGroup(() => new WatchCheck());

class WatchCheck {
  #next = new Deadline(checkIntervalMs);
  #running: Deadline | null = null;
  /** The last result: for each member, whether it gets the changes of its group. */
  #isCurrent: ReadonlyMap<string, boolean> = new Map();
  /** The replicas that were woken since the last result. */
  readonly #woken = new Set<string>();

  get isDue(): boolean {
    return this.#next.isOver || this.#next.isOverdueBy(0);
  }

  get hasRecentResult(): boolean {
    return !this.isDue && this.#isCurrent.size > 0;
  }

  isStale(id: string): boolean {
    return !this.isDue && this.#isCurrent.get(id) === false;
  }

  /** Returns a signal that aborts when a later result shows that the watch on a socket of replica `id` must end. */
  monitor(group: ReplicaGroupClient, id: string, socket: WebSocket): AbortSignal {
    const [stale, closed] = [new AbortController(), new AbortController()];
    for (const type of ["close", "error"] as const)
      socket.addEventListener(type, () => closed.abort());
    const earlier = this.#isCurrent;
    void (async (): Promise<void> => {
      while (
        !closed.signal.aborted &&
        !stale.signal.aborted &&
        socket.readyState === WebSocket.OPEN
      ) {
        if (this.#isCurrent !== earlier && this.#isCurrent.get(id) !== true) {
          this.#wake(group, id);
          return stale.abort();
        }
        if (this.isDue && (this.#running?.isOverdueBy(0) ?? true))
          group.request.waitUntil(this.#run(group.forCompletion, stale));
        await pause(this.isDue ? resultPollMs : this.#next.leftMs, closed.signal);
      }
    })();
    return stale.signal;
  }

  /** @param own ends the watch whose request runs the check. */
  async #run(group: ReplicaGroupClient, own: AbortController): Promise<void> {
    const next = new Deadline(checkIntervalMs);
    this.#running = new Deadline(2 * statusTimeoutMs + catchUpMs + resultPollMs);
    let isAtLimit = false;
    const isCurrent = await compareRevisions(group, () => (isAtLimit = true));
    // A request that may make no more calls has learned nothing about the replicas.
    if (isAtLimit) {
      this.#running = null;
      return own.abort();
    }
    this.#isCurrent = isCurrent;
    this.#next = next;
    this.#woken.clear();
  }

  /** The replica then catches up or loses its leader, so that other isolates open no watches there either. */
  #wake(group: ReplicaGroupClient, id: string): void {
    if (this.#woken.has(id)) return;
    this.#woken.add(id);
    group.request.waitUntil(
      checkLeader(group, id, new Deadline(statusTimeoutMs)).catch(() => null),
    );
  }
}

async function compareRevisions(
  group: ReplicaGroupClient,
  onCallerLimit: () => void,
): Promise<Map<string, boolean>> {
  const first = await peekRevisions(group, onCallerLimit);
  const shown = [...first.values()].filter((revision) => revision !== null);
  let newest = Math.max(-1, ...shown);
  const areEqual = [...first.values()].every((revision) => revision === newest);
  if (areEqual) return new Map([...first.keys()].map((id) => [id, true]));
  await pause(catchUpMs);
  const second = await peekRevisions(group, onCallerLimit);
  // A minority does not show the newest revision.
  if (shown.length <= first.size / 2)
    newest = Math.max(newest, ...[...second.values()].filter((revision) => revision !== null));
  const revisionAt = (id: string): number | null => second.get(id) ?? first.get(id) ?? null;
  // Reconnects would add to an overload.
  const isSilent = (id: string): boolean => revisionAt(id) === null && !group.isOverloadedAt(id);
  const { voters } = group;
  const hasMajority = voters.filter(({ id }) => !isSilent(id)).length > voters.length / 2;
  const isCurrent = new Map<string, boolean>();
  for (const id of second.keys()) {
    const revision = revisionAt(id) ?? newest;
    const isStuck = revision < newest && revision <= (first.get(id) ?? revision);
    isCurrent.set(id, hasMajority && !isSilent(id) && !isStuck);
  }
  return isCurrent;
}

/** Returns the revision of each member, without waking it; null if it does not respond. */
async function peekRevisions(
  group: ReplicaGroupClient,
  onCallerLimit: () => void,
): Promise<Map<string, number | null>> {
  // All calls share a timeout below `statusTimeoutMs`, so signposts cannot make the check longer.
  const members = await fetchMemberStatuses(group, statusTimeoutMs - 1, async (_, id, deadline) => {
    try {
      return (await describeReplica(group, id, deadline)).status;
    } catch (error) {
      if (isCallerLimit(error)) onCallerLimit();
      throw error;
    }
  });
  return new Map(members.map(({ member, status }) => [member.id, revisionIn(status)]));
}

function revisionIn(status: StatusResult | null): number | null {
  if (status?.type === "uninitialised") return 0;
  return status?.type === "status" ? status.revision : null;
}
