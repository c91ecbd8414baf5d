/**
 * Compares the states of all voters, including the leader's own, and starts the repair of diverged
 * followers (docs/internals/raft-rules.md, A1 to A8). Equal logs do not prove equal states: a bug or a
 * damaged row could otherwise stay unnoticed.
 *
 * Followers report their newest digest in their AppendEntries responses. `DigestTally` keeps the
 * digests of the last few indexes. The verdict at an index is the hash of a quorum, or says that no
 * state is correct if all voters have reported and no majority agrees.
 *
 * The digests of a voter that has reported its divergence do not count, because two diverged voters
 * could otherwise form a majority. Only hashes of the same formula are compared (A3). While a
 * voter's state counts as copied, checks/opinions.ts decides in place of the quorum (A15, A17).
 */

import type { DigestResponse } from "../checks/audit.ts";
import { type Ballot, isSame, prevails } from "../checks/opinions.ts";
import type { Context } from "../context.ts";
import type { RaftLog } from "../log.ts";
import { isJoint, quorumGroupsOf, votersOf } from "../membership.ts";
import type { AppendEntriesResponse } from "../messages.ts";
import { isQuorum } from "../quorum.ts";
import type { AuditRecord, Configuration, Digest, LogIndex, NodeId, Verdict } from "../types.ts";
import type { Repairs } from "./repairs.ts";

/** Turns the digests of a term into verdicts, and tells `Repairs` which followers have diverged. */
export class ConsistencyCheck {
  readonly #context: Context;
  readonly #repairs: Repairs;
  readonly #broadcastHeartbeat: () => void;
  readonly #digests = new DigestTally();
  #verdict: Verdict | null = null;
  #isUndecided = false;
  /** The digests and the configuration of the last comparison. */
  #compared: (Pick<AuditRecord, "digests"> & Pick<RaftLog, "configuration">) | null = null;

  /** @param broadcastHeartbeat sends a message to every follower. */
  constructor(context: Context, repairs: Repairs, broadcastHeartbeat: () => void) {
    this.#context = context;
    this.#repairs = repairs;
    this.#broadcastHeartbeat = broadcastHeartbeat;
  }

  /** The newest verdict, which every AppendEntries contains. */
  get verdict(): Verdict | null {
    return this.#verdict;
  }

  /** True if the states of the voters differ, and no verdict can say which is correct (A17). */
  get isUndecided(): boolean {
    return this.#isUndecided;
  }

  /**
   * True if the verdict still has to reach a replica that `isCounted` selects: to show that its
   * state has diverged, or to confirm its copied state.
   */
  isVerdictAwaited(isCounted: (node: NodeId) => boolean): boolean {
    const verdict = this.#verdict;
    if (verdict === null) return false;
    return (
      this.#digests.isDisputed(verdict, isCounted) || this.#digests.confirms(verdict, isCounted)
    );
  }

  /** More entries are applied, so there may be new digests to compare. */
  applied(): void {
    const { audit, log } = this.#context;
    const isCompared = this.#compared?.digests === audit.digests;
    if (!isCompared || this.#compared?.configuration !== log.configuration) this.compare();
  }

  /** Computes the verdicts from all digests so far. */
  compare(): void {
    const { audit, config, log } = this.#context;
    this.#compared = { digests: audit.digests, configuration: log.configuration };
    for (const digest of audit.digests) this.#digests.add(config.id, digest);
    this.#digests.setSources(config.id, audit.provenance.copiedFrom);
    this.#isUndecided = this.#digests.isUndecided(log.configuration);
    const verdicts = this.#digests.verdicts(log.configuration);
    this.#verdict = verdicts[0] ?? null;
    if (this.#verdict === null) return;
    // Without a majority no replica may lead, so this is the last chance to send the verdict.
    if (this.#verdict.hash === null) this.#broadcastHeartbeat();
    this.#context.handleVerdict(this.#verdict);
    // This replica may not have applied the index of the newest verdict. An older one can still
    // show that its own state has diverged.
    for (const verdict of verdicts) if (verdict.hash !== null) this.#context.handleVerdict(verdict);
  }

  /** Handles the digest and the divergence in a follower's response. */
  handleResponse(response: AppendEntriesResponse): void {
    const { from, diverged = null } = response;
    const recorded = this.#digests.recordDigestResponse(from, response);
    if (recorded === "late") return;
    if (recorded === "news") this.compare();
    // The comparison may have ended this leadership.
    if (!this.#context.audit.hasDiverged) this.#repairs.handleDivergence(from, diverged);
  }
}

/**
 * The number of indexes that are compared. Replicas apply entries at different times, so few of
 * them have a digest of the newest index.
 */
const maxIndexes = 8;

/** The digests of all voters, and the verdicts that follow from them. */
export class DigestTally {
  readonly #byIndex = new Map<LogIndex, Map<NodeId, Digest>>();
  /** Voters that have reported their own divergence. Their digests do not count. */
  readonly #diverged = new Set<NodeId>();
  /** The `changes` of each voter's last response. */
  readonly #changes = new Map<NodeId, number>();
  /** The sources of each replica's state; empty unless the state counts as copied. */
  readonly #sources = new Map<NodeId, readonly NodeId[]>();
  /** The newest digest of each follower, if an equal verdict would confirm its copied state. */
  readonly #confirmable = new Map<NodeId, Digest | null>();

  /** Adds the response of a voter. */
  recordDigestResponse(
    node: NodeId,
    { digest, confirmable, diverged, changes = 0, copiedFrom }: DigestResponse,
  ): "late" | "news" | "known" {
    const known = this.#changes.get(node) ?? 0;
    // The response was delayed: the voter has replaced its state since, or has found that it has
    // diverged.
    if (changes < known) return "late";
    this.#changes.set(node, changes);
    const isExcluded = (changes > known || diverged !== undefined) && this.exclude(node);
    if (diverged === undefined) this.admit(node);
    const isAdded = diverged === undefined && digest !== undefined && this.add(node, digest);
    // A response without a digest may be older than the copied state, or be a contact that says nothing of the state.
    const hasOtherSources = digest !== undefined && this.setSources(node, copiedFrom);
    if (digest !== undefined) this.#confirmable.set(node, confirmable === true ? digest : null);
    return isExcluded || isAdded || hasOtherSources ? "news" : "known";
  }

  /** Notes from which replicas a state was copied. Returns whether this is new. */
  setSources(node: NodeId, sources: readonly NodeId[] = []): boolean {
    const before = this.#sourcesOf(node);
    this.#sources.set(node, sources);
    return before.join() !== sources.join();
  }

  /** Adds a digest. Returns whether it is new. */
  add(node: NodeId, digest: Digest): boolean {
    const { index } = digest;
    const byVoter = this.#byIndex.get(index) ?? new Map<NodeId, Digest>();
    const before = byVoter.get(node);
    if (before?.hash === digest.hash && before.formula === digest.formula) return false;
    byVoter.set(node, digest);
    this.#byIndex.set(index, byVoter);
    for (const old of this.#indexes.slice(maxIndexes)) this.#byIndex.delete(old);
    return this.#byIndex.has(index);
  }

  /**
   * Excludes a voter whose state has diverged, with its earlier digests: they must not form a
   * majority with those of another diverged voter. Returns whether this is new.
   */
  exclude(node: NodeId): boolean {
    if (this.#diverged.has(node)) return false;
    this.#diverged.add(node);
    this.#confirmable.delete(node);
    for (const byVoter of this.#byIndex.values()) byVoter.delete(node);
    return true;
  }

  /** Counts a voter again that reports no divergence, for example after a repair. */
  admit(node: NodeId): void {
    this.#diverged.delete(node);
  }

  /** The verdict at the newest index that has one. */
  verdict(configuration: Configuration): Verdict | null {
    return this.verdicts(configuration)[0] ?? null;
  }

  /** All verdicts, newest first. */
  verdicts(configuration: Configuration): Verdict[] {
    return this.#indexes.flatMap((index) => {
      const verdict = this.#verdictAt(index, configuration);
      return verdict ?? [];
    });
  }

  /**
   * True if a replica that `isCounted` selects has a different hash and has not reported its
   * divergence.
   */
  isDisputed({ index, formula, hash }: Verdict, isCounted: (node: NodeId) => boolean): boolean {
    const digests = [...(this.#byIndex.get(index) ?? [])].filter(([node]) => isCounted(node));
    return digests.some(([, digest]) => digest.formula === formula && digest.hash !== hash);
  }

  /** True if the verdict would confirm the copied state of a follower that `isCounted` selects. */
  confirms({ index, formula, hash }: Verdict, isCounted: (node: NodeId) => boolean): boolean {
    return [...this.#confirmable].some(
      ([node, own]) =>
        isCounted(node) && own?.index === index && own.formula === formula && own.hash === hash,
    );
  }

  /** True if the voters differ at an index after the newest verdict, although all have reported. */
  isUndecided(configuration: Configuration): boolean {
    const index = this.#indexes.find((each) => this.#isSplit(each, configuration));
    return index !== undefined && index > (this.verdict(configuration)?.index ?? 0);
  }

  #sourcesOf(node: NodeId): readonly NodeId[] {
    return this.#sources.get(node) ?? [];
  }

  /** The indexes with digests, newest first. */
  get #indexes(): LogIndex[] {
    return [...this.#byIndex.keys()].sort((a, b) => b - a);
  }

  /** The verdict at one index. Only voters count. */
  #verdictAt(index: LogIndex, configuration: Configuration): Verdict | null {
    const byVoter = this.#byIndex.get(index)!;
    const voters = votersOf(configuration).map(({ id }) => id);
    const digests = voters.flatMap((voter) => byVoter.get(voter) ?? []);
    if (voters.some((voter) => this.#sourcesOf(voter).length > 0))
      return digests.find((digest) => this.#prevails(digest, configuration)) ?? null;
    const shared = digests.find((digest) =>
      isQuorum(configuration, (voter) => isSame(digest, byVoter.get(voter))),
    );
    if (shared !== undefined) return shared;
    // One half may consist of a wrong replica and of others that are not known to have copied its state (A17).
    const isHalf = (digest: Digest): boolean =>
      2 * digests.filter((each) => isSame(digest, each)).length === voters.length;
    if (!this.#isSplit(index, configuration) || digests.some(isHalf)) return null;
    return { index, formula: digests[0]!.formula, hash: null };
  }

  /** True if the digest has the most opinions in each set of voters. */
  #prevails(digest: Digest, configuration: Configuration): boolean {
    const ballotOf = (voter: NodeId): Ballot => ({
      digest: this.#byIndex.get(digest.index)!.get(voter),
      origins: [voter, ...this.#sourcesOf(voter)],
    });
    return quorumGroupsOf(configuration).every((voters) => {
      const counted = voters.map(({ id }) => id).filter((id) => !this.#diverged.has(id));
      return prevails(digest, counted.map(ballotOf), voters.length);
    });
  }

  /** True if all voters have reported the index or their divergence, and their hashes differ. */
  #isSplit(index: LogIndex, configuration: Configuration): boolean {
    const byVoter = this.#byIndex.get(index)!;
    const voters = votersOf(configuration).map(({ id }) => id);
    const digests = voters.flatMap((voter) => byVoter.get(voter) ?? []);
    // A joint configuration may lack a majority in one set although the states are correct, so it
    // never leads to a verdict without a majority.
    const haveAllReported = voters.every(
      (voter) => byVoter.has(voter) || this.#diverged.has(voter),
    );
    const [first] = digests;
    if (first === undefined || isJoint(configuration) || !haveAllReported) return false;
    const isComparable = digests.every(({ formula }) => formula === first.formula);
    // Voters that agree with each other are not wrong only because others have diverged.
    const isDisputed = digests.some(({ hash }) => hash !== first.hash);
    return isComparable && isDisputed;
  }
}
