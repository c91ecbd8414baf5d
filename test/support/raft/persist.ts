import type { PersistBatch } from "../../../src/raft/io.ts";
import { asIndex } from "../../../src/raft/types.ts";

/** A batch without changes, as a base for others. */
export const nothing: PersistBatch = {
  batch: 1,
  hardState: null,
  chunk: null,
  install: null,
  repair: null,
  audit: null,
  compactTo: null,
  truncateFrom: null,
  entries: [],
  quiescenceRecord: null,
  commitIndex: asIndex(0),
};
