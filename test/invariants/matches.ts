import { Leader } from "../../src/raft/leader/leader.ts";
import type { Raft } from "../../src/raft/raft.ts";
import type { LogIndex, NodeId } from "../../src/raft/types.ts";
import { check, containsOrCompacted } from "./check.ts";
import type { Incarnation } from "./incarnation.ts";

/** Invariants of a leader's match indexes. */
export class MatchInvariants {
  readonly #replicas: ReadonlyMap<NodeId, Pick<Incarnation, "durable">>;
  /** The match indexes of each incarnation, by `leader term follower`. */
  readonly #matches = new WeakMap<Raft, Map<string, LogIndex>>();

  constructor(replicas: ReadonlyMap<NodeId, Pick<Incarnation, "durable">>) {
    this.#replicas = replicas;
  }

  /**
   * MatchIndex: entries up to the match index are durable on the follower, and it never decreases.
   */
  knows({ id, raft }: Incarnation): void {
    const { roleHandler, config } = raft;
    if (!(roleHandler instanceof Leader)) throw new Error(`${id} leads without a leader`);
    const matches = this.#matches.get(raft) ?? new Map<string, LogIndex>();
    this.#matches.set(raft, matches);
    for (const [node, { matchIndex, nextIndex, inflightMessages }] of roleHandler.followers) {
      check(inflightMessages <= config.maxInflightMessages, "window", () => `${id} to ${node}`);
      check(nextIndex > matchIndex, "match index", () => `${id} sends ${node} entries that it has`);
      check(matchIndex <= raft.log.last.index, "match index", () => `${id} lacks ${matchIndex}`);
      const key = `${id} ${raft.term} ${node}`;
      const known = matches.get(key) ?? 0;
      check(matchIndex >= known, "match index", () => `${key} decreased`);
      if (matchIndex === known) continue;
      matches.set(key, matchIndex);
      const { log, hardState } = this.#replicas.get(node)!.durable;
      // A newer leader may have truncated entries that the old one still counts.
      if (hardState.term > raft.term || matchIndex <= raft.log.base.index) continue;
      check(containsOrCompacted(log, raft.log.entryIdAt(matchIndex)), "match index", () => {
        return `${id} believes that ${node} holds ${matchIndex}`;
      });
    }
  }
}
