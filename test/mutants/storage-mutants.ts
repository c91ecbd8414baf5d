import type { Mutant } from "./mutant.ts";

/** Mistakes in the storage of the state. */
export const storageMutants: readonly Mutant[] = [
  {
    name: "checkpoint-in-two-transactions",
    what: "a checkpoint writes the keys and their applied index in two transactions",
    in: "StoredState.checkpoint",
    find: "this.machine.checkpoint(this.generations.checkpointSums());",
    replace: `void Promise.resolve()
      .then(() => this.machine.checkpoint(this.generations.checkpointSums()))
      .catch(() => {});`,
  },
  {
    name: "batches-outlive-a-snapshot",
    what: "a checkpoint writes apply batches from before the installed state",
    in: "SqlMachine.onStateReplaced",
    find: "this.#batches = [];",
    replace: "",
  },
  {
    name: "rows-newer-than-their-state",
    what: "the effects of several entries are written with the state after the first",
    in: "SqlMachine.save",
    find: "last.state = state;",
    replace: "",
  },
  {
    name: "records-of-one-apply-batch",
    what: "of several apply batches only the first has its request records stored",
    in: "SqlMachine.save",
    find: "last.records.push",
    replace: "if (last.records.length === 0) last.records.push",
  },
  {
    name: "delete-before-a-checkpoint-ignored",
    what: "a deleted key can be read until the next checkpoint",
    in: "LsmTree.get",
    find: "if (change !== undefined)",
    replace: "if (change !== undefined && change.value !== null)",
  },
  {
    name: "list-without-changes",
    what: "a list lacks the changes since the last checkpoint",
    in: "LsmTree.#visible",
    find: "[this.#memtableVersions(range, options.order)]",
    replace: "[]",
  },
  {
    name: "levels-in-reverse",
    what: "a read finds the version of the deepest level, which is the oldest",
    in: "LsmTree.get",
    find: "let level = 1; level <= this.#levels.depth; level++",
    replace: "let level = this.#levels.depth; level >= 1; level--",
  },
  {
    name: "merge-loses-deletions",
    what: "a merge drops a deletion although deeper levels have the key",
    in: "Levels.#newMerge",
    find: "level === this.depth && !this.#owner.hasLegacyLevel()",
    replace: "level > 0",
  },
  {
    name: "long-value-freed-early",
    what: "the row of a long value is used again although a version refers to it",
    in: "Merge.#writeLast",
    find: "this.#writer.copy(entries, index, index + 1);",
    replace: `this.#writer.copy(entries, index, index + 1);
    if (entries.valueAt(index) !== null) this.#owner.onDropped(entries.valueAt(index)!);`,
  },
  {
    name: "merge-skips-the-last-entry",
    what: "a merge that copies a part of a block loses its last entry",
    in: "Merge.#copy",
    find: "if (from + 1 < to)",
    replace: "if (from + 1 < to && to < entries.length)",
  },
  {
    name: "lookup-in-the-part-before",
    what: "a key is looked up in the part before the one that has it",
    in: "partOf",
    find: "starts.rankOf(`${name}\\0`)",
    replace: "Math.max(0, starts.rankOf(`${name}\\0`) - 1)",
  },
  {
    name: "changed-part-in-memory",
    what: "a read finds the former content of a block that a merge has changed",
    in: "Blocks.#update",
    find: "this.#cache(handle, parts);",
    replace: "",
  },
  {
    name: "end-of-a-block-outdated",
    what: "a read looks for a key in the block that had it before a merge has added another one",
    in: "Blocks.#insert",
    find: "this.#handles.forget(level, first);",
    replace: "",
  },
];
