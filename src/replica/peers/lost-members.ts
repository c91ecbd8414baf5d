/**
 * Lets the leader replace members that have lost their storage (docs/internals/raft-rules.md, M13). Such a
 * member has forgotten its votes and entries, so it must not continue under its id. A voter is
 * replaced by a new member in the same region, and a learner is removed. A damaged member counts as lost (J1).
 *
 * There is no timer: each response of a lost member causes another attempt.
 */

import { logErrorOf } from "../../protocol/error-log.ts";
import type { DamageFinding, Replacements } from "../../protocol/peer.ts";
import { anyRegion, type Settings } from "../../protocol/settings.ts";
import { isJoint, isVoter, type MembershipChange, memberRegion } from "../../raft/membership.ts";
import type { Raft } from "../../raft/raft.ts";
import type { Configuration, NodeId } from "../../raft/types.ts";
import { maxReplacements, type ReplacementLimit } from "./replacement-limit.ts";

/** The part of the driver that changes members. */
interface MemberChanger {
  readonly raft: Pick<Raft, "log" | "role">;
  changeMembership(change: MembershipChange): Promise<unknown>;
}

/** The leader's membership change for a lost member, and its log message. */
interface Remedy {
  readonly change: MembershipChange | null;
  readonly text: string;
  /** Set if the change replaces a damaged member. */
  readonly series?: Replacements | undefined;
}

const limitText = `it is not replaced, because ${maxReplacements} replacements in a row have not helped`;

/** Chooses and proposes the membership change for a lost member. */
export class LostMembers {
  readonly #settings: Pick<Settings, "remoteReplicas">;
  readonly #limit: ReplacementLimit;
  readonly #log: (line: string) => void;
  /** The members that the log has a line about, and whether that line names the limit. */
  readonly #reported = new Map<NodeId, boolean>();

  constructor(
    settings: Pick<Settings, "remoteReplicas">,
    limit: ReplacementLimit,
    log: (line: string) => void,
  ) {
    this.#settings = settings;
    this.#limit = limit;
    this.#log = log;
  }

  /** False if a leader could do nothing about this lost member at present. */
  canReplace(id: NodeId, configuration: Configuration, finding?: DamageFinding): boolean {
    return this.#remedy(configuration, id, anyRegion, finding).change !== null;
  }

  /** Begins to replace or remove a lost member. Does nothing unless this replica leads. */
  replace(id: NodeId, driver: MemberChanger, finding?: DamageFinding): void {
    const { configuration } = driver.raft.log;
    const region = memberRegion(configuration, id);
    if (driver.raft.role !== "leader" || region === null) return;
    const { change, text, series } = this.#remedy(configuration, id, region, finding);
    const state = finding === undefined ? "HAS LOST ITS STORAGE" : "HAS DAMAGED STORAGE";
    const isAtLimit = text === limitText;
    if (this.#reported.get(id) !== isAtLimit) this.#log(`replica ${id} ${state}: ${text}`);
    this.#reported.set(id, isAtLimit);
    this.#limit.learn(series);
    if (change !== null)
      driver.changeMembership(change).catch(logErrorOf("the replacement of a member"));
  }

  #remedy(
    configuration: Configuration,
    id: NodeId,
    region: string,
    finding?: DamageFinding,
  ): Remedy {
    const { learners, nextId } = configuration;
    // A learner that never catches up would hold up all later changes.
    if (!isVoter(configuration, id))
      return { change: { type: "remove", id }, text: "it has no vote yet, and is removed" };
    if (learners.length > 0 || isJoint(configuration))
      return { change: null, text: "a new member replaces it after the present change of members" };
    if (this.#settings.remoteReplicas?.urls.has(String(nextId)) === false) {
      const text = `add a URL for replica ${nextId} to REPLICA_URLS and deploy all Workers, so that it can be replaced`;
      return { change: null, text };
    }
    const series = finding && this.#limit.extendedBy(finding, nextId);
    if (series === null) return { change: null, text: limitText };
    return {
      change: { type: "add", region, replaces: id },
      text: "a new member replaces it",
      series,
    };
  }
}
