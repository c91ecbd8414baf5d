/** Finds out where the replicas of a namespace and its leader should be, from where its clients are. */
import { homeRegions } from "../../base/first-regions.ts";
import { minSavingMs, type Region, roundTripMs } from "../../base/regions.ts";
import { canShareRegion } from "./overlap.ts";

export interface PlacedMember {
  readonly id: string;
  /** A location hint. Callers must leave out groups with replicas in `local`. */
  readonly region: string;
  /** True if the replica has joined lately, and is not to be replaced again yet. */
  readonly isNew?: boolean;
}

/** Counted requests of the clients in one region. */
export interface ClientRequests {
  readonly writes: number;
  /** Linearizable reads. */
  readonly reads: number;
  /** Reads at the levels `session`, `bounded` and `any`, which the nearest replica serves. */
  readonly nearReads: number;
}

/** By region. */
export type Clients = ReadonlyMap<string, ClientRequests>;

/** The round trip between two regions, in ms. */
export type RoundTrips = (from: string, to: string) => number;

interface Gain {
  /** The mean time of a request, now, after this step, and after the last one. */
  readonly nowMs: number;
  readonly thenMs: number;
  readonly endMs: number;
  /** The regions of the voters after the last step, that of the leader first. */
  readonly endRegions: readonly string[];
}

export type PlacementStep =
  | (Gain & { readonly type: "lead"; readonly id: string })
  /** A new replica in `region` replaces `id`, and then the replica in `leaderRegion` leads. */
  | (Gain & {
      readonly type: "replace";
      readonly id: string;
      readonly region: Region;
      readonly leaderRegion: string;
      /** True if the step removes an overlap of regions, and so can make requests slower. */
      readonly isRepair: boolean;
    });

/**
 * The present placement stays unless another one saves so many ms of the mean request, and this share of its time.
 * Reads at an equally near replica do not count towards that time: far from all replicas, they would hide any gain.
 */
const minGain = { share: 0.1, ms: 5 };

/** Each replacement copies all data, so a further one must make requests faster by this factor. */
const replacementFactor = 1.03;

/** The mean time until a write is durable: see docs/internals/benchmarks.md#assumptions. */
const diskMs = 9;

/** The regions of the voters, that of the leader first. */
type Placement = readonly string[];

interface Timed {
  readonly placement: Placement;
  readonly ms: number;
}

/** A placement to which single replacements lead. */
interface Reached extends Timed {
  readonly replacements: number;
  /** The first replacement; null for the present placement. */
  readonly first: (Timed & { readonly replaced: string; readonly region: Region }) | null;
}

/**
 * Returns the next step towards the best placement; null if the present one is good enough. No step
 * makes the mean request slower.
 *
 * @param leader the id of the leader.
 * @param allowed the regions that can get a new replica.
 */
export function choosePlacement(
  members: readonly PlacedMember[],
  leader: string,
  clients: Clients,
  allowed: readonly Region[] = homeRegions,
  roundTrips: RoundTrips = roundTripMs,
): PlacementStep | null {
  if (clients.size === 0) return null;
  const leaderFirst = sortLeaderFirst(members, leader);
  const present = regionsOf(members, leader);
  const nowMs = meanMs(present, clients, roundTrips);
  const isWorthwhile = ({ placement, ms }: Timed): boolean => {
    const affectedMs = ms - unchangedReadsMs(present, placement, clients, roundTrips);
    return nowMs - ms >= Math.max(minGain.ms, minGain.share * affectedMs);
  };
  const time = (regions: Placement): Timed => withBestLeader(regions, clients, roundTrips);

  // This copies no data, so it comes first.
  const led = time(present);
  if (isWorthwhile(led)) {
    const { id } = leaderFirst.find(({ region }) => region === led.placement[0])!;
    return { type: "lead", id, nowMs, thenMs: led.ms, endMs: led.ms, endRegions: led.placement };
  }

  const newRegions = members.filter(({ isNew }) => isNew).map(({ region }) => region);
  const reached = findReachable({ placement: present, ms: nowMs }, newRegions, allowed, time);
  if (!reached.some(isWorthwhile)) return null;
  /** Breaks ties: a placement whose followers are nearer to the leader is faster while one of them is lost. */
  const spreadMs = ([first, ...rest]: Placement): number =>
    rest.reduce((sum, region) => sum + roundTrips(first!, region), 0);
  const costOf = ({ ms, replacements, placement }: Reached): number =>
    ms * replacementFactor ** replacements + spreadMs(placement) / 1000;
  const last = reached.reduce((a, b) => (costOf(b) < costOf(a) ? b : a));
  const { first } = last;
  if (first === null) return null;
  const { id } = leaderFirst.findLast(({ region }) => region === first.replaced)!;
  return {
    type: "replace",
    id,
    region: first.region,
    leaderRegion: first.placement[0]!,
    isRepair: false,
    nowMs,
    thenMs: first.ms,
    endMs: last.ms,
    endRegions: last.placement,
  };
}

const sortLeaderFirst = (members: readonly PlacedMember[], leader: string | null): PlacedMember[] =>
  members.toSorted((a, b) => Number(b.id === leader) - Number(a.id === leader));

/** The regions of the voters, that of the leader first. Without a leader, any voter can be the next one. */
export const regionsOf = (members: readonly PlacedMember[], leader: string | null): Placement =>
  sortLeaderFirst(members, leader).map(({ region }) => region);

/** Returns the placement in these regions whose leader makes the mean request fastest. */
export function withBestLeader(
  regions: readonly string[],
  clients: Clients,
  roundTrips: RoundTrips = roundTripMs,
): Timed {
  return regions
    .map((first, i) => [first, ...regions.toSpliced(i, 1)])
    .map((placement) => ({ placement, ms: meanMs(placement, clients, roundTrips) }))
    .reduce((a, b) => (b.ms < a.ms ? b : a));
}

/** The part of the mean request's time that is reads whose nearest replica is equally far in both placements. */
function unchangedReadsMs(
  before: Placement,
  after: Placement,
  clients: Clients,
  roundTrips: RoundTrips,
): number {
  let sumMs = 0;
  let count = 0;
  for (const [from, { writes, reads, nearReads }] of clients) {
    const nearestMs = (placement: Placement): number =>
      Math.min(...placement.map((region) => roundTrips(from, region)));
    if (nearestMs(before) === nearestMs(after)) sumMs += nearReads * nearestMs(after);
    count += writes + reads + nearReads;
  }
  return count === 0 ? 0 : sumMs / count;
}

/** Finds all placements that can be reached without a replacement that makes requests slower. */
function findReachable(
  start: Timed,
  newRegions: readonly string[],
  allowed: readonly Region[],
  time: (regions: Placement) => Timed,
): readonly Reached[] {
  const nameOf = (regions: Placement): string => regions.toSorted().join();
  const known = new Map<string, Timed>();
  const found = new Set([nameOf(start.placement)]);
  const reached: Reached[] = [{ ...start, replacements: 0, first: null }];
  // The loop continues with the placements that it adds.
  for (const { placement, ms, replacements, first } of reached) {
    for (const [i, replaced] of placement.entries()) {
      if (newRegions.includes(replaced)) continue;
      // Two replicas in one region could be lost together.
      const staying = placement.toSpliced(i, 1);
      const free = allowed.filter((home) => !staying.some((each) => canShareRegion(each, home)));
      for (const region of free) {
        const regions = placement.with(i, region);
        const name = nameOf(regions);
        if (found.has(name)) continue;
        const next = known.getOrInsertComputed(name, () => time(regions));
        if (next.ms > ms) continue;
        found.add(name);
        const step = first ?? { ...next, replaced, region };
        reached.push({ ...next, replacements: replacements + 1, first: step });
      }
    }
  }
  return reached;
}

/**
 * The mean time of a request, if clients are next to an edge that knows the leader; 0 without clients.
 *
 * @param placement the regions of the voters, that of the leader first.
 */
export function meanMs(
  placement: Placement,
  clients: Clients,
  roundTrips: RoundTrips = roundTripMs,
): number {
  const [leader, ...followers] = placement;
  const needed = Math.floor(placement.length / 2);
  const heardMs = followers.map((region) => roundTrips(leader!, region));
  const majorityMs = nth(heardMs, needed);
  // A follower that returns an early result completes the majority itself.
  const othersMs = followers.map((_, i) => nth(heardMs.toSpliced(i, 1), needed - 1));
  let sumMs = 0;
  let count = 0;
  for (const [from, { writes, reads, nearReads }] of clients) {
    const toLeaderMs = roundTrips(from, leader!);
    const toFollowersMs = followers.map((region) => roundTrips(from, region));
    const viaLeaderMs = toLeaderMs + majorityMs;
    const viaFollowerMs = Math.min(
      ...toFollowersMs.map((ms, i) => (toLeaderMs + heardMs[i]! + ms) / 2 + othersMs[i]!),
    );
    const hasEarlyResult = viaFollowerMs <= viaLeaderMs - minSavingMs;
    sumMs += writes * (diskMs + (hasEarlyResult ? viaFollowerMs : viaLeaderMs));
    // The edge asks the leader and the other voters at the same time.
    sumMs += reads * Math.max(toLeaderMs, nth(toFollowersMs, needed));
    sumMs += nearReads * Math.min(toLeaderMs, ...toFollowersMs);
    count += writes + reads + nearReads;
  }
  return count === 0 ? 0 : sumMs / count;
}

/** The `n`th smallest value, counted from 1; 0 without one. */
const nth = (values: readonly number[], n: number): number =>
  n <= 0 ? 0 : n === 1 ? Math.min(...values) : values.toSorted((a, b) => a - b)[n - 1]!;
