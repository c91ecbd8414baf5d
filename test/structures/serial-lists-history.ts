/**
 * Records the changes that the replicas apply, and compares transactions with them. `serial-order.ts` derives its order from lists
 * that only grow, which does not work with deletions, expiry and restores.
 */
import { StateMachine } from "../../src/kv/state-machine.ts";
import { WriteSet } from "../../src/kv/write-set.ts";
import { predict, type State, type Step } from "./serial-lists-model.ts";
import type { Call } from "./serial-order.ts";

/** One run of the function of a transaction. */
export interface Run {
  /** The key `log/CALL/NUMBER`. A run that may write puts it, which shows whether and where it has committed. */
  readonly marker: string;
  readonly steps: readonly Step[];
  /** The results of the steps that have finished. */
  readonly seen: string[];
  /** The latest revision at the start of the call. */
  readonly fromRevision: number;
  /** The latest revision at the end of the last finished step. */
  toRevision: number;
}

/** The text of a deleted key is null. */
type Write = readonly [key: string, text: string | null];
type Change = readonly Write[] | "restore" | "deletion";

/** The records after a revision, and the markers that it has written. */
interface Version {
  readonly revision: number;
  readonly state: State;
  readonly markers: readonly string[];
  /** True for a restore, and for the deletion of the namespace. */
  readonly isReset: boolean;
}

/** A write set lacks the bytes of a large value, so all large values have this version. */
export const largeVersion = -1;

/** A restore raises the revision to a multiple of this number. */
const restoreStride = 1e11;

export class History {
  /** The highest revision that any replica has applied. */
  latest = 0;
  /** The revision of the export that each restore imports. */
  exported = 0;
  readonly #changes = new Map<number, Change>();

  /** Records the changes of all replicas while `work` runs. */
  async record(work: () => Promise<void>): Promise<void> {
    // oxlint-disable-next-line typescript/unbound-method
    const [{ apply }, { commit }] = [StateMachine.prototype, WriteSet.prototype];
    const applying: StateMachine[] = [];
    const add = (revision: number, change: Change): void => {
      // The dry run of a write to a missing namespace begins at revision 1 again.
      if (!this.#changes.has(revision)) this.#changes.set(revision, change);
      this.latest = Math.max(this.latest, revision);
    };
    StateMachine.prototype.apply = function (this: StateMachine, ...args) {
      const before = this.state;
      applying.push(this);
      try {
        const results = apply.apply(this, args);
        const { revision, deletedAt } = this.state;
        if (revision - before.revision > 1e8) add(revision - (revision % restoreStride), "restore");
        if (deletedAt !== before.deletedAt) add(deletedAt!, "deletion");
        return results;
      } finally {
        applying.pop();
      }
    };
    WriteSet.prototype.commit = function* (this: WriteSet) {
      const revision = applying[0] && applying[0].state.revision + 1;
      const writes: Write[] = [];
      for (const change of commit.call(this)) {
        const { key, after } = change;
        const text = after?.large
          ? JSON.stringify({ version: largeVersion })
          : after && Buffer.from(after.value).toString();
        if (/^(?:items|notes|log)\//.test(key)) writes.push([key, text]);
        yield change;
      }
      if (revision && writes.length > 0) add(revision, writes);
    };
    try {
      await work();
    } finally {
      StateMachine.prototype.apply = apply;
      WriteSet.prototype.commit = commit;
    }
  }

  /** Returns each version of the records in order, beginning with the empty one. */
  versions(): Version[] {
    const versions: Version[] = [{ revision: 0, state: new Map(), markers: [], isReset: false }];
    for (const [revision, change] of [...this.#changes].toSorted(([a], [b]) => a - b)) {
      const base =
        change === "restore"
          ? versions.find((each) => each.revision === this.exported)
          : versions.at(-1);
      const state: State = new Map(change === "deletion" ? [] : base!.state);
      const [markers, isReset] = [[] as string[], typeof change === "string"];
      for (const [key, text] of typeof change === "string" ? [] : change) {
        if (key.startsWith("log/")) markers.push(key);
        else if (text === null) state.delete(key);
        else state.set(key, JSON.parse(text));
      }
      versions.push({ revision, state, markers, isReset });
    }
    return versions;
  }
}

const show = (state: State): string =>
  [...state]
    .map(([key, { version }]) => `${key}=${version}`)
    .toSorted()
    .join();

/** Returns the state after a run, or null if the run would have had other results. */
function replay({ steps, seen }: Run, before: State): State | null {
  const state = new Map(before);
  const due = steps.map((step) => predict(state, step));
  return seen.every((result, i) => result === due[i]) ? state : null;
}

/** Jobs can share a commit, which must then be right for some order of their runs. */
function leadTo(runs: readonly Run[], before: State, after: State): boolean {
  if (runs.length === 0) return show(before) === show(after);
  return runs.some((first, i) => {
    const next = replay(first, before);
    return next !== null && leadTo(runs.toSpliced(i, 1), next, after);
  });
}

/** @param outcomes the outcome of each call that writes, by its name. */
export function* findViolations(
  versions: readonly Version[],
  runs: readonly Run[],
  outcomes: ReadonlyMap<string, Call["outcome"]>,
): Generator<string> {
  for (const [i, { revision, state, markers }] of versions.entries()) {
    if (markers.length === 0) continue;
    const before = versions[i - 1]!.state;
    const committed = runs.filter(({ marker }) => markers.includes(marker));
    if (!leadTo(committed, before, state))
      yield `revision ${revision} turns ${show(before)} into ${show(state)} with ${JSON.stringify(committed)}`;
  }
  for (const run of runs.filter(({ seen }) => seen.length > 0)) {
    const explains = ({ revision, state }: Version): boolean =>
      revision >= run.fromRevision && revision <= run.toRevision && replay(run, state) !== null;
    if (!versions.some(explains))
      yield `no state from the time of its call explains ${JSON.stringify(run)}`;
  }
  for (const [name, outcome] of outcomes) {
    let [commits, isRemoved] = [0, false];
    for (const { markers, isReset } of versions) {
      isRemoved ||= isReset && commits > 0;
      const count = markers.filter((marker) => marker.startsWith(`log/${name}/`)).length;
      // After a reset has removed the first commit, a duplicate may be applied in its place.
      if (count > 0) [commits, isRemoved] = [commits + count - Number(isRemoved), false];
    }
    if (!{ applied: [1], not_applied: [0], unknown: [0, 1] }[outcome].includes(commits))
      yield `the call ${name} is ${outcome}, with ${commits} commits`;
  }
}
