import { describe, expect, test } from "vitest";
import { prevails } from "../../../src/raft/checks/opinions.ts";
import type { Message } from "../../../src/raft/messages.ts";
import { asIndex } from "../../../src/raft/types.ts";
import { needsOperator } from "../../invariants/divergence.ts";
import { TestCluster } from "../../support/raft/cluster.ts";
import { digest } from "../../support/raft/notation.ts";
import type { TestReplica } from "../../support/raft/test-replica.ts";

const digestEvery = 32;

type Filling = "snapshot" | "log";

/** A group in which every new member and every snapshot gets the leader's state, right or wrong. */
class Group extends TestCluster {
  /** The replicas that neither send nor read the sources of a state, like those of release 0.7. */
  old: readonly string[] = [];
  #requests = 0;

  constructor(ids: readonly string[] = ["1", "2", "3"]) {
    super(ids, { quiesceAfterMs: 300 });
    for (const replica of this.up) this.#prepare(replica);
    this.elect("1");
    this.compare();
  }

  get leader(): TestReplica {
    expect(this.leaders).toHaveLength(1);
    return this.leaders[0]!;
  }

  /** The state of each voter, like `1:good`, with a `!` if it counts as diverged. */
  get states(): string {
    const voters = this.leader.raft.log.configuration.voters.map(({ id }) => this.replica(id));
    return voters
      .map(
        ({ id, stateHash, durable }) =>
          `${id}:${stateHash}${durable.audit.divergedIndex === null ? "" : "!"}`,
      )
      .join(" ");
  }

  override hand(message: Message): void {
    const isOld = this.old.includes(message.from) || this.old.includes(message.to);
    const sent = { ...message };
    if (isOld && "copiedFrom" in sent) delete sent.copiedFrom;
    if (isOld && "confirmable" in sent) delete sent.confirmable;
    super.hand(sent);
  }

  corrupt(id: string): void {
    this.replica(id).stateHash = "bad";
  }

  add(filling: Filling, replaces = ""): void {
    const { leader } = this;
    const { appliedIndex, log } = leader.raft;
    const member = this.start(String(log.configuration.nextId), {});
    this.#prepare(member);
    if (filling === "snapshot") leader.compact(appliedIndex, appliedIndex);
    leader.change(++this.#requests, `add ${replaces}`.trim());
    this.#settle();
    if (filling === "log") member.stateHash = leader.stateHash;
  }

  /** Writes up to the next index at which the states are compared. */
  compare(): void {
    // The digests of a quiescent write would be compared only at the next one (A1).
    this.leader.step({ type: "start" });
    const length = digestEvery - (this.leader.raft.log.last.index % digestEvery);
    this.leader.propose(Array.from({ length }, () => ++this.#requests));
    this.#settle(600);
  }

  /** Writes to the quiescent group. Returns whether that has woken it. */
  writeAsleep(): boolean {
    this.leader.propose([++this.#requests]);
    this.#settle();
    const hasWoken = !this.leader.raft.isQuiescent;
    this.expectSleep();
    return hasWoken;
  }

  lead(id: string): void {
    this.leader.propose([++this.#requests]);
    this.#settle();
    this.leader.transfer(id);
    this.#settle();
    expect(this.leader.id).toBe(id);
  }

  restart(): void {
    for (const replica of this.up) {
      replica.crash();
      replica.boot();
    }
    this.#settle(600);
  }

  expectSleep(): void {
    this.#settle(2500);
    expect(this.leader.raft.isQuiescent).toBe(true);
  }

  #settle(ms = 50): void {
    this.stabilize();
    this.advance(ms, true);
  }

  #prepare(replica: TestReplica): void {
    replica.isQuiet = true;
    replica.digestEvery = digestEvery;
    replica.snapshotHash = () => this.replica(replica.raft.leader!).stateHash;
  }
}

describe.each<Filling>(["snapshot", "log"])("with a new member from the leader's %s", (filling) => {
  /** The wrong leader has filled the replacement of a correct voter. */
  function outvoted(): Group {
    const group = new Group();
    group.corrupt("1");
    group.add(filling, "2");
    return group;
  }

  test("[A14] [A17] a group keeps the last correct copy, and sleeps", () => {
    const group = outvoted();
    group.compare();
    group.compare();
    expect(group.states).toBe("1:bad 3:good 4:bad");
    expect(group.leader.raft.isUndecided).toBe(true);
    group.expectSleep();
  });

  test("[A14] the copied state is no opinion under every leader, and after restarts", () => {
    const group = outvoted();
    for (const id of ["4", "3", "1"]) {
      group.restart();
      group.lead(id);
      group.compare();
      expect(group.states).toBe("1:bad 3:good 4:bad");
    }
  });

  test("[A14] a state copied from a copied state is no opinion, although the member between has left", () => {
    const group = outvoted();
    group.lead("4");
    group.add(filling);
    group.lead("1");
    group.leader.change(0, "remove 4");
    group.compare();
    expect(group.states).toBe("1:bad 3:good 5:bad");
  });

  test("[A17] an operator decides by replacing the wrong voters", () => {
    const group = outvoted();
    group.compare();
    group.lead("3");
    for (const id of ["1", "4"]) group.add(filling, id);
    group.compare();
    expect(group.states).toBe("3:good 5:good 6:good");
    expect(group.leader.raft.isUndecided).toBe(false);
  });

  test.each(["1", "2", "4"])(
    "[A15] a group of four under %s repairs the source and the copied state",
    (id) => {
      const group = new Group();
      group.corrupt("1");
      group.add(filling);
      group.restart();
      group.lead(id);
      group.compare();
      expect(group.states).toBe("1:good 2:good 3:good 4:good");
      group.expectSleep();
    },
  );

  test.each(["1", "4"])("[A15] %s is repaired if the source and the copied state differ", (id) => {
    const group = new Group();
    group.add(filling, "2");
    group.corrupt(id);
    group.compare();
    expect(group.states).toBe("1:good 3:good 4:good");
  });

  test("[A15] a verdict overrules no majority of the voters", () => {
    const group = new Group();
    group.add(filling);
    group.add(filling);
    for (const id of ["2", "3"]) group.corrupt(id);
    group.compare();
    expect(group.states).toBe("1:good 2:bad 3:bad 4:good 5:good");
  });

  test("[A16] a group that has grown from one replica repairs each voter", () => {
    const group = new Group(["1"]);
    group.add(filling);
    group.add(filling);
    expectRepairs(group, ["1", "2", "3"]);
  });

  test("[A16] a group whose members were replaced in turn repairs each voter", () => {
    const group = new Group();
    for (const id of ["2", "3", "1"]) group.add(filling, id);
    expectRepairs(group, ["4", "5", "6"]);
  });

  test("[A12] [A16] a group that is rebuilt from the copied state repairs each voter", () => {
    const group = new Group();
    group.add(filling, "2");
    for (const id of ["1", "2", "3"]) group.replica(id).crash();
    group.replica("4").step({ type: "rebuild", firstCommand: new Uint8Array(1) });
    expect(group.leader.durable.audit.copy).toBeUndefined();
    group.add(filling);
    group.add(filling);
    expectRepairs(group, ["4", "105", "106"]);
  });

  test("[A15] a replacement does not wait for a voter that is down, but its opinion does", () => {
    const group = new Group();
    group.replica("3").crash();
    group.corrupt("1");
    group.add(filling, "2");
    group.compare();
    expect(group.states).toBe("1:bad 3:good 4:bad");
    group.expectSleep();
    group.replica("3").boot();
    group.compare();
    expect(group.states).toBe("1:bad 3:good 4:bad");
  });

  test("[A17] two against two do not stop a group whose new member runs release 0.7", () => {
    const group = new Group();
    group.old = ["4"];
    group.corrupt("1");
    group.add(filling);
    group.compare();
    expect(group.states).toBe("1:bad 2:good 3:good 4:bad");
    group.expectSleep();
  });

  test("[A16] a sleeping group wakes once to confirm the copied state, and stores that", () => {
    const group = new Group();
    group.add(filling, "2");
    group.expectSleep();
    const wakes: number[] = [];
    while (group.leader.raft.log.last.index < 2 * digestEvery + 4)
      if (group.writeAsleep()) wakes.push(group.leader.raft.log.last.index);
    // Followers report a digest in their response to the next entry.
    expect(wakes).toEqual([2 * digestEvery + 1]);
    expect(group.replica("4").durable.audit.copy).toBeUndefined();
  });

  test("[A16] a leader of release 0.7 confirms the copied state", () => {
    const group = new Group();
    group.old = ["1"];
    group.add(filling, "2");
    expectRepairs(group, ["1", "3", "4"]);
  });
});

function expectRepairs(group: Group, voters: readonly string[]): void {
  for (const id of voters) {
    group.compare();
    group.corrupt(id);
    group.compare();
    expect(group.states).toBe(voters.map((voter) => `${voter}:good`).join(" "));
  }
  group.expectSleep();
}

test("[A14] a repaired member has a state copied from its leader", () => {
  const group = new Group();
  group.corrupt("2");
  group.compare();
  // The snapshot had a wrong row, which the hashes show only now.
  for (const id of ["1", "2"]) group.corrupt(id);
  group.compare();
  expect(group.states).toBe("1:bad 2:bad 3:good");
});

test("[A16] an earlier verdict does not confirm the entries that were copied after it", () => {
  const group = new Group();
  group.add("log");
  const { audit } = group.replica("4").raft;
  expect(audit).toMatchObject({ verifiedIndex: digestEvery, provenance: { copiedFrom: ["1"] } });
  group.compare();
  expect(audit.provenance).toEqual({});
});

test("[A16] later entries of the same source need a later verdict", () => {
  const group = new Group();
  group.add("log");
  const { audit } = group.replica("4").raft;
  audit.recordSources(
    { from: "1", to: "4", term: group.leader.raft.term },
    asIndex(2 * digestEvery + 1),
  );
  group.compare();
  expect(audit.provenance).toEqual({ copiedFrom: ["1"] });
  group.compare();
  expect(audit.provenance).toEqual({});
});

test("[A16] a copied state does not keep a group awake whose third voter is down", () => {
  const group = new Group();
  group.add("log", "2");
  group.replica("3").crash();
  group.compare();
  expect(group.replica("4").raft.audit.responseFields).toMatchObject({ confirmable: true });
  group.expectSleep();
});

test.each([
  ["3", true],
  ["2", false],
])(
  "[A17] the invariants excuse a tie with the correct voters 3 and one that has copied the state of %s: %s",
  (from, isExcused) => {
    const group = new Group();
    group.corrupt("1");
    group.add("log", "2");
    group.compare();
    const [original, copier] = [group.replica("3").raft, group.replica("4").raft];
    copier.audit.recordSources({ from, to: "4", term: copier.term }, copier.appliedIndex);
    expect(needsOperator(group.leader.raft, [original, copier])).toBe(isExcused);
  },
);

test("[A15] one voter is no verdict although all others have diverged", () => {
  const own = digest("8=1:a");
  expect(prevails(own, [{ digest: own, origins: ["4", "1"] }], 3)).toBe(false);
});
