/**
 * Lets a follower commit an entry before this leader does (docs/internals/raft-rules.md, C7 to C9). The
 * follower nearest to a client can then respond to a write half a round trip earlier.
 *
 * The leader _announces_ an entry to such a follower once the follower's copy would complete a
 * quorum. The entry must be of the current term, and the newest configuration must be committed.
 *
 * Invariant: `visibleIndex` covers each announced entry, and the leader's reads wait for that
 * index. Otherwise a read could miss a write whose result a client has already got from a follower.
 */

import type { Context } from "../context.ts";
import { committedIndex } from "../quorum.ts";
import { asIndex, type LogIndex, maxIndex, minIndex, type NodeId, offset } from "../types.ts";

/** The entries that clients wait for at followers, and the last entry that was announced. */
export class EarlyCommit {
  readonly #context: Context;
  readonly #followers: ReadonlyMap<NodeId, unknown>;
  /** The last entry that a voter holds durably. */
  readonly #matchIndex: (voter: NodeId) => LogIndex;
  /** The followers at which clients wait, each with the entries that they wait for, in order. */
  readonly #awaited = new Map<NodeId, LogIndex[]>();
  /** Entries that this leader must commit first, in order. */
  #withheld: LogIndex[] = [];
  /** The last entry that a follower may have committed. */
  #announcedIndex = asIndex(0);

  constructor(
    context: Context,
    followers: ReadonlyMap<NodeId, unknown>,
    matchIndex: (voter: NodeId) => LogIndex,
  ) {
    this.#context = context;
    this.#followers = followers;
    this.#matchIndex = matchIndex;
  }

  /** The last entry whose effects clients may have seen. */
  get visibleIndex(): LogIndex {
    return maxIndex(this.#announcedIndex, this.#context.log.commitIndex);
  }

  /** Records that clients wait at `nodes` for all entries up to the end of the log. */
  expect(nodes: readonly NodeId[]): void {
    for (const node of nodes)
      this.#awaited.set(node, [...(this.#awaited.get(node) ?? []), this.#context.log.last.index]);
  }

  /** True if clients wait at this follower. */
  isAwaitedAt(node: NodeId): boolean {
    return this.#awaited.has(node);
  }

  /** Counts the whole log as announced, as a quiescent write needs: see quiescence.ts. */
  announceAll(): void {
    this.#announcedIndex = this.#context.log.last.index;
  }

  /**
   * Keeps followers from committing the last `count` entries, or later ones, before this leader has
   * committed those entries.
   */
  withhold(count: number): void {
    const { last, commitIndex } = this.#context.log;
    // A busy leader withholds every entry, and perhaps no client ever waits at a follower.
    this.#withheld = this.#withheld.filter((each) => each > commitIndex);
    for (let i = 1; i <= count; i++) this.#withheld.push(offset(last.index, i - count));
  }

  /** The followers that can commit an entry that clients wait for as soon as they are told. */
  get readyFollowers(): readonly NodeId[] {
    if (this.#awaited.size === 0) return [];
    const isReady = ([node, [first]]: [NodeId, LogIndex[]]): boolean =>
      this.#followers.has(node) && this.#committableBy(node) >= first!;
    return [...this.#awaited].filter(isReady).map(([node]) => node);
  }

  /**
   * The entry that a message to a follower announces, which it may then commit before this leader;
   * null if there is none.
   */
  announce(to: NodeId): LogIndex | null {
    const awaited = this.#awaited.get(to);
    if (awaited === undefined) return null;
    const index = this.#committableBy(to);
    const left = awaited.filter((each) => each > index);
    if (left.length > 0) this.#awaited.set(to, left);
    else this.#awaited.delete(to);
    if (index <= this.#context.log.commitIndex) return null;
    this.#announcedIndex = maxIndex(this.#announcedIndex, index);
    return index;
  }

  /** The last entry that is committed once this follower holds it. */
  #committableBy(node: NodeId): LogIndex {
    const { log, term } = this.#context;
    const { commitIndex, configuration, configurationIndex } = log;
    const held = committedIndex(configuration, (voter) =>
      voter === node ? log.last.index : this.#matchIndex(voter),
    );
    this.#withheld = this.#withheld.filter((each) => each > commitIndex);
    const [withheld] = this.#withheld;
    const index = withheld === undefined ? held : minIndex(held, offset(withheld, -1));
    // The follower does not know a newer configuration, which may need other voters.
    const isStable = configurationIndex <= commitIndex;
    return isStable && index > commitIndex && log.termAt(index) === term ? index : commitIndex;
  }
}
