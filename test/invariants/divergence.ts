import type { Message } from "../../src/raft/messages.ts";
import { isQuorum } from "../../src/raft/quorum.ts";
import type { Digest, LogIndex, NodeId } from "../../src/raft/types.ts";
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

/**
 * True if a leader may leave a wrong state to an operator (A17): it reports that it cannot decide,
 * and the correct voters are a quorum only with copies.
 */
export function needsOperator(leader: Raft, correct: readonly Raft[]): boolean {
  const originals = correct.filter(({ audit }) => audit.provenance.copiedFrom === undefined);
  const isOriginal = (voter: NodeId): boolean =>
    originals.some(({ config }) => config.id === voter);
  return leader.isUndecided && !isQuorum(leader.log.configuration, isOriginal);
}

/** The digests that others have reported during a term. */
interface Told {
  readonly term: number;
  readonly at: Map<LogIndex, Map<NodeId, Digest>>;
  readonly changes: Map<NodeId, number>;
  /** Whether each replica has reported that its state is a copy. */
  readonly isCopy: Map<NodeId, boolean>;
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
    if (input.type !== "receive" || isReplaced) return;
    const { message } = input;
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
    told.isCopy.set(from, message.copiedFrom !== undefined);
    this.#hears(step, from, digest);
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

  /** A leader steps down once a majority without copies has reported another digest than its own. */
  #hears({ replica: { id, raft }, before }: Step, from: NodeId, digest: Digest): void {
    const { at: told, isCopy } = this.#toldAt(raft);
    const at = told.get(digest.index) ?? new Map<NodeId, Digest>();
    told.set(digest.index, at.set(from, digest));
    if (raft.role !== "leader") return;
    // Uses the voters at the time of the reports, because the leader may have changed them since.
    const { configuration } = before;
    for (const own of [...this.#ownOf(raft).values()].slice(-looked)) {
      const said = told.get(own.index) ?? new Map<NodeId, Digest>();
      for (const { hash, formula } of said.values()) {
        if (hash === own.hash || formula !== own.formula) continue;
        const isWrong = isQuorum(
          configuration,
          (voter) => said.get(voter)?.hash === hash && isCopy.get(voter) !== true,
        );
        check(!isWrong, "divergence", () => {
          return `${id} leads on, with ${own.hash} at ${own.index} where a majority has another`;
        });
      }
    }
  }

  #toldAt(raft: Raft): Told {
    let told = this.#told.get(raft);
    if (told?.term !== raft.term) {
      told = { term: raft.term, at: new Map(), changes: new Map(), isCopy: new Map() };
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
