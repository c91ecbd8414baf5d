/**
 * Imitates the order of calls in a creation and in a read (docs/internals/edge-rules.md, B1 to B5). The real `Survey`,
 * `toRecord` and `founders` judge the responses.
 *
 * A step is the moment at which an object handles a call. The edge can take its next step any time later or never, which covers
 * late responses and giving up. A response that shows a group only ends the edge, as a lost one can, so it needs no step.
 *
 * A step stands for any call that shows an empty replica: a status call, a reservation, or one of the request's first batches. The
 * reader can ask the registry before, between or after those. Each founder gets the bootstrap, in any order.
 */
import { founders, toRecord } from "../../../src/routing/discovery/bootstrap.ts";
import { Survey, type Verdict } from "../../../src/routing/discovery/survey.ts";
import type { BootstrapRecord } from "../../../src/protocol/management.ts";
import { hasPlacedId } from "../../../src/protocol/member-ids.ts";
import {
  type Creator,
  entryIds,
  idsOf,
  numberOf,
  type Responses,
  type Scenario,
  signpost,
  type State,
  type Steps,
  toMembers,
  union,
  withDisk,
} from "./state.ts";

const surveys = new Map<number, Survey>();

function verdictOf(responses: Responses, ids: readonly string[]): Verdict {
  const key = numberOf(responses);
  if (!surveys.has(key)) surveys.set(key, toSurvey(responses));
  return surveys.get(key)!.verdict(toMembers(ids));
}

function toSurvey(responses: Responses): Survey {
  const survey = new Survey({ namespace: "tenant", bootstrapReplicaId: "1" });
  for (const [id, { referral: members }] of Object.entries(responses))
    survey.add(
      id,
      members === null
        ? { type: "uninitialised" }
        : { type: "left", id, members, hasReferral: true, isNoMember: true },
    );
  return survey;
}

const areAllEmpty = (responses: Responses, ids: readonly string[]): boolean =>
  verdictOf(responses, ids) === "allEmpty";

const isMajorityEmpty = (responses: Responses, ids: readonly string[]): boolean =>
  ["allEmpty", "majorityEmpty"].includes(verdictOf(responses, ids));

const toReservation = ({ members, responses }: Creator): Parameters<typeof toRecord>[1] => ({
  storages: new Map(Object.entries(responses).map(([id, { storage }]) => [id, storage])),
  isComplete: areAllEmpty(responses, [...idsOf(members), ...entryIds]),
  lastUsedId: 0,
});

/** Yields each further response without a group, from these objects and from the voters in a referral. */
function* ask(
  { disks }: State,
  responses: Responses,
  ids: readonly string[],
): Generator<[string, Responses]> {
  const referred = Object.values(responses).flatMap(({ referral }) => idsOf(referral ?? []));
  for (const id of new Set([...ids, ...referred]))
    if (!(id in responses) && disks[id]!.peer === null)
      yield [id, { ...responses, [id]: disks[id]! }];
}

export function* creatorSteps(state: State, index: number, scenario: Scenario): Steps {
  const creator = state.creators[index];
  if (!creator) return;
  const { mistake, waitsForAll } = scenario;
  const { phase, members, responses } = creator;
  const ids = idsOf(members);
  const step = (action: string, next: Creator | null, base = state) => ({
    action: `creator ${"AB"[index]} ${action}`,
    next: { ...base, creators: base.creators.with(index, next) },
  });
  const send = (action: string, record: BootstrapRecord, to: readonly string[], base: State) => {
    const calls = to.map((id) => ({ to: id, record }));
    return step(action, null, { ...base, bootstraps: union(base.bootstraps, calls) });
  };
  const begin = (action: string, record: BootstrapRecord, intact: string[], base = state) => {
    if (!hasPlacedId(record.members)) return send(action, record, intact, base);
    const referrals = union(base.referrals, [record.members]);
    const next = { phase: "refer", members, responses: {}, record, intact } as const;
    return step(action, next, { ...base, referrals });
  };
  /** Returns null if the creator may not use the record of another request (B3). */
  const resume = (record: BootstrapRecord) => {
    const present = toReservation(creator);
    const intact = founders(record, present);
    const isEnough =
      present.isComplete ||
      intact.length > record.members.length / 2 ||
      mistake === "resumes-without-intact-majority";
    const action = `resumes the record at ${intact.join()}`;
    return isEnough && intact.length > 0 ? begin(action, record, intact) : null;
  };
  const register = (own: BootstrapRecord, mayBeListed: boolean) => {
    const { hasEntry, record } = state.registry;
    const intact = own.storages.map(([id]) => id);
    if (record !== null && mistake === "bootstrap-before-record")
      return begin("does not wait for the registry", own, intact);
    if (record !== null && mistake !== "no-record-check") {
      const isSame = phase === "reserve" && idsOf(record.members).join() === ids.join();
      const again = { phase: "resume", members: record.members, responses: {}, record } as const;
      return (isSame ? resume(record) : null) ?? step("finds a record, and reserves again", again);
    }
    if (record === null && hasEntry && !mayBeListed)
      return step("finds only an entry", { phase: "confirm", members, responses: {}, record: own });
    const registry = { hasEntry: true, record: own };
    return begin(`records the storage of ${intact.join()}`, own, intact, { ...state, registry });
  };

  if (phase === "refer") {
    for (const id of entryIds.filter((each) => state.disks[each]!.peer === null)) {
      const referred = withDisk(state, id, { referral: members });
      yield send(`has its referral stored by ${id}`, creator.record!, creator.intact!, referred);
    }
    return;
  }
  const asked = phase === "confirm" ? [...entryIds, signpost] : [...ids, ...entryIds];
  for (const [id, more] of ask(state, responses, asked))
    yield step(`finds ${id} without a group`, { ...creator, responses: more });
  if (phase === "confirm") {
    const isConfirmed = mistake === "majority-confirms-entry" ? isMajorityEmpty : areAllEmpty;
    if (isConfirmed(responses, asked)) yield register(creator.record!, true);
  } else if ((waitsForAll ? areAllEmpty : isMajorityEmpty)(responses, ids)) {
    const next =
      phase === "resume"
        ? resume(creator.record!)
        : register(toRecord(members, toReservation(creator)), mistake === "entry-is-new");
    if (next !== null) yield next;
  }
}

/** A read that arrives before the first acknowledgement may find the namespace empty, so this read arrives afterwards. */
export function* readerSteps(state: State, { mistake }: Scenario): Steps {
  if (state.committed.length === 0 && mistake !== "early-evidence") return;
  const { read, registry } = state;
  for (const [id, found] of ask(state, read.responses, [...entryIds, signpost])) {
    const responses =
      mistake === "read-ignores-referral"
        ? { ...found, [id]: { ...found[id]!, referral: null } }
        : found;
    const next = { ...state, read: { ...read, responses } };
    const shown = responses[id]!.referral === null ? "without a group" : "with a referral";
    yield { action: `the reader finds ${id} ${shown}`, next };
  }
  const hasEntry = registry.hasEntry && mistake !== "read-ignores-entry";
  if (!hasEntry && registry.record === null && !read.isUnregistered) {
    const next = { ...state, read: { ...read, isUnregistered: true } };
    yield { action: "the reader finds nothing in the registry", next };
  }
}

/** True if the result of a replica without a group counts (B5). Any replica in the evidence can have executed the read. */
export function isFoundEmpty({ read }: State, { mistake }: Scenario): boolean {
  const all = mistake === "read-without-signpost" ? entryIds : [...entryIds, signpost];
  const isUnregistered = read.isUnregistered || mistake === "majority-without-registry";
  return (
    areAllEmpty(read.responses, all) ||
    (isUnregistered && isMajorityEmpty(read.responses, entryIds))
  );
}
