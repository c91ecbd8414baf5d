import type { BootstrapRecord } from "../../../src/protocol/management.ts";
import type { StorageId } from "../../../src/protocol/peer.ts";
import type { Member } from "../../../src/raft/types.ts";
import type { Step } from "../breadth-first.ts";

/** Broken rules, for which a search must find a counterexample. */
export type Mistake =
  | "bootstrap-before-record"
  | "no-record-check"
  | "bootstrap-with-any-storage"
  | "bootstrap-forgets-an-id"
  | "resumes-without-intact-majority"
  | "accepts-any-storage"
  | "entry-is-new"
  | "majority-confirms-entry"
  | "majority-without-registry"
  | "read-ignores-entry"
  | "read-ignores-referral"
  | "read-without-signpost"
  | "early-evidence";

/** The bounds of a search. */
export interface Scenario {
  /** The ids of the members that each creator wants: one or three. */
  readonly creators: readonly (readonly string[])[];
  readonly lostDisks: number;
  /** The remains of an earlier release: an entry, a group with a write at replicas 1 and 3, or both. */
  readonly earlier?: { readonly hasEntry: boolean; readonly hasGroup: boolean };
  /** True if no creator leaves out a member, so that each record has all storage ids. */
  readonly waitsForAll?: boolean;
  /** A loss of a disk that the rules do not survive. Other searches restrict it: see `diskLosses`. */
  readonly gap?: "unrecorded-member" | "only-referral";
  readonly mistake?: Mistake;
}

/** The state of a member, which is also what its calls and responses show. */
export interface Peer {
  readonly id: string;
  readonly members: readonly Member[];
  /** The storage ids that the member knows, with its own. */
  readonly storages: Readonly<Record<string, StorageId>>;
  /** The number of the history whose first write the member has stored; 0 for none. */
  readonly history: number;
}

export interface Disk {
  /** A disk has its id from the start. No one can tell that before a reservation, so a late reservation changes nothing. */
  readonly storage: StorageId;
  readonly referral: readonly Member[] | null;
  readonly peer: Peer | null;
}

/** The disks of the objects that have responded without a group, each at the time of its response. */
export type Responses = Readonly<Record<string, Disk>>;

export interface Creator {
  readonly phase: "reserve" | "confirm" | "resume" | "refer";
  readonly members: readonly Member[];
  /** The responses of this phase. */
  readonly responses: Responses;
  /** The creator's own record in the phase "confirm", and the record that it uses in later phases. */
  readonly record?: BootstrapRecord;
  /** The receivers of the bootstrap, in the phase "refer". */
  readonly intact?: readonly string[];
}

/** A call that has been sent stays in the state, so it can arrive never, once or many times, at any moment. */
export interface State {
  readonly disks: Readonly<Record<string, Disk>>;
  readonly registry: { readonly hasEntry: boolean; readonly record: BootstrapRecord | null };
  /** A creator that has ended is null. */
  readonly creators: readonly (Creator | null)[];
  readonly bootstraps: readonly { readonly to: string; readonly record: BootstrapRecord }[];
  readonly referrals: readonly (readonly Member[])[];
  /** The present and earlier states of all members. */
  readonly messages: readonly Peer[];
  /** The number of histories that have begun. */
  readonly histories: number;
  /** The histories whose first write is acknowledged. */
  readonly committed: readonly number[];
  readonly read: { readonly responses: Responses; readonly isUnregistered: boolean };
}

export type Steps = Generator<Step<State>>;

export const toMembers = (ids: readonly string[]): Member[] =>
  ids.map((id) => ({ id, region: "any" }));
export const idsOf = (members: readonly Member[]): string[] => members.map(({ id }) => id);

export const entryIds = ["1", "2", "3"];
/** One main signpost stands for both, since an edge needs only one response. */
export const signpost = "signpost";

export const lostDisksOf = ({ disks }: State): number =>
  Object.values(disks).reduce((sum, { storage }) => sum + storage - 1, 0);

export const withDisk = (state: State, id: string, change: Partial<Disk>): State => ({
  ...state,
  disks: { ...state.disks, [id]: { ...state.disks[id]!, ...change } },
});

const numbers = new Map<string, number>();
const tag = Symbol("number");

/** Equal values have the same number. */
export function numberOf(value: (object & { [tag]?: number }) | null): number {
  if (value === null) return -1;
  const cached = value[tag];
  if (cached !== undefined) return cached;
  const text = JSON.stringify(value);
  const number = numbers.get(text) ?? numbers.size;
  numbers.set(text, number);
  // A copy does not inherit this property, and it is faster than a WeakMap.
  Object.defineProperty(value, tag, { value: number });
  return number;
}

/** Adds values to a set, which is sorted so that equal sets are equal arrays. */
export const union = <T extends object>(set: readonly T[], added: readonly T[]): T[] =>
  [...new Map([...added, ...set].map((each) => [numberOf(each), each])).values()].sort(
    (a, b) => numberOf(a) - numberOf(b),
  );
