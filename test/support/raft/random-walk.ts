import type { RaftConfig } from "../../../src/raft/config.ts";
import {
  describeId,
  describeInput,
  describeOutput,
  describeRaft,
} from "../../../src/raft/describe.ts";
import type { Message } from "../../../src/raft/messages.ts";
import { Random } from "../../../src/raft/random.ts";
import { type NodeId, asIndex } from "../../../src/raft/types.ts";
import { TestCluster } from "./cluster.ts";
import { check } from "../../invariants/check.ts";
import { needsOperator } from "../../invariants/divergence.ts";
import { Invariants } from "../../invariants/invariants.ts";
import { foundedBy } from "./members.ts";
import { Requests, dataOf } from "./requests.ts";
import type { StepRecord, TestReplica } from "./test-replica.ts";

const maxInFlight = 60;
const maxKept = 12;
const traceLength = 60;
/** The number of actions after which the probabilities are drawn again. */
const phase = 150;

/**
 * Drives a cluster by random actions, the same ones for each seed: messages are delayed,
 * duplicated, reordered or lost, disks and state machines are slow, replicas crash and restart, and
 * alarms are late. Then all faults end, and the cluster must recover.
 */
export class RandomWalk {
  readonly #random: Random;
  readonly #cluster: TestCluster;
  readonly #invariants: Invariants;
  readonly #requests: Requests;
  /** Copies of old messages, to be delivered again later. */
  readonly #kept: Message[] = [];
  readonly #trace: StepRecord[] = [];
  #actions: readonly (readonly [number, () => unknown])[] = [];
  #lossPercent = 0;
  #boots = 0;
  #campaigns = 0;
  #hasCorrupted = false;

  constructor(seed: number, size: number) {
    this.#random = new Random(seed);
    const ids = Array.from({ length: size }, (_, i) => `n${i + 1}`);
    this.#cluster = new TestCluster(ids, this.#settings(), (step) => this.#observe(step));
    this.#invariants = new Invariants(foundedBy(ids), this.#cluster.replicas);
    this.#requests = new Requests(this.#invariants);
    const { network } = this.#cluster;
    const send = network.send.bind(network);
    network.send = (message) => {
      this.#invariants.sent(message);
      send(message);
    };
    // States are compared after every entry, or never.
    const digestEvery = this.#among(1, Number.POSITIVE_INFINITY);
    for (const replica of this.#replicas) {
      replica.isQuiet = true;
      replica.digestEvery = digestEvery;
      replica.fastDisk = this.#chance(20);
      replica.fastMachine = this.#chance(20);
    }
  }

  get committed(): number {
    return this.#invariants.commits.committed.length;
  }

  /** The last steps as text, to explain a failure. */
  get trace(): string[] {
    return this.#trace.flatMap(({ replica, input, output }) => [
      `${input.nowMs} ${replica.id} ${describeInput(input)}`,
      ...describeOutput(output).map((line) => `  ${line}`),
    ]);
  }

  run(actions: number): void {
    this.#campaign();
    for (let i = 0; i < actions; i++) {
      if (i % phase === 0) this.#changeWeather();
      this.#act();
      this.#requests.checkCommitted();
    }
    this.#invariants.commits.quorumHoldsCommitted();
  }

  /** Ends all faults. Soon there must be one leader, equal logs, and an end to every request. */
  heal(): void {
    const cluster = this.#cluster;
    cluster.network.partition([]);
    cluster.network.mute(null);
    for (const replica of this.#replicas) {
      replica.fastDisk = true;
      replica.fastMachine = true;
      replica.step({ type: "round" });
    }
    cluster.stabilize();
    // The calls of quiescent writes that had no response end by their timeouts (Q12).
    for (const replica of this.#replicas) {
      for (const [node, { matchIndex }] of replica.raft.followers)
        if (replica.raft.isQuiescent && matchIndex < replica.raft.log.last.index)
          replica.unreachable(node);
    }
    const { electionMaxMs } = this.#replicas[0]!.config;
    for (let i = 0; i < 20 && !this.#isCalm(); i++) cluster.advance(electionMaxMs, true);
    check(this.#isCalm(), "liveness", () => this.#state());
    const { term } = cluster.leaders[0]!.raft;
    // The leader's own state may turn out to be the wrong one.
    const mayFall = this.#isAnyWrong;
    const write = (): void => {
      this.#propose(cluster.leaders[0]!);
      cluster.stabilize();
      cluster.advance(10 * electionMaxMs, true);
    };
    const mayBeQuiet = cluster.leaders[0]!.raft.isQuiescent;
    write();
    // The digests of a quiescent write are compared at the next one (A1).
    if (mayBeQuiet && this.#isAnyWrong) write();
    const isTied = (): boolean => {
      const correct = this.#replicas.flatMap((each) =>
        each.stateHash === "good" ? each.raft : [],
      );
      return cluster.leaders.some(({ raft }) => needsOperator(raft, correct));
    };
    // The next comparison may end a tie. It needs two writes if the first is quiescent.
    const wasTied = isTied();
    if (wasTied) for (let i = 0; i < 2; i++) write();
    const isSteady = mayFall || cluster.leaders[0]?.raft.term === term;
    check(this.#isCalm() && isSteady, "calm", () => this.#state());
    check(!this.#isAnyWrong || (wasTied && isTied()), "calm", () => this.#state());
    this.#requests.checkCommitted();
    this.#invariants.commits.quorumHoldsCommitted();
  }

  get #replicas(): TestReplica[] {
    return [...this.#cluster.replicas.values()];
  }

  #settings(): Partial<RaftConfig> {
    return {
      seed: this.#random.between(0, 1_000_000),
      heartbeatMs: 10,
      electionMinMs: 40,
      electionMaxMs: this.#among(60, 100),
      peerTimeoutMs: this.#among(100, 300),
      quiesceAfterMs: this.#among(0, 5, 20, 100),
      maxMessageBytes: this.#among(1, 10, 30, 1000),
      maxInflightMessages: this.#among(1, 2, 3),
      maxInflightBytes: this.#among(1, 20, 1000),
      maxUncommittedBytes: this.#among(10, 100, 1000),
      maxDeferredEntries: this.#among(1, 3, 16),
      maxDeferredBytes: this.#among(10, 1000),
      maxApplyBytes: this.#among(1, 20, 1000),
      logCacheBytes: this.#among(0, 20, 1000),
    };
  }

  /** Draws new probabilities of the actions, since no single mix finds everything. */
  #changeWeather(): void {
    this.#lossPercent = this.#among(0, 2, 10);
    this.#actions = this.#weights(this.#replicas.length);
  }

  #weights(size: number): [number, () => unknown][] {
    return [
      [12 * size, () => this.#deliver()],
      [this.#among(1, 4, 10), () => this.#passTime(this.#random.between(1, 8))],
      [this.#among(0, 1), () => this.#passTime(this.#replicas[0]!.config.electionMaxMs)],
      [this.#among(0, 1, 3), () => this.#cluster.stabilize(this.#some())],
      [8, () => this.#mayAsk() && this.#propose(this.#someone())],
      [7, () => this.#mayAsk() && this.#read(this.#someone())],
      [this.#among(3, 6, 12) * size, () => this.#workDisk(this.#anyone())],
      [2 * size, () => this.#workMachine(this.#anyone())],
      [this.#among(0, 1, 3), () => this.#crash(this.#anyone())],
      [this.#among(0, 1, 2), () => this.#partition()],
      [this.#among(0, 1, 5), () => this.#compact(this.#anyone())],
      [this.#among(0, 0, 2), () => this.#corrupt(this.#anyone())],
      [1, () => void this.#anyone().unreachable(this.#anyone().id)],
      [1, () => void this.#anyone().checkLeader()],
      [2, () => void this.#anyone().step({ type: "round" })],
      [this.#among(0, 1), () => void this.#someone().transfer(this.#anyone().id)],
      [this.#among(0, 1), () => this.#campaign()],
      [1, () => void this.#anyone().time()],
    ];
  }

  #act(): void {
    while (this.#cluster.network.inFlight.length > maxInFlight) this.#takeAny();
    const total = this.#actions.reduce((sum, [weight]) => sum + weight, 0);
    let dice = this.#random.between(1, total);
    for (const [weight, action] of this.#actions) {
      dice -= weight;
      if (dice <= 0) {
        action();
        return;
      }
    }
  }

  #deliver(): void {
    const again = this.#kept.length > 0 && this.#chance(4);
    const message = again
      ? this.#kept[this.#random.between(0, this.#kept.length - 1)]
      : this.#takeAny();
    if (message === undefined || this.#chance(this.#lossPercent)) return;
    if (this.#chance(8)) this.#keep(message);
    this.#cluster.hand(message);
    if (this.#chance(4)) this.#cluster.hand(message);
  }

  /** Mostly in order, as in a real network, so that the cluster makes progress. */
  #takeAny(): Message | undefined {
    const { network } = this.#cluster;
    const { length } = network.inFlight;
    if (length === 0) return undefined;
    const place = this.#chance(60) ? 0 : this.#random.between(0, length - 1);
    const chosen = network.inFlight[place];
    return network.take((message) => message === chosen)[0];
  }

  #keep(message: Message): void {
    if (this.#kept.length < maxKept) this.#kept.push(message);
    else this.#kept[this.#random.between(0, maxKept - 1)] = message;
  }

  #passTime(ms: number): void {
    const cluster = this.#cluster;
    cluster.nowMs += ms;
    for (const replica of cluster.up) {
      const isDue = (replica.raft.nextDeadlineMs ?? Infinity) <= cluster.nowMs;
      if (isDue && this.#chance(70)) replica.time();
    }
  }

  /** Every second campaign is a takeover. A random choice would change the actions of each seed. */
  #campaign(): void {
    this.#anyone().campaign(this.#campaigns++ % 2 === 1);
  }

  #propose(replica: TestReplica): void {
    const proposals = Array.from({ length: this.#random.between(1, 3) }, () => {
      const id = this.#requests.make("proposal", replica);
      return { id, data: dataOf(id, this.#random.between(0, 12)) };
    });
    const awaitedAt = this.#chance(40) ? [this.#anyone().id] : [];
    const leaderCommitsFirst = this.#chance(10);
    replica.step({ type: "propose", proposals, awaitedAt, leaderCommitsFirst });
  }

  #read(replica: TestReplica): void {
    const canPiggyback = this.#chance(30);
    replica.step({ type: "read", id: this.#requests.make("read", replica), canPiggyback });
  }

  /** Entries may be durable before the core learns of it. */
  #workDisk(replica: TestReplica): void {
    if (this.#chance(70)) {
      replica.storage.syncWrites(this.#random.between(0, replica.storage.pendingWrites));
      replica.openGate();
    }
    const isNews = replica.reportedBatch < replica.storage.durableBatch;
    if (isNews && this.#chance(50)) replica.reportDurable();
  }

  #workMachine(replica: TestReplica): void {
    if (replica.isApplying) replica.finishApplying(replica.nextToApply(this.#random.between(0, 2)));
  }

  #crash(replica: TestReplica): void {
    replica.storage.syncWrites(this.#random.between(0, replica.storage.pendingWrites));
    replica.crash();
    this.#invariants.commits.quorumHoldsCommitted();
    this.#requests.crashed(replica);
    // To the others, a replica that stays down is the same as an isolated one, so it restarts at
    // once.
    this.#boots++;
    replica.boot(replica.config.seed + 1000 * this.#boots);
  }

  #partition(): void {
    const side = this.#some();
    const rest = this.#replicas.map(({ id }) => id).filter((id) => !side.includes(id));
    const groups = this.#chance(50) ? [] : [side, rest];
    this.#cluster.network.partition(groups);
    this.#cluster.network.mute(this.#chance(20) ? this.#anyone().id : null);
  }

  /** Mostly compacts all but a few applied entries; sometimes all of them, needed or not. */
  #compact(replica: TestReplica): void {
    const index = asIndex(Math.max(0, replica.raft.appliedIndex - this.#random.between(0, 10)));
    replica.compact(index, this.#chance(30) ? index : asIndex(0));
  }

  /** At most once: a second fault would come before all replicas know of the repair. */
  #corrupt(replica: TestReplica): void {
    const mayBeWrong = Number.isFinite(replica.digestEvery) && this.#replicas.length > 2;
    if (!mayBeWrong || this.#hasCorrupted) return;
    this.#hasCorrupted = true;
    replica.stateHash = "bad";
  }

  get #isAnyWrong(): boolean {
    return this.#replicas.some(
      ({ stateHash, raft }) => stateHash !== "good" || raft.audit.hasDiverged,
    );
  }

  #some(): NodeId[] {
    return this.#replicas.map(({ id }) => id).filter(() => this.#chance(60));
  }

  #anyone(): TestReplica {
    return this.#replicas[this.#random.between(0, this.#replicas.length - 1)]!;
  }

  /** Mostly the leader, if there is one. */
  #someone(): TestReplica {
    const { leaders } = this.#cluster;
    if (leaders.length === 0 || this.#chance(10)) return this.#anyone();
    return leaders[this.#random.between(0, leaders.length - 1)]!;
  }

  /** Without a leader every request fails at once, so most are skipped then. */
  #mayAsk(): boolean {
    return this.#cluster.leaders.length > 0 || this.#chance(10);
  }

  #among(...values: readonly number[]): number {
    return values[this.#random.between(0, values.length - 1)]!;
  }

  #chance(percent: number): boolean {
    return this.#random.between(0, 99) < percent;
  }

  #observe(step: StepRecord): void {
    this.#trace.push(step);
    if (this.#trace.length > traceLength) this.#trace.shift();
    this.#invariants.stepped(step);
    this.#requests.stepped(step);
  }

  #isCalm(): boolean {
    const [first, ...rest] = this.#replicas.map(fingerprint);
    const alike = rest.every((print) => print === first);
    return this.#cluster.leaders.length === 1 && alike && this.#requests.open.length === 0;
  }

  #state(): string {
    const open = this.#requests.open.map((id) => `#${id}`).join(" ");
    const states = this.#replicas.map(({ raft }) => describeRaft(raft)).join("\n");
    return `open ${open || "none"}\n${states}`;
  }
}

/** The state that must be equal on all replicas at the end. */
const fingerprint = ({ raft: { term, leader, log, appliedIndex } }: TestReplica): string =>
  `t${term} ${leader} ${describeId(log.last)} commit ${log.commitIndex} applied ${appliedIndex}`;
