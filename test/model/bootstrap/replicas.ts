/**
 * Imitates the replicas (docs/internals/edge-rules.md, B3; raft-rules.md, M13).
 *
 * Raft is reduced to what it guarantees while disks last: a disk supports at most one _history_, and the first write of a
 * history is acknowledged once a member counts a majority for it. Any member without a history can begin one.
 */
import { hasPlacedId } from "../../../src/protocol/member-ids.ts";
import {
  entryIds,
  idsOf,
  lostDisksOf,
  numberOf,
  type Peer,
  type Scenario,
  signpost,
  type State,
  type Steps,
  union,
  withDisk,
} from "./state.ts";

/** A third history could only keep disks from supporting the two that make a violation. */
const maxHistories = 2;

export function withPeer(state: State, peer: Peer): State {
  // A message with a history can have every effect of the same message without one.
  const replaced: Peer = { ...peer, history: 0 };
  const kept = state.messages.filter((each) => numberOf(each) !== numberOf(replaced));
  const referrals = hasPlacedId(peer.members)
    ? union(state.referrals, [peer.members])
    : state.referrals;
  const next = withDisk(state, peer.id, { peer, referral: null });
  return { ...next, messages: union(kept, [peer]), referrals };
}

const withCommit = (state: State, history: number): State => ({
  ...state,
  committed: [...state.committed, history],
});

/** These steps neither read nor change the registry, the creators and the read. */
export function* replicaSteps(state: State, scenario: Scenario): Steps {
  yield* bootstraps(state, scenario);
  for (const [id, { peer, referral }] of Object.entries(state.disks)) {
    for (const message of state.messages) yield* receive(state, id, message, scenario);
    if (peer?.history === 0 && state.histories < maxHistories) {
      const history = state.histories + 1;
      const begun = { ...withPeer(state, { ...peer, history }), histories: history };
      const next = peer.members.length === 1 ? withCommit(begun, history) : begun;
      yield { action: `${id} begins history ${history}`, next };
    }
    // Only members inform the signpost (H7).
    const isReceiver = id === signpost ? state.messages.length > 0 : entryIds.includes(id);
    if (!isReceiver || peer !== null || referral !== null) continue;
    for (const voters of state.referrals)
      yield { action: `${id} stores a referral`, next: withDisk(state, id, { referral: voters }) };
  }
}

function* bootstraps(state: State, { mistake }: Scenario): Steps {
  for (const { to: id, record } of state.bootstraps) {
    const { storage, peer } = state.disks[id]!;
    if (peer !== null) continue;
    const recorded = Object.fromEntries(record.storages);
    if (recorded[id] !== storage && mistake !== "bootstrap-with-any-storage") continue;
    if (mistake === "bootstrap-forgets-an-id") delete recorded["3"];
    const storages = { ...recorded, [id]: storage };
    const next = withPeer(state, { id, members: record.members, storages, history: 0 });
    yield { action: `${id} bootstraps`, next };
  }
}

/** A replica that learns that it has lost its storage only ignores the message here. Leaving would take steps away from it. */
function* receive(state: State, id: string, sender: Peer, { mistake }: Scenario): Steps {
  const { id: from, members, history } = sender;
  if (from === id || !members.some((each) => each.id === id)) return;
  const { storage, peer } = state.disks[id]!;
  const own = peer ?? { id, members, storages: { [id]: storage }, history: 0 };
  if (own.members.length !== members.length) return;
  const agreeOn = (each: string): boolean =>
    mistake === "accepts-any-storage" ||
    (own.storages[each] ?? sender.storages[each]) === (sender.storages[each] ?? own.storages[each]);
  if (!agreeOn(from) || !agreeOn(id)) return;

  const storages = { ...sender.storages, ...own.storages };
  if (peer === null || Object.keys(storages).length > Object.keys(own.storages).length) {
    const action = `${id} ${peer === null ? "joins by" : "learns ids from"} a call of ${from}`;
    yield { action, next: withPeer(state, { ...own, storages }) };
  }
  if (history !== 0 && own.history === 0) {
    const next = withPeer(state, { ...own, storages, history });
    yield { action: `${id} stores history ${history} from ${from}`, next };
  }
  if (history !== 0 && own.history === history && !state.committed.includes(history)) {
    // A response has only the id of its sender.
    const learnt = { ...own, storages: { [from]: sender.storages[from]!, ...own.storages } };
    const next = withCommit(withPeer(state, learnt), history);
    yield { action: `${id} commits history ${history} with ${from}`, next };
  }
}

/** Any disk can be lost at any time, except that of a group's only member, and except for the two gaps of `Scenario`. */
export function* diskLosses(state: State, { gap, lostDisks }: Scenario): Steps {
  if (lostDisksOf(state) === lostDisks) return;
  const disks = Object.values(state.disks);
  const { record } = state.registry;
  // A referral that has arrived after the object has responded to the reader is too late.
  const referring = Object.keys(state.disks).filter(
    (id) => state.disks[id]!.referral !== null && state.read.responses[id]?.referral !== null,
  );
  for (const [id, { storage, peer, referral }] of Object.entries(state.disks)) {
    if (peer?.members.length === 1) continue;
    // Losing a disk that is empty and unknown would change nothing.
    const isKnown =
      record !== null || state.creators.some((each) => each?.record ?? each?.responses[id]);
    if (peer === null && referral === null && (!isKnown || id === signpost)) continue;
    if (referral !== null && referring.every((each) => each === id) && gap !== "only-referral")
      continue;
    let next = withDisk(state, id, { storage: storage + 1, peer: null, referral: null });
    const isUnrecorded =
      record !== null &&
      idsOf(record.members).includes(id) &&
      record.storages.every(([each]) => each !== id);
    if (peer !== null && isUnrecorded && gap !== "unrecorded-member") {
      // All members with a group must know the id, and no call or creation from before the loss may continue without it.
      const knowsId = ({ storages }: Peer): boolean => id in storages;
      if (disks.some((each) => each.peer !== null && !knowsId(each.peer))) continue;
      const creators = state.creators.map((each) =>
        each?.phase === "reserve" ? { ...each, responses: {} } : null,
      );
      next = { ...next, creators, bootstraps: [], messages: state.messages.filter(knowsId) };
    }
    yield { action: `${id} loses its disk`, next };
  }
}
