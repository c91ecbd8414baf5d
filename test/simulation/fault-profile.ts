import type { Random } from "../../src/raft/random.ts";

/**
 * The degree of each fault in a run; 0 where it is switched off. Probabilities are in thousandths,
 * durations in ms, and repeated faults in ms between two occurrences.
 */
export type FaultProfile = { readonly [Name in FaultName]: number };
export type FaultName = keyof typeof faults;

/** Each fault with its mildest and its worst degree. */
const faults = {
  /**
   * Lost requests and lost responses between parties. Probabilities, like all others down to
   * `replayMs`.
   */
  lostRequests: [1, 400],
  lostResponses: [1, 400],
  /** Requests that arrive twice, the second time up to `replayMs` later. */
  duplicatedRequests: [1, 500],
  replayMs: [10, 10_000],
  /** Network latency; ten times as long on slow links. */
  delayMs: [6, 150],
  slowLinks: [50, 500],
  /** Single messages that arrive up to 1.5 s late on a fast link. */
  lateMessages: [1, 300],
  /** Links that lose everything, and links that hold everything back for a while. */
  cutEveryMs: [2000, 50],
  clogEveryMs: [3000, 100],
  /** Calls refused before anything is done, as by an overloaded object. */
  refusedCalls: [1, 300],
  /** The time until a write is durable; ten times as long for one replica. */
  diskMs: [4, 80],
  slowDisk: [1, 1],
  diskFailureEveryMs: [4000, 200],
  lostAlarms: [1, 400],
  duplicatedAlarms: [1, 500],
  earlyAlarms: [1, 500],
  lateAlarmMs: [10, 60_000],
  /** Clocks that differ, jump, and stand still. */
  skewMs: [1, 600_000],
  clockJumpEveryMs: [3000, 100],
  clockStopEveryMs: [3000, 200],
  /** The clock of replica 1 is an hour ahead, for a moment or until the next of these faults. */
  clockAheadEveryMs: [3000, 200],
  /** Crashes lose memory. Some leave a zombie, and some hit all replicas. */
  crashEveryMs: [1500, 20],
  zombies: [100, 1000],
  crashAll: [20, 500],
  /** Evictions lose the memory of a replica without pending work. */
  evictEveryMs: [1000, 20],
  /** Requests to transfer the leadership. */
  transferEveryMs: [2000, 50],
  /** Requests to change the members. */
  membersEveryMs: [2000, 30],
  /**
   * Two edges move replicas and the leader, and often know only earlier members. Some of the new replicas never
   * start.
   */
  placementEveryMs: [2000, 100],
  /** Pauses of all clients, 0.1 to 1.5 s long, in which the group may become quiescent. */
  clientPauseEveryMs: [4000, 300],
  /** A replica stops for up to 5 s and then processes everything that arrived meanwhile. */
  pauseEveryMs: [4000, 200],
  /** The time from the start of a request until its body has been read. */
  bodyMs: [1, 80],
  /** An edge loses its memory and its pending requests. */
  edgeCrashEveryMs: [3000, 50],
  /** Responses lost between edge and client. */
  lostClientResponses: [1, 400],
  /** A corrupted row or hash. A majority always keeps a correct state. */
  corruptEveryMs: [2000, 100],
  /** Limits so small that a few entries reach them. */
  smallSizes: [1, 1],
  /** The longest pause of each client between two requests, so that most of them find the group asleep. */
  rareRequestsMs: [300, 1200],
  /**
   * Crashes of a replica, in thousandths, soon after its rest has begun or ended, or after a quiet write. Some leaders
   * are cut off instead.
   */
  crashesAtRest: [30, 400],
} as const satisfies Record<string, readonly [mildest: number, worst: number]>;

export const allFaults = Object.keys(faults) as readonly FaultName[];

/** No faults; only messages and disks take their time. */
export const noFaults: FaultProfile = {
  ...(Object.fromEntries(allFaults.map((fault) => [fault, 0])) as FaultProfile),
  delayMs: 5,
  diskMs: 3,
  lateAlarmMs: 1,
};

/** Faults that have no effect without another one. */
const needs: Partial<Readonly<Record<FaultName, FaultName>>> = {
  zombies: "crashEveryMs",
  crashAll: "crashEveryMs",
  replayMs: "duplicatedRequests",
};

const otherClockFaults = ["skewMs", "clockJumpEveryMs", "clockStopEveryMs"] as const;

/** Swarm testing: most faults are off in a run, and some of the others are extreme. */
export function drawFaultProfile(random: Random): FaultProfile {
  const oneIn = [1, 2, 4, 8, 8][random.between(0, 4)]!;
  const on = new Set(allFaults.filter(() => random.between(1, oneIn) === 1));
  // Most other faults need a busy group.
  if (random.between(1, 5) === 1) on.add("rareRequestsMs").add("crashesAtRest");
  else on.delete("rareRequestsMs");
  for (const fault of on) if (needs[fault] !== undefined) on.add(needs[fault]);
  // The group's time can only be checked if a majority has the right time. Some runs have all faults.
  if (oneIn > 1 && on.has("clockAheadEveryMs"))
    for (const fault of otherClockFaults) on.delete(fault);
  const drawn = allFaults.map((fault): [FaultName, number] => {
    const degree = drawDegree(faults[fault], random);
    return [fault, on.has(fault) ? degree : noFaults[fault]];
  });
  return Object.fromEntries(drawn) as FaultProfile;
}

function drawDegree([mildest, worst]: readonly [number, number], random: Random): number {
  if (random.between(0, 3) === 0) return worst;
  const any = random.between(Math.min(mildest, worst), Math.max(mildest, worst));
  // Small degrees find as much as large ones, so the range is often shortened.
  const short = [1, 1, 10, 100][random.between(0, 3)]!;
  return mildest + Math.trunc((any - mildest) / short);
}

/** The same profile with some faults switched off. */
export function withoutFaults(profile: FaultProfile, off: readonly FaultName[]): FaultProfile {
  return { ...profile, ...Object.fromEntries(off.map((fault) => [fault, noFaults[fault]])) };
}

/** The active faults with their degrees: `lostResponses 12, crashEveryMs 300`. */
export function describeFaults(profile: FaultProfile): string {
  const on = activeFaults(profile).map((fault) => `${fault} ${profile[fault]}`);
  return on.length === 0 ? "none" : on.join(", ");
}

export const activeFaults = (profile: FaultProfile): FaultName[] =>
  allFaults.filter((fault) => profile[fault] !== noFaults[fault]);

/** True if replicas are added or removed. */
export const haveMemberChanges = ({ membersEveryMs, placementEveryMs }: FaultProfile): boolean =>
  membersEveryMs + placementEveryMs > 0;

/** True if all clocks always show the true time. */
export const hasAccurateClocks = ({
  skewMs,
  clockJumpEveryMs,
  clockStopEveryMs,
  clockAheadEveryMs,
}: FaultProfile): boolean => skewMs + clockJumpEveryMs + clockStopEveryMs + clockAheadEveryMs === 0;
