/**
 * Finds the replicas at which a watch would wait in vain (docs/internals/replica-rules.md, H5). A quiescent replica has no
 * timers, and does not notice that its group continues without it.
 *
 * The watches of an isolate share one check for each namespace. They share only data: each has its own timer, the first one
 * that finds the check due runs it, and another one repeats it if that request has ended meanwhile.
 */
import type { StatusResult } from "../../protocol/management.ts";
import { isCallerLimit } from "../../protocol/platform-errors.ts";
import { byNewestLog, type LogPosition } from "../../protocol/salvage.ts";
import type { Position } from "../../protocol/watch/messages.ts";
import { Deadline, pause } from "../../base/deadline.ts";
import { readCacheOf } from "../cache/read-cache.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { checkLeader, describeReplica, type StatusCall } from "../calls/status.ts";
import { perGroup } from "../known/known-group.ts";
import { fetchMemberStatuses } from "../discovery/members.ts";
import { statusTimeoutMs } from "../../base/statuses.ts";
import { PositionCheck } from "./position-check.ts";
import { type ReplicaReport, SocketCheck } from "./socket-check.ts";
import { checkForStall, type StallResult } from "./stall-check.ts";

/** In ms. The rest of the promised 15 s is for the check, a `SocketCheck` and the delay before a reconnect. */
const checkIntervalMs = 7000;

/** A position check has ended when the check by calls is due. Replicas also stay in memory, which saves their cold starts. */
const positionIntervalMs = checkIntervalMs - statusTimeoutMs;

/** The time in which a replica that is behind must apply a change, in ms. */
const catchUpMs = 2000;

/** A watch looks this often for the result of another watch's check, in ms. */
const resultPollMs = 500;
const stallPollMs = 100;
const positionPollMs = 3000;

/** The watches of a replica share a stall check that has begun at most this long before they went silent, in ms. */
const sharedStallCheckMs = 250;

/** A stall check that has no result after this time belongs to a request that has ended, in ms. */
const maxStallCheckMs = 10_000;

interface StallCheck {
  readonly beganMs: number;
  readonly end: Deadline;
  result?: StallResult;
}

export interface MonitoredWatch {
  readonly id: string;
  readonly socket: WebSocket;
  /** The revision after which the watch begins. */
  readonly after: number;
  /** A revision that the socket must reach soon; 0 if none is known. */
  readonly due: number;
  /** Spreads the checks of a replica's watches, which go silent together. */
  readonly delayMs: number;
}

export const watchCheckOf = perGroup(() => new WatchCheck());

class WatchCheck {
  #next = new Deadline(checkIntervalMs);
  #running: Deadline | null = null;
  /** The last result: for each member, whether it gets the changes of its group. */
  #isCurrent: ReadonlyMap<string, boolean> = new Map();
  /** The responses on which the last result rests, by the id of the replica. */
  #reports: ReadonlyMap<string, ReplicaReport> = new Map();
  /** The replicas that were woken since the last result. */
  readonly #woken = new Set<string>();
  /** The replicas that serve a watch, which renews their entry. A message lets such a replica notice a replaced secret or a lost alarm. */
  readonly #serving = new Map<string, Deadline>();
  /** The last stall check of each replica. */
  readonly #stallChecks = new Map<string, StallCheck>();
  /** The shortest interval of position checks that a stream has asked for. */
  #wanted: { readonly intervalMs: number; readonly until: Deadline } | null = null;

  get isDue(): boolean {
    return this.#next.isOver || this.#next.isOverdueBy(0);
  }

  get hasRecentResult(): boolean {
    return !this.isDue && this.#isCurrent.size > 0;
  }

  isStale(id: string): boolean {
    const stall = this.#stallChecks.get(id);
    if (stall?.result?.type === "stalled" && !stall.end.isOverdueBy(0)) return true;
    return !this.isDue && this.#isCurrent.get(id) === false;
  }

  /** Makes new watches avoid a replica, because a stream has not got a revision from it. */
  noteStalled(group: ReplicaGroupClient, id: string): void {
    const result = { type: "stalled" } as const;
    this.#stallChecks.set(id, { beganMs: -Infinity, end: new Deadline(maxStallCheckMs), result });
    this.#wake(group, id);
  }

  /** Asks for position checks at this interval, whichever watch of the isolate runs them. A caller must keep asking. */
  wantPositions(intervalMs: number): void {
    if (intervalMs <= this.#positionIntervalMs)
      this.#wanted = { intervalMs, until: new Deadline(intervalMs + positionIntervalMs) };
  }

  get #positionIntervalMs(): number {
    return this.#wanted?.until.isOverdueBy(0) === false
      ? this.#wanted.intervalMs
      : positionIntervalMs;
  }

  /** Returns a signal that aborts when a later result shows that the watch on a socket of replica `id` must end. */
  monitor(group: ReplicaGroupClient, watch: MonitoredWatch): AbortSignal {
    const { id, socket, after } = watch;
    const [stale, closed] = [new AbortController(), new AbortController()];
    for (const type of ["close", "error"] as const)
      socket.addEventListener(type, () => closed.abort());
    const earlier = this.#isCurrent;
    let seenReport = this.#reports.get(id);
    const check = new SocketCheck(socket, after, closed.signal);
    void this.#untilStalled(group.forCompletion, watch, check).then((is) => is && stale.abort());
    void this.#checkPositions(group, check, closed.signal);
    void (async (): Promise<void> => {
      while (check.isOpen && !stale.signal.aborted) {
        if (this.#isCurrent !== earlier && this.#isCurrent.get(id) !== true) {
          this.#wake(group, id);
          return stale.abort();
        }
        const report = this.#reports.get(id);
        if (report !== undefined && report !== seenReport)
          void check.isOrphaned(report).then((is) => is && stale.abort());
        seenReport = report;
        if (this.isDue && (this.#running?.isOverdueBy(0) ?? true))
          group.request.waitUntil(this.#run(group.forCompletion, stale));
        this.#serving.set(id, new Deadline(2 * checkIntervalMs));
        const waitMs = Math.min(this.#next.leftMs, positionPollMs);
        await pause(this.isDue ? resultPollMs : waitMs, closed.signal);
      }
    })();
    return stale.signal;
  }

  /** Resolves to true if a busy watch goes silent because its replica has failed (H12), and to false when it closes. */
  async #untilStalled(
    group: ReplicaGroupClient,
    { id, due, delayMs }: MonitoredWatch,
    socket: SocketCheck,
  ): Promise<boolean> {
    for (let next = due; await socket.untilSilent(next, delayMs); next = 0) {
      const { revision } = socket;
      const result = await this.#checkForStall(group, id, revision, delayMs + sharedStallCheckMs);
      if (socket.revision > revision) continue;
      if (result?.type === "stalled") return true;
      if (result?.type === "current" && (await socket.isOrphaned(result.report, result.timeoutMs)))
        return true;
    }
    return false;
  }

  /** Returns the result of a check that has begun at most `maxAgeMs` ago. */
  async #checkForStall(
    group: ReplicaGroupClient,
    id: string,
    revision: number,
    maxAgeMs: number,
  ): Promise<StallResult | undefined> {
    const last = this.#stallChecks.get(id);
    if (last !== undefined && Math.abs(Date.now() - last.beganMs) <= maxAgeMs) {
      while (last.result === undefined && !last.end.isOverdueBy(0)) await pause(stallPollMs);
      return last.result;
    }
    const check: StallCheck = { beganMs: Date.now(), end: new Deadline(maxStallCheckMs) };
    this.#stallChecks.set(id, check);
    const checking = checkForStall(group, id, revision);
    group.request.waitUntil(checking);
    return (check.result = await checking);
  }

  /** Runs the position checks of the isolate while this watch has the turn. They also renew the cache (K4). */
  async #checkPositions(
    group: ReplicaGroupClient,
    socket: SocketCheck,
    closed: AbortSignal,
  ): Promise<void> {
    // The sockets take as many calls as one check, so they pay off at the next one.
    const positions = new PositionCheck(group, positionIntervalMs, checkIntervalMs);
    while (socket.isOpen) {
      void readCacheOf(group.known).confirm(() => this.#postponeIfQuiet(positions));
      await pause(positions.hasTurn ? this.#positionIntervalMs : positionIntervalMs, closed);
    }
    positions.end();
  }

  /** Replaces the next check if all voters have the newest revision (H9). */
  async #postponeIfQuiet(positions: PositionCheck): Promise<Position | null> {
    const next = new Deadline(checkIntervalMs);
    for (const [id, until] of this.#serving) if (until.isOverdueBy(0)) this.#serving.delete(id);
    const position = await positions.run(new Set(this.#serving.keys()));
    if (position === null) return null;
    this.#isCurrent = new Map(position.voters.split(",").map((id) => [id, true]));
    this.#reports = new Map(positions.lastShown);
    this.#next = next;
    return position;
  }

  /** @param own ends the watch whose request runs the check. */
  async #run(group: ReplicaGroupClient, own: AbortController): Promise<void> {
    const next = new Deadline(checkIntervalMs);
    this.#running = new Deadline(2 * statusTimeoutMs + catchUpMs + resultPollMs);
    let isAtLimit = false;
    const reports = new Map<string, ReplicaReport>();
    const isCurrent = await compareRevisions(group, this.#serving, async (_, id, deadline) => {
      try {
        const { status, isWatched } = await describeReplica(group, id, deadline);
        reports.set(id, { revision: revisionIn(status) ?? 0, isWatched });
        return status;
      } catch (error) {
        isAtLimit ||= isCallerLimit(error);
        throw error;
      }
    });
    // A request that may make no more calls has learned nothing about the replicas.
    if (isAtLimit) {
      this.#running = null;
      return own.abort();
    }
    this.#isCurrent = isCurrent;
    this.#reports = reports;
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

/** @param serving has the ids of the replicas that serve a watch of the isolate. */
async function compareRevisions(
  group: ReplicaGroupClient,
  serving: ReadonlyMap<string, unknown>,
  peek: StatusCall,
): Promise<Map<string, boolean>> {
  // The wait for a replica that hangs is also time in which the others can catch up.
  let catchUp = new Deadline(catchUpMs);
  const [first, firstLogs] = await peekRevisions(group, async (...call) => {
    const status = await peek(...call);
    catchUp = new Deadline(catchUpMs);
    return status;
  });
  const shown = [...first.values()].filter((revision) => revision !== null);
  let newest = Math.max(-1, ...shown);
  const areEqual = [...first.values()].every((revision) => revision === newest);
  if (areEqual) return new Map([...first.keys()].map((id) => [id, true]));
  const [newestFirstLog] = [...firstLogs.values()].sort(byNewestLog);
  // A second round for a silent replica without watches would double the calls of an outage.
  const isSettled =
    shown.length > first.size / 2 &&
    shown.every((revision) => revision === newest) &&
    firstLogs.values().every((log) => byNewestLog(log, newestFirstLog!) === 0) &&
    first.entries().every(([id, revision]) => revision !== null || !serving.has(id));
  if (!isSettled) await pause(catchUp.leftMs);
  const [second, secondLogs] = isSettled ? [first, firstLogs] : await peekRevisions(group, peek);
  // A minority does not show the newest revision.
  if (shown.length <= first.size / 2)
    newest = Math.max(newest, ...[...second.values()].filter((revision) => revision !== null));
  const revisionAt = (id: string): number | null => second.get(id) ?? first.get(id) ?? null;
  // Reconnects would add to an overload.
  const isSilent = (id: string): boolean => revisionAt(id) === null && !group.isOverloadedAt(id);
  const { voters } = group;
  const hasMajority = voters.filter(({ id }) => !isSilent(id)).length > voters.length / 2;
  // A silent voter may have committed an entry that no other has applied, and that only one other has.
  const newestLog = voters.some(({ id }) => isSilent(id)) ? newestFirstLog : undefined;
  const lacksEntry = (id: string): boolean => {
    const [before, now] = [firstLogs.get(id), secondLogs.get(id)];
    if (newestLog === undefined || before === undefined || now === undefined) return false;
    return byNewestLog(now, newestLog) > 0 && byNewestLog(now, before) === 0;
  };
  const isCurrent = new Map<string, boolean>();
  for (const id of second.keys()) {
    const revision = revisionAt(id) ?? newest;
    const isStuck = revision < newest && revision <= (first.get(id) ?? revision);
    isCurrent.set(id, hasMajority && !isSilent(id) && !isStuck && !lacksEntry(id));
  }
  return isCurrent;
}

/** Returns the revision of each member, without waking it; null if it does not respond. Also returns the ends of the logs. */
async function peekRevisions(
  group: ReplicaGroupClient,
  peek: StatusCall,
): Promise<[Map<string, number | null>, Map<string, LogPosition>]> {
  // All calls share a timeout below `statusTimeoutMs`, so signposts cannot make the check longer.
  const members = await fetchMemberStatuses(group, statusTimeoutMs - 1, peek);
  const logs = members.flatMap(({ status }) => (status?.type === "status" ? [status] : []));
  return [
    new Map(members.map(({ member, status }) => [member.id, revisionIn(status)])),
    new Map(logs.map((each) => [each.id, each])),
  ];
}

function revisionIn(status: StatusResult | null): number | null {
  if (status?.type === "uninitialised") return 0;
  return status?.type === "status" ? status.revision : null;
}
