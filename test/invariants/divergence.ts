import { isVoter } from "../../src/raft/membership.ts";
import type { Message } from "../../src/raft/messages.ts";
import { isQuorum } from "../../src/raft/quorum.ts";
import type { Configuration, Digest, LogIndex, NodeId } from "../../src/raft/types.ts";
import { check } from "./check.ts";
import type { Step } from "./incarnation.ts";
import type { Raft } from "../../src/raft/raft.ts";

/** Replicas drop old digests, so they need not have them all. */
const looked = 3;

/** Messages that a diverged replica must not send. */
const forbidden: ReadonlySet<Message["type"]> = new Set([
  "preVoteRequest",
  "requestVoteRequest",
  "timeoutNowRequest",
  "installSnapshotRequest",
]);

/** A replica, followed by the sources of its state. */
type Origins = readonly NodeId[];

/** True if some of the replicas are a quorum in which no two have an origin in common. */
function hasIndependentQuorum(
  configuration: Configuration,
  [first, ...rest]: readonly Origins[],
  chosen: readonly NodeId[] = [],
): boolean {
  if (first === undefined) return isQuorum(configuration, (voter) => chosen.includes(voter));
  const unrelated = rest.filter((origins) => !origins.some((id) => first.includes(id)));
  return (
    hasIndependentQuorum(configuration, unrelated, [...chosen, first[0]!]) ||
    hasIndependentQuorum(configuration, rest, chosen)
  );
}

/**
 * True if a leader may leave a wrong state to an operator (A17): it reports that it cannot decide,
 * and each quorum of correct voters has overlapping origins. A state may count as copied only until
 * the next comparison, which `DivergenceInvariants` checks.
 */
export function needsOperator(leader: Raft, correct: readonly Raft[]): boolean {
  const origins = correct.map(({ config, audit }) =>
    [config.id].concat(audit.provenance.copiedFrom ?? []),
  );
  return leader.isUndecided && !hasIndependentQuorum(leader.log.configuration, origins);
}

/** The digests that others have reported during a term. */
interface Told {
  readonly term: number;
  readonly at: Map<LogIndex, Map<NodeId, Digest>>;
  readonly changes: Map<NodeId, number>;
  /** The origins that each replica has reported. */
  readonly origins: Map<NodeId, Origins>;
  /** The digest in the last response of each replica. */
  readonly last: Map<NodeId, Digest>;
}

/**
 * Invariants of the consistency check: a replica whose digest differs from the verdict counts as
 * diverged, and behaves so.
 */
export class DivergenceInvariants {
  /** The digests of each incarnation. */
  readonly #own = new WeakMap<Raft, Map<LogIndex, Digest>>();
  /** The digests that others have reported to each incarnation in its current term. */
  readonly #told = new WeakMap<Raft, Told>();
  /** The last copied entry of each replica, as it was last written. */
  readonly #copiedUpTo = new Map<NodeId, LogIndex | undefined>();
  /** The incarnations whose state counted as copied after their last step. */
  readonly #copies = new WeakSet<Raft>();

  stepped(step: Step): void {
    const { replica, input, output, before } = step;
    const { id, raft } = replica;
    const { hasDiverged } = raft.audit;
    const isReplaced = (output.persist?.install ?? output.persist?.repair ?? null) !== null;
    if (isReplaced) this.#own.delete(raft);
    if (input.type === "applied") {
      const own = this.#ownOf(raft);
      for (const digest of input.digests) own.set(digest.index, digest);
    }
    const isForgotten = before.hasDiverged && !hasDiverged;
    check(isReplaced || !isForgotten, "divergence", () => `${id} has lost its divergence`);
    const isNew = hasDiverged && !before.hasDiverged;
    const isStored = output.persist?.audit?.divergedIndex === raft.audit.divergedIndex;
    check(!isNew || isStored, "divergence", () => `${id} does not store its divergence`);
    if (hasDiverged) this.#keepsStill(step);
    this.#storesConfirmation(step);
    if (input.type === "receive" && !isReplaced) this.#receives(step, input.message);
    this.#confirmsBeforeRest(step);
  }

  #receives(step: Step, message: Message): void {
    const { id, raft } = step.replica;
    const { hasDiverged } = raft.audit;
    if (message.term !== raft.term || message.to !== id) return;
    if (message.type === "appendEntriesRequest" && message.verdict !== undefined) {
      const { index, formula, hash } = message.verdict;
      const own = raft.audit.digests.find((digest) => digest.index === index);
      const isWrong = own !== undefined && own.formula === formula && own.hash !== hash;
      check(
        !isWrong || hasDiverged,
        "divergence",
        () => `${id} is told that it is wrong at ${index}`,
      );
    }
    if (message.type !== "appendEntriesResponse") return;
    const { from, digest, diverged, changes = 0 } = message;
    const told = this.#toldAt(raft);
    const known = told.changes.get(from) ?? 0;
    if (changes < known) return;
    told.changes.set(from, changes);
    // A voter that reports its divergence does not count, nor do its earlier digests.
    if (diverged !== undefined || changes > known)
      for (const said of told.at.values()) said.delete(from);
    if (diverged !== undefined) return;
    if (digest === undefined) return;
    told.origins.set(from, [from, ...(message.copiedFrom ?? [])]);
    told.last.set(from, digest);
    this.#hears(step, from, digest);
  }

  /** A restart must not make a confirmed state count as copied again (A16). */
  #storesConfirmation({ replica: { id, raft }, output }: Step): void {
    const written = output.persist?.audit ?? null;
    if (written !== null) this.#copiedUpTo.set(id, written.copy?.index);
    if (raft.audit.provenance.copiedFrom !== undefined) this.#copies.add(raft);
    else if (this.#copies.delete(raft))
      check(written !== null, "divergence", () => `${id} does not store its confirmation`);
  }

  /** A group does not rest while a present follower lacks a confirmation that is due (A16). */
  #confirmsBeforeRest({ replica: { id, raft }, output }: Step): void {
    const record = output.persist?.quiescenceRecord ?? "ended";
    if (record === "ended") return;
    const { at, origins, last } = this.#toldAt(raft);
    for (const [node, { index, hash }] of last) {
      const isPresent = isVoter(raft.log.configuration, node) && !record.absent?.includes(node);
      const isCopy = origins.get(node)!.length > 1;
      const isDue = index >= (this.#copiedUpTo.get(node) ?? Infinity);
      const isVerified =
        raft.audit.verifiedIndex === index && this.#ownOf(raft).get(index)?.hash === hash;
      if (!isPresent || !isCopy || !isDue || !isVerified) continue;
      const agreeing = [...origins.values()].filter(
        ([each]) => at.get(index)?.get(each!)?.hash === hash,
      );
      const own = [id, ...(raft.audit.provenance.copiedFrom ?? [])];
      check(
        !hasIndependentQuorum(raft.log.configuration, [own, ...agreeing]),
        "divergence",
        () => `${id} rests, and has not confirmed the copied state of ${node} at ${index}`,
      );
    }
  }

  /** It is not the leader, does not campaign, and sends no snapshot. */
  #keepsStill({ replica: { id, raft }, output }: Step): void {
    check(raft.role === "follower", "divergence", () => `${id} has diverged and is ${raft.role}`);
    const said = [...output.sendNow, ...output.sendAfterPersist].filter(({ type }) =>
      forbidden.has(type),
    );
    check(said.length === 0, "divergence", () => `${id} has diverged and sends ${said[0]?.type}`);
    check(output.reads.length === 0, "divergence", () => `${id} has diverged and serves reads`);
  }

  /** A leader steps down once a majority without common origins has reported another digest than its own. */
  #hears({ replica: { id, raft }, before }: Step, from: NodeId, digest: Digest): void {
    const { at: told, origins } = this.#toldAt(raft);
    const at = told.get(digest.index) ?? new Map<NodeId, Digest>();
    told.set(digest.index, at.set(from, digest));
    if (raft.role !== "leader") return;
    // Uses the voters at the time of the responses, because the leader may have changed them since.
    const { configuration } = before;
    for (const own of [...this.#ownOf(raft).values()].slice(-looked)) {
      const said = told.get(own.index) ?? new Map<NodeId, Digest>();
      for (const { hash, formula } of said.values()) {
        if (hash === own.hash || formula !== own.formula) continue;
        const agreeing = [...origins.values()].filter(([voter]) => said.get(voter!)?.hash === hash);
        const isWrong = hasIndependentQuorum(configuration, agreeing);
        check(!isWrong, "divergence", () => {
          return `${id} leads on, with ${own.hash} at ${own.index} where a majority has another`;
        });
      }
    }
  }

  #toldAt(raft: Raft): Told {
    let told = this.#told.get(raft);
    if (told?.term !== raft.term) {
      told = {
        term: raft.term,
        at: new Map(),
        changes: new Map(),
        origins: new Map(),
        last: new Map(),
      };
      this.#told.set(raft, told);
    }
    return told;
  }

  #ownOf(raft: Raft): Map<LogIndex, Digest> {
    let own = this.#own.get(raft);
    if (own === undefined) {
      own = new Map(raft.audit.digests.map((digest) => [digest.index, digest]));
      this.#own.set(raft, own);
    }
    return own;
  }
}
