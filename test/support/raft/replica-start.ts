import type { RaftConfig } from "../../../src/raft/config.ts";
import { type NodeId, asIndex, asTerm } from "../../../src/raft/types.ts";
import { MemoryLog, MemoryRaftStorage } from "./memory-log.ts";
import { foundedBy } from "./members.ts";
import { id, logOfTerms } from "./notation.ts";

/** The initial state of a replica in a test. Every field is optional. */
export interface Start extends Partial<RaftConfig> {
  readonly term?: number;
  readonly vote?: NodeId;
  /** The terms of the entries after `base`. */
  readonly log?: readonly number[];
  readonly base?: string;
  readonly applied?: number;
  /** Three by default. */
  readonly voters?: readonly NodeId[];
}

export function storageOf({
  term = 0,
  vote,
  log = [],
  base = "0/0",
  applied,
  voters = ["n1", "n2", "n3"],
}: Start): MemoryRaftStorage {
  const baseId = id(base);
  return new MemoryRaftStorage({
    hardState: { term: asTerm(term), vote: vote ?? null },
    log: new MemoryLog(logOfTerms(log, baseId.index), baseId, foundedBy(voters)),
    appliedIndex: asIndex(applied ?? baseId.index),
  });
}
