import type { Input, Output } from "../../src/raft/io.ts";
import type { LogReader } from "../../src/raft/log.ts";
import type { Raft } from "../../src/raft/raft.ts";
import type {
  AuditRecord,
  Configuration,
  HardState,
  LogIndex,
  NodeId,
  QuiescenceRecord,
  Role,
  Term,
} from "../../src/raft/types.ts";

/** The state of a replica that survives a crash. */
export interface DurableState {
  readonly hardState: HardState;
  readonly log: LogReader;
  /** The last entry whose effect is durable. */
  readonly appliedIndex: LogIndex;
  readonly audit: AuditRecord;
  readonly quiescenceRecord: QuiescenceRecord | null;
}

/**
 * One run of a replica, as the invariants see it. Each start has a new `raft`. Two runs of one
 * replica may exist at the same time if the older one has not been stopped yet.
 */
export interface Incarnation {
  readonly id: NodeId;
  readonly raft: Raft;
  /** Shared by all incarnations of a replica. */
  readonly durable: DurableState;
  /** True if a newer incarnation owns the disk, so that this one can no longer write. */
  readonly isReplaced: boolean;
}

/** The state of a core before a step. */
export interface StateBeforeStep {
  readonly role: Role;
  readonly term: Term;
  readonly vote: NodeId | null;
  readonly leader: NodeId | null;
  readonly commitIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  readonly configuration: Configuration;
  readonly hasDiverged: boolean;
  readonly lastIndex: LogIndex;
  readonly isAsleep: boolean;
}

export const beforeStep = ({
  role,
  term,
  vote,
  leader,
  log,
  appliedIndex,
  audit,
  isQuiescent,
}: Raft): StateBeforeStep => ({
  role,
  term,
  vote,
  leader,
  commitIndex: log.commitIndex,
  appliedIndex,
  configuration: log.configuration,
  hasDiverged: audit.hasDiverged,
  lastIndex: log.last.index,
  isAsleep: isQuiescent,
});

/** One observed step of a core. */
export interface Step {
  readonly replica: Incarnation;
  readonly input: Input;
  readonly output: Output;
  readonly before: StateBeforeStep;
}
