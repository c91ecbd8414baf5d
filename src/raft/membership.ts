/**
 * Pure functions on configurations: who is a voter or a member, and which configuration follows
 * from a change (docs/internals/raft-rules.md, M1 to M6). leader/membership-change.ts decides when to append
 * it.
 *
 * Configurations are immutable. A new member begins as a learner, and a membership change alters
 * the voters only through a joint configuration, so that two disjoint majorities can never decide.
 * Ids are never reused, so an id below `nextId` that is no member has been removed for good.
 */

import type { Configuration, Learner, Member, NodeId, RemovalNotice } from "./types.ts";

export type MembershipChange =
  | {
      readonly type: "add";
      readonly region: string;
      readonly replaces: NodeId | null;
      /** The lowest id that the new member may get. */
      readonly minId?: number;
      /** True if the caller has confirmed the regions of all voters, so that none stays marked as uncertain. */
      readonly confirmsRegions?: boolean;
    }
  | { readonly type: "remove"; readonly id: NodeId };

/** The reason why a change is invalid, independent of the leader's current state. */
export type MembershipChangeError =
  | "no_such_member"
  | "last_voter"
  | "too_many"
  | "already_replaced";

/** A majority must acknowledge every write, so more voters add more cost than availability. */
export const maxVoters = 7;
/** The largest number of learners at the same time. */
export const maxLearners = 3;

/** The first configuration of a group. */
export const initialConfiguration = (members: readonly Member[]): Configuration => ({
  voters: members,
  outgoing: [],
  learners: [],
  nextId: 1 + Math.max(0, ...members.map(({ id }) => Number(id) || 0)),
  epoch: 1,
});

/**
 * The number of ids that a rebuild skips, because the lost replicas may have assigned ids that this
 * replica does not know.
 */
export const rebuildIdIncrement = 100;

/**
 * A rebuild raises the term by this much: more than the number of terms that any group reaches,
 * since each election takes one.
 */
export const rebuildTermIncrement = 1_000_000;

/**
 * The configuration of a group that is rebuilt from one member; null if the replica is not a
 * member.
 */
export function rebuildConfiguration(
  configuration: Configuration,
  id: NodeId,
): Configuration | null {
  const member = membersOf(configuration).find((each) => each.id === id);
  if (member === undefined) return null;
  return {
    voters: [toMember(member)],
    outgoing: [],
    learners: [],
    nextId: configuration.nextId + rebuildIdIncrement,
    epoch: configuration.epoch + 1,
  };
}

/** Leaves out the fields of a learner. */
export const toMember = ({ id, region, isRegionUncertain }: Member): Member => ({
  id,
  region,
  ...(isRegionUncertain && { isRegionUncertain }),
});

export const isJoint = ({ outgoing }: Configuration): boolean => outgoing.length > 0;

/** The sets of voters that must each reach a majority. */
export const quorumGroupsOf = ({
  voters,
  outgoing,
}: Configuration): readonly (readonly Member[])[] =>
  outgoing.length === 0 ? [voters] : [voters, outgoing];

/** All voters of both sets, without duplicates. */
export const votersOf = memoize((configuration) => distinct(quorumGroupsOf(configuration).flat()));

export const membersOf = memoize((configuration) =>
  distinct([...votersOf(configuration), ...configuration.learners]),
);

export const isVoter = (configuration: Configuration, id: NodeId): boolean =>
  includesMember(votersOf(configuration), id);

export const isMember = (configuration: Configuration, id: NodeId): boolean =>
  includesMember(membersOf(configuration), id);

export const removalNoticeFor = (configuration: Configuration, id: NodeId): RemovalNotice => ({
  members: membersOf(configuration).filter((member) => member.id !== id),
  nextId: configuration.nextId,
});

/** The region of a member; null for other replicas. */
export const memberRegion = (configuration: Configuration, id: NodeId): string | null =>
  membersOf(configuration).find((member) => member.id === id)?.region ?? null;

/** True if `id` was removed from the group permanently. The configuration must be committed. */
export const isRemoved = (configuration: Configuration, id: NodeId): boolean =>
  Number(id) < configuration.nextId && !isMember(configuration, id);

/** The configuration that begins a change, or the reason why the change is invalid. */
export function beginMembershipChange(
  configuration: Configuration,
  change: MembershipChange,
): Configuration | MembershipChangeError {
  if (change.type === "remove") return remove(configuration, change.id);
  const nextId = Math.max(configuration.nextId, change.minId ?? 0);
  const voters = change.confirmsRegions
    ? configuration.voters.map(asConfirmed)
    : configuration.voters;
  return add({ ...configuration, voters, nextId }, change.region, change.replaces);
}

function asConfirmed(member: Member): Member {
  const { isRegionUncertain, ...confirmed } = member;
  return isRegionUncertain ? confirmed : member;
}

/** Makes a learner a voter, in place of the one that it replaces. */
export function promote(configuration: Configuration, learner: Learner): Configuration {
  const { voters, learners } = configuration;
  const { id, region, replaces } = learner;
  return {
    ...configuration,
    voters: [...voters.filter((voter) => voter.id !== replaces), { id, region }],
    outgoing: voters,
    learners: learners.filter((other) => other.id !== id),
  };
}

/** Ends a joint configuration. */
export const leaveJoint = (configuration: Configuration): Configuration => ({
  ...configuration,
  outgoing: [],
});

function add(
  configuration: Configuration,
  region: string,
  replaces: NodeId | null,
): Configuration | MembershipChangeError {
  const { voters, learners, nextId } = configuration;
  if (replaces !== null && !includesMember(voters, replaces)) return "no_such_member";
  const isReplaced = learners.some((learner) => learner.replaces === replaces);
  if (replaces !== null && isReplaced) return "already_replaced";
  const additional = learners.filter((learner) => learner.replaces === null).length;
  const isTooMany = replaces === null && voters.length + additional >= maxVoters;
  if (isTooMany || learners.length >= maxLearners) return "too_many";
  const learner = { id: String(nextId), region, replaces };
  return { ...configuration, learners: [...learners, learner], nextId: nextId + 1 };
}

function remove(configuration: Configuration, id: NodeId): Configuration | MembershipChangeError {
  const { voters, learners } = configuration;
  const remaining = learners.filter((learner) => learner.id !== id);
  if (remaining.length < learners.length) return { ...configuration, learners: remaining };
  const left = voters.filter((voter) => voter.id !== id);
  if (left.length === voters.length) return "no_such_member";
  if (left.length === 0) return "last_voter";
  if (learners.some((learner) => learner.replaces === id)) return "already_replaced";
  return { ...configuration, voters: left, outgoing: voters };
}

export const includesMember = (members: readonly Member[], id: NodeId): boolean =>
  members.some((member) => member.id === id);

/** Caches a result for each configuration: they are immutable, and every step uses these lists. */
function memoize(
  membersIn: (configuration: Configuration) => readonly Member[],
): (configuration: Configuration) => readonly Member[] {
  const known = new WeakMap<Configuration, readonly Member[]>();
  return (configuration) => known.getOrInsertComputed(configuration, membersIn);
}

const distinct = (members: readonly Member[]): readonly Member[] => [
  ...new Map(members.map((member) => [member.id, member])).values(),
];
