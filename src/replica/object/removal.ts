/**
 * What remains of a replica after it has left its group: a stored _removal notice_ with the members that
 * remained. With it, the replica refers others to those members, instead of looking like an object that never
 * had a group. It grants no vote, and responds only to pre-votes.
 *
 * The group can later send it a _referral_ with newer voters (peers/referrals.ts). Only edges see that: a peer
 * deletes its data because of a notice, so its responses to peers do not change.
 */
import type { Referral } from "../../protocol/management.ts";
import { includesMember, isMember, isRemoved } from "../../raft/membership.ts";
import type { Message } from "../../raft/messages.ts";
import { asTerm, type Configuration, type Member, type RemovalNotice } from "../../raft/types.ts";
import type { SqlDatabase } from "../ports.ts";
import { readMeta, writeMeta } from "./meta.ts";

/** A replica stores this record when it leaves its group. */
export interface Departure extends RemovalNotice {
  /** Set if the replica has left because it had lost its storage. The group may still count it as a member. */
  readonly isLost?: true;
  readonly referral?: Referral;
  /** Set if the record only holds the referral of an object that has never been a member: see missing/reservation.ts. */
  readonly isNoMember?: true;
}

/** Negative if `a` is of an earlier moment in the life of the group than `b`, and positive if it is of a later one. */
export const compareReferrals = (
  a: Omit<Referral, "voters">,
  b: Omit<Referral, "voters">,
): number => a.epoch - b.epoch || a.nextId - b.nextId || a.index - b.index;

/** Returns the departure with a referral; null if the replica knows these voters already, or newer ones. */
export function withReferral(departure: Departure, referral: Referral): Departure | null {
  const known = departure.referral;
  if (compareReferrals(referral, known ?? { epoch: 1, nextId: departure.nextId, index: 0 }) < 0)
    return null;
  return known !== undefined && haveSameVoters(known, referral) ? null : { ...departure, referral };
}

export const haveSameVoters = (a: Referral, b: Referral): boolean =>
  a.epoch === b.epoch &&
  a.voters.length === b.voters.length &&
  a.voters.every(({ id }) => includesMember(b.voters, id));

/** Returns what was stored when this replica was removed from its group; null if it never was. */
export function loadRemovalNotice(sql: SqlDatabase): Departure | null {
  const notice = readMeta<Departure>(sql, "left");
  return notice?.isNoMember === true ? null : notice;
}

export const saveRemovalNotice = (sql: SqlDatabase, notice: Departure): void =>
  writeMeta(sql, "left", notice);

/**
 * False if members of the same epoch may be those of another group. Two rebuilds from different replicas reach the
 * same epoch, and have no member in common.
 */
export const isSameHistory = (own: Configuration, members: readonly Member[]): boolean =>
  own.epoch === 1 ||
  (members.some(({ id }) => isMember(own, id)) && !members.some(({ id }) => isRemoved(own, id)));

/**
 * The responses of a removed replica to its former peers. It informs a pre-candidate of its
 * removal, if that was removed before it, since no other replica may do so. A pre-candidate that
 * was removed later, or lags behind, learns of the remaining members, which know its status.
 */
export function respondAsRemoved(notice: RemovalNotice, messages: readonly Message[]): Message[] {
  const configuration = {
    voters: notice.members,
    outgoing: [],
    learners: [],
    nextId: notice.nextId,
    epoch: 1,
  };
  return messages.flatMap((message): Message[] => {
    if (message.type !== "preVoteRequest") return [];
    const [from, to] = [message.to, message.from];
    // A pre-vote request carries the term after the sender's own.
    const term = asTerm(message.term - 1);
    const response = { type: "preVoteResponse", from, to, term, granted: false } as const;
    return [
      isRemoved(configuration, to)
        ? { ...response, left: notice }
        : { ...response, others: notice.members },
    ];
  });
}
