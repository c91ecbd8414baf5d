import type { Configuration, Member } from "../../src/raft/types.ts";
import { defaultSizes } from "../../src/raft/config.ts";
import { snapshotChunkBytes as usualChunkBytes } from "../../src/replica/storage/snapshots/export.ts";
import type { LogLimits } from "../../src/replica/storage/log-compaction.ts";
import { quorumGroupsOf, isMember } from "../../src/raft/membership.ts";
import { majority } from "../../src/raft/quorum.ts";
import { Leader } from "../../src/raft/leader/leader.ts";
import type { Message } from "../../src/raft/messages.ts";
import { Random } from "../../src/raft/random.ts";
import { dedupWindowSize } from "../../src/kv/dedup/dedup-window.ts";
import { fromBytes, toBytes } from "../../src/protocol/codec.ts";
import { Violation, check } from "../invariants/check.ts";
import { Invariants } from "../invariants/invariants.ts";
import type { Incarnation, Step } from "../invariants/incarnation.ts";
import { foundedBy } from "../support/raft/members.ts";
import { Scheduler } from "./scheduler.ts";
import { Corruptions, corruptRow, corruptState } from "./corruptions.ts";
import { Host } from "./host.ts";
import { ObservedState } from "./observed-state.ts";
import { ResultChecker } from "./result-checker.ts";
import type { SimulatedIncarnation } from "./incarnation.ts";
import { type MessageKind, Links } from "./links.ts";
import { ReadWaitChecker } from "./read-wait-checker.ts";
import { ProposalChecker } from "./proposal-checker.ts";
import {
  type Sizes,
  drawLogLimits,
  drawSizes,
  sizesForVerdicts,
  withLargeMessages,
} from "./limits.ts";
import { Coverage } from "./coverage.ts";
import { CounterChecker } from "./counter-checker.ts";
import { type Timing, drawTiming } from "./timing.ts";
import type { Trace } from "./trace.ts";
import { VirtualHost } from "./virtual-host.ts";
import type { RunPlan } from "./run.ts";
import { CoverageObserver } from "./coverage-observer.ts";
import { type FaultProfile, hasAccurateClocks, haveMemberChanges } from "./fault-profile.ts";

/** The caller's callbacks for a call to a replica. At most one of them is called. */
interface Callbacks<Answer> {
  readonly answered: (answer: Answer) => void;
  readonly failed: () => void;
}

type PeerCallbacks = Callbacks<readonly Message[]>;

/** The seeds of most mutants are at most this one, and keep their events. */
const lastSeedWithoutAppends = 500;

/** The most by which one wrong clock can move the group's time, in ms: a late alarm looks the same. */
const maxAheadMs = 12_000;

/**
 * A group of replicas in virtual time, with the network around it. Everything is drawn from one
 * seed. Each concern has a random stream of its own, so that switching one off changes little of
 * the others.
 */
export class Simulation {
  readonly #seed: number;
  readonly #variation: number;
  /** The replicas with which the group is founded. */
  readonly initialMembers: readonly string[];
  readonly scheduler = new Scheduler();
  readonly coverage = new Coverage();
  readonly watcher = new CoverageObserver(this);
  readonly trace: Trace;
  readonly links: Links;
  /** All replicas that ever existed. */
  readonly hosts = new Map<string, Host>();
  readonly #durables = new Map<string, Pick<Incarnation, "id" | "durable">>();
  readonly invariants: Invariants;
  readonly resultChecker: ResultChecker;
  readonly proposals: ProposalChecker;
  readonly #patience = new ReadWaitChecker();
  /** True if all clocks show the simulation's time. */
  readonly clocksAreRight: boolean;
  /** True if at most one clock is wrong, in a group whose majority always has others. */
  readonly #hasRightMajority: boolean;
  readonly #hasPlacement: boolean;
  readonly observed = new ObservedState();
  readonly counterChecker = new CounterChecker();
  readonly corruptions = new Corruptions();
  readonly virtual: VirtualHost;
  /** The core's limits and timers, the same for all replicas. */
  readonly sizes: Sizes;
  readonly timing: Timing;
  /** The limits of the log, and the size of a snapshot chunk. */
  readonly logLimits: LogLimits;
  readonly chunkBytes: number;
  /** The number of entries between two consistency checks. */
  readonly digestEvery: number;
  /** The number of request records that replicas keep. */
  readonly requestWindow: number;
  /**
   * True if clients restore the namespace. Not with corrupted rows, which a restore removes before
   * they are found.
   */
  readonly hasRestores: boolean;
  /** True if clients delete and create the namespace, with the same exception. */
  readonly hasDeletions: boolean;
  /** True if clients append to logs, trim them and follow them. Not with corrupted rows, which a trim removes before they are found. */
  readonly hasAppends: boolean;
  /** True if some conditions of transactions compare numbers. */
  readonly hasRangeConditions: boolean;
  /**
   * True if clients also upload large values, turn the history on and off, put empty values and discard restores. The
   * clocks are right then, because the model lets neither uploads nor the history expire.
   */
  readonly hasRareCommands: boolean;
  /** The number of entries with client writes that may be in flight. */
  readonly entriesUnderWay: number;
  /** See DriverLimits. */
  readonly earlyCommitPauseMs: number;
  #faults: FaultProfile;
  readonly #calls: Random;
  readonly #pauses: Random;
  /** The writes that have begun or ended the rest of a leader, and the vote that a follower stores at its first rest in a term (Q13). */
  restWrites = 0;
  /** Called after each step of a core. */
  onStep: (step: Step) => void = () => {};
  #violation: Error | null = null;
  /** Steps with a write, by replica. */
  readonly #writes = new Map<string, number>();
  readonly #messages = new Map<string, number>();
  /** Pending client writes. */
  openWrites = 0;
  /** The time until which clients send no requests. */
  clientPauseEndMs = 0;

  /** @param core overrides the drawn timers of the core. */
  constructor(
    { seed, variation, replicas, faults }: RunPlan,
    trace: Trace,
    core: Partial<Timing["core"]> = {},
  ) {
    this.#seed = seed;
    this.#variation = variation;
    this.#faults = faults;
    this.trace = trace;
    trace.follow(this.scheduler);
    this.initialMembers = Array.from({ length: replicas }, (_, i) => String(i + 1));
    this.#calls = this.random("calls");
    this.#pauses = this.random("pauses");
    this.requestWindow = [8, 50, dedupWindowSize, dedupWindowSize][
      this.setup("window").between(0, 3)
    ]!;
    this.entriesUnderWay = [1, 2, 2, 100][this.setup("entries").between(0, 3)]!;
    this.hasRestores = faults.corruptEveryMs === 0 && this.setup("restores").between(0, 2) === 0;
    this.hasDeletions = faults.corruptEveryMs === 0 && this.setup("deletions").between(0, 2) === 0;
    this.hasAppends =
      seed > lastSeedWithoutAppends &&
      faults.corruptEveryMs === 0 &&
      this.setup("logs").between(0, 2) === 0;
    this.hasRangeConditions = this.setup("range conditions").between(0, 3) === 0;
    this.earlyCommitPauseMs = [0, 0, 50][this.setup("early commits").between(0, 2)]!;
    this.clocksAreRight = hasAccurateClocks(faults);
    this.hasRareCommands =
      this.clocksAreRight &&
      faults.corruptEveryMs === 0 &&
      this.setup("history").between(0, 3) === 0;
    const { skewMs, clockJumpEveryMs, clockStopEveryMs } = faults;
    this.#hasRightMajority =
      replicas > 2 &&
      skewMs + clockJumpEveryMs + clockStopEveryMs === 0 &&
      !haveMemberChanges(faults);
    this.#hasPlacement = faults.placementEveryMs > 0;
    this.resultChecker = new ResultChecker({
      coverage: this.coverage,
      corruptions: this.corruptions,
      window: this.requestWindow,
      nowMs: () => this.scheduler.nowMs,
      keepsPace: clockJumpEveryMs + clockStopEveryMs + faults.clockAheadEveryMs === 0,
      isPunctual: this.clocksAreRight,
    });
    this.proposals = new ProposalChecker(this);
    // Corruptions must be found within a run.
    const often = faults.corruptEveryMs > 0 ? 3 : 4;
    this.digestEvery = [1, 2, 5, 20, 256][this.setup("digests").between(0, often)]!;
    const timing = drawTiming(this.setup("timing"), faults.rareRequestsMs > 0);
    // A quiescent leader hears of no other clocks, so its first tick can be wrong.
    const isAwake = faults.clockAheadEveryMs > 0 && this.#hasRightMajority;
    const awake = isAwake ? { quiesceAfterMs: 0 } : {};
    this.timing = { ...timing, core: { ...timing.core, ...awake, ...core } };
    this.logLimits = drawLogLimits(this.setup("log"));
    const drawn = faults.smallSizes > 0 ? drawSizes(this.setup("sizes")) : defaultSizes;
    const sizes = withLargeMessages(drawn, seed, this.setup("large messages"));
    this.sizes = faults.corruptEveryMs > 0 ? sizesForVerdicts(sizes, this.logLimits) : sizes;
    this.chunkBytes = [50, 100, 100, 300, usualChunkBytes][this.setup("chunks").between(0, 4)]!;
    this.virtual = new VirtualHost(this.scheduler, this.random("edges"));
    this.links = new Links(this.scheduler, this.random("links"), this.coverage, faults);
    this.invariants = new Invariants(foundedBy(this.initialMembers), this.#durables);
    for (const id of this.initialMembers) this.host(id);
  }

  get faults(): FaultProfile {
    return this.#faults;
  }

  /** Replaces the fault profile. Earlier faults are not undone. */
  set faults(faults: FaultProfile) {
    this.#faults = faults;
    this.links.faults = faults;
  }

  /** A random stream for the events of one concern, independent of the draws of others. */
  random(concern: string): Random {
    return this.setup(this.#variation === 0 ? concern : `${this.#variation} of ${concern}`);
  }

  /** A random stream for a parameter of the simulation. It is the same in all variations of the seed. */
  setup(concern: string): Random {
    let mixed = this.#seed;
    for (const char of concern) mixed = (Math.imul(mixed, 31) + char.charCodeAt(0)) | 0;
    return new Random(mixed);
  }

  /** The replica with this id, which is created at the first call. */
  host(id: string): Host {
    const known = this.hosts.get(id);
    if (known !== undefined) return known;
    const host = new Host(this, id, this.random(`replica ${id}`));
    host.skewMs = this.setup(`skew ${id}`).between(-this.faults.skewMs, this.faults.skewMs);
    this.hosts.set(id, host);
    this.#durables.set(id, { id, durable: host.disk.durable });
    return host;
  }

  /**
   * True if this new replica cannot start, whatever happens. Not in runs that delete the namespace, whose members then
   * cannot change any more.
   */
  neverStarts(id: string): boolean {
    if (!this.#hasPlacement || this.hasDeletions || this.initialMembers.includes(id)) return false;
    return this.setup(`start of ${id}`).between(0, 3) === 0;
  }

  /** Replicas that do not know of their removal. */
  get ids(): readonly string[] {
    return [...this.hosts.values()].filter(({ hasLeft }) => !hasLeft).map(({ id }) => id);
  }

  /** The newest committed configuration. */
  get configuration(): Configuration {
    return this.invariants.members.configuration;
  }

  /** The running leader of the newest term, if there is one. */
  get leader(): SimulatedIncarnation | null {
    let leader: SimulatedIncarnation | null = null;
    for (const { current } of this.hosts.values()) {
      if (current?.raft.role !== "leader") continue;
      if (leader === null || current.raft.term > leader.raft.term) leader = current;
    }
    return leader;
  }

  /** Runs for `ms`. Throws the first violation. */
  async runFor(ms: number): Promise<void> {
    await this.scheduler.runUntil(this.scheduler.nowMs + ms, () => {
      if (this.#violation !== null) throw this.#violation;
    });
  }

  /** Runs until a condition holds. Taking too long violates liveness. */
  async runUntil(what: string, condition: () => boolean, withinMs: number): Promise<void> {
    const endMs = this.scheduler.nowMs + withinMs;
    while (!condition()) {
      check(
        this.scheduler.nowMs < endMs,
        "liveness",
        () => `after ${withinMs} ms still not: ${what}`,
      );
      await this.runFor(10);
    }
  }

  /** Runs until `work` has ended, which must succeed. */
  async finish(what: string, work: Promise<unknown>, withinMs: number): Promise<void> {
    let ended: Error | "well" | null = null;
    work.then(
      () => (ended = "well"),
      (error: unknown) => (ended = error as Error),
    );
    await this.runUntil(what, () => ended !== null, withinMs);
    check(ended === "well", "liveness", () => (ended as unknown as Error).message);
  }

  /** The number of writes of these replicas. */
  written(hosts: readonly Host[]): number {
    return hosts.reduce((sum, { id }) => sum + (this.#writes.get(id) ?? 0), 0);
  }

  /** A call from one replica to another. */
  call(
    from: string,
    to: string,
    messages: readonly Message[],
    { answered, failed }: PeerCallbacks,
  ): void {
    this.judge(() => this.invariants.members.mayBeCalled(to));
    const arrive = this.#copied(messages);
    const { wallMs } = this.host(from);
    this.#exchange<() => Message[]>(
      from,
      to,
      "peer request",
      (life, back) => life.receive(from, wallMs, arrive(), (answer) => back(this.#copied(answer))),
      { answered: (arriveBack) => answered(arriveBack()), failed },
    );
  }

  /** A call without messages. The response has the peer's term; null if the peer has left the group. */
  greet(
    from: string,
    to: string,
    callbacks: { answered: (term: number | null) => void; failed: () => void },
  ): void {
    this.judge(() => this.invariants.members.mayBeCalled(to));
    const { wallMs } = this.host(from);
    const take = (life: SimulatedIncarnation, back: (term: number | null) => void): void => {
      const term = life.hasLeft ? null : life.raft.term;
      life.receive(from, wallMs, [], () => back(term));
    };
    this.#exchange(from, to, "peer request", take, callbacks);
  }

  /** Serializes messages, since replicas share no memory. Returns a function that parses them. */
  #copied(messages: readonly Message[]): () => Message[] {
    const bytes = toBytes(messages);
    return () => {
      const copies = fromBytes<Message[]>(bytes);
      copies.forEach((copy, i) => this.invariants.following.arrives(copy, messages[i]!));
      return copies;
    };
  }

  /** A call from an edge to a replica. */
  ask(
    edge: string,
    id: string,
    {
      take,
      ...callbacks
    }: Callbacks<Uint8Array> & {
      take: (life: SimulatedIncarnation, back: (answer: unknown) => void, beganMs: number) => void;
    },
  ): void {
    const { coverage } = this;
    this.#exchange<Uint8Array>(
      edge,
      id,
      "edge request",
      (life, back, beganMs) => {
        const answer = (result: unknown): void => {
          if (life.isReplaced) coverage.record("zombie responds");
          back(toBytes(result));
        };
        take(life, answer, beganMs);
      },
      callbacks,
    );
  }

  /** A new incarnation must start from exactly the durable state of the last one. */
  booted(life: SimulatedIncarnation): SimulatedIncarnation {
    const { raft, durable, number } = life;
    const { hardState, log } = durable;
    this.trace.note(() => `${life.id} starts, incarnation ${number}`);
    if (this.#lacksCorrectMajority(raft.log.configuration))
      this.#violation ??= new UnrecoverableRun();
    if (raft.audit.hasDiverged) this.coverage.record("restart of a diverged replica");
    if (raft.role === "leader") this.coverage.record("restarted leader continues its term");
    this.judge(() => {
      this.invariants.started(life);
      const isTrue =
        (raft.role === "follower" || (raft.role === "leader" && raft.isQuiescent)) &&
        raft.term === hardState.term &&
        raft.vote === hardState.vote &&
        raft.log.last.index === log.last.index &&
        raft.log.last.term === log.last.term &&
        raft.audit.divergedIndex === durable.audit.divergedIndex;
      check(isTrue, "restart", () => `${life.id} does not start from its durable state`);
    });
    return life;
  }

  /** A replica has learned of its removal. */
  left({ id }: SimulatedIncarnation): void {
    this.coverage.record("replica removed");
    this.trace.note(() => `${id} was removed`);
    this.judge(() => this.invariants.members.left(id));
  }

  /** A replica has installed a snapshot, which must equal the state at that index. */
  installed({ id, driver, isAlive, storage, raft: { leader } }: SimulatedIncarnation): void {
    if (!isAlive) return;
    // Nothing can be checked once a corrupted state spreads before it is found.
    if (this.corruptions.has(leader ?? "")) {
      this.coverage.record("corrupted state spread");
      this.#violation ??= new UnrecoverableRun();
    }
    // Until the snapshot is durable, a crash may restore the corrupted state.
    void storage.gate().then(() => this.corruptions.repaired(id));
    if (storage.state.idempotencyRecords.newest() !== null)
      this.coverage.record("idempotency outcome from a snapshot");
    this.judge(() => {
      this.resultChecker.checkState(id, driver.machine.state, driver.storage.state);
    });
  }

  /** Corrupts a replica's state, unless that leaves no correct majority or writes are pending. */
  corrupt({ id, disk, current }: Host, random: Random): void {
    const logs = [...this.hosts.values()].flatMap((host) => host.current?.raft.log ?? []);
    const configurations = [this.configuration, ...logs.map((log) => log.configuration)];
    const isTooMany = configurations.some((each) => this.#lacksCorrectMajority(each, id));
    const isBusy =
      (current?.storage.pendingTransactions ?? 0) > 0 || current?.storage.isBroken === true;
    // A repaired replica counts as corrupted until the leader knows of the repair.
    const leader = this.leader?.raft.roleHandler;
    const isRepairing =
      leader instanceof Leader &&
      [...leader.followers.values()].some((each) => each.divergedIndex !== null);
    if (isTooMany || isBusy || isRepairing || !isMember(this.configuration, id)) return;
    const { keys } = disk;
    const key =
      random.between(0, 2) === 0 ? null : (keys[random.between(0, keys.length - 1)] ?? null);
    if (key === null && (this.corruptions.hasHashOf(id) || !disk.hasCounters)) return;
    this.trace.note(() => `corrupt ${key ?? "the hash"} at ${id}`);
    this.coverage.record("state corrupted");
    if (current?.raft.role === "leader") this.coverage.record("leader's state corrupted");
    this.corruptions.add(id, key);
    if (key !== null) {
      disk.replaceRow(key, corruptRow);
      return;
    }
    disk.replaceMachineState(corruptState);
    const { machine } = current?.driver ?? {};
    machine?.restore(corruptState(machine.state));
  }

  /** True if the correct replicas lose their majority when `more` is corrupted as well. */
  #lacksCorrectMajority(configuration: Configuration, more = ""): boolean {
    const isRight = ({ id }: Member): boolean => id !== more && !this.corruptions.has(id);
    return quorumGroupsOf(configuration).some(
      (voters) => voters.filter(isRight).length < majority(voters.length),
    );
  }

  /** A driver has aborted without an injected fault. */
  aborted(life: SimulatedIncarnation, error: unknown): void {
    const what = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.#violation ??= new Violation("no assertion fails", `${life.id} aborts: ${what}`);
  }

  /** Extends a client's pause to the end of the current lull. */
  pauseOf(ms: number): number {
    const rareMs = this.#pauses.between(0, this.faults.rareRequestsMs);
    return Math.max(ms, rareMs, this.clientPauseEndMs - this.scheduler.nowMs);
  }

  /** The number of messages sent by these replicas. */
  messagesOf(hosts: readonly Host[]): number {
    return hosts.reduce((sum, { id }) => sum + (this.#messages.get(id) ?? 0), 0);
  }

  sent(message: Message): void {
    this.#messages.set(message.from, (this.#messages.get(message.from) ?? 0) + 1);
    this.judge(() => this.invariants.sent(message));
    this.watcher.sent(message);
  }

  stepped(step: Step): void {
    this.trace.step(this.scheduler.nowMs, step);
    this.onStep(step);
    if (isRestWrite(step)) this.restWrites++;
    this.judge(() => {
      this.invariants.stepped(step);
      this.proposals.stepped(step);
      this.#patience.stepped(step, this.scheduler.nowMs);
      this.resultChecker.read(this.invariants.commits.committed);
      this.#checkGroupTime();
      const { output, before, replica } = step;
      if (output.persist !== null || replica.raft.log.commitIndex > before.commitIndex) {
        for (const { current } of this.hosts.values()) {
          if (current !== null) this.invariants.commits.isUpToDate(current);
        }
      }
      const { id, isReplaced, raft } = replica;
      const isRight = isReplaced || !raft.audit.hasDiverged || this.corruptions.has(id);
      check(
        isRight,
        "no false divergence",
        () => `${id} reports a divergence, but its state is correct`,
      );
      if (step.input.type === "applied") {
        const { driver, storage } = step.replica as SimulatedIncarnation;
        // Reading leases through the driver would flush its buffered writes.
        const stored = { table: driver.storage.state.table, leases: storage.state.leases };
        this.resultChecker.applied(id, before.appliedIndex, driver.machine.state, stored);
      }
    });
    const { output, before, replica } = step;
    if (output.persist !== null && !replica.isReplaced) {
      this.#writes.set(replica.id, (this.#writes.get(replica.id) ?? 0) + 1);
    }
    const { configuration } = replica.raft.log;
    const isChanged = configuration !== before.configuration;
    if (isChanged && this.#lacksCorrectMajority(configuration))
      this.#violation ??= new UnrecoverableRun();
    this.watcher.stepped(step);
  }

  /** One wrong clock must not let anything expire much too early. */
  #checkGroupTime(): void {
    if (!this.#hasRightMajority) return;
    const aheadMs = this.resultChecker.model.nowMs - this.scheduler.nowMs;
    check(aheadMs <= maxAheadMs, "group time", () => `the group's time is ahead by ${aheadMs} ms`);
  }

  #exchange<Answer>(
    from: string,
    to: string,
    kind: MessageKind,
    take: (life: SimulatedIncarnation, back: (answer: Answer) => void, beganMs: number) => void,
    { answered, failed }: Callbacks<Answer>,
  ): void {
    const fail = (): void => void this.scheduler.after(1, failed);
    if (this.#chance(this.faults.refusedCalls) || this.neverStarts(to)) return fail();
    this.links.carry(from, to, kind, () => {
      this.host(to).event(
        (life, done, beganMs) => {
          const back = (answer: Answer): void => {
            done();
            this.links.carry(to, from, "answer", () => answered(answer));
          };
          take(life, back, beganMs);
        },
        // A caller may or may not notice that the callee is gone.
        () => this.#chance(500) && fail(),
      );
    });
  }

  /** Records a violation instead of throwing it, since the code under test might catch it. */
  judge(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#violation ??= error as Error;
    }
  }

  #chance(thousandths: number): boolean {
    return this.#calls.between(0, 999) < thousandths;
  }
}

/**
 * A corrupted state has spread before it was found, or removed voters have left no correct
 * majority, or that majority consists of copied states (A17). A group cannot repair that,
 * so it is no violation, and nothing more can be checked.
 */
export class UnrecoverableRun extends Error {}

/** See `Simulation.restWrites`. */
function isRestWrite({ output: { persist }, before, replica: { raft } }: Step): boolean {
  if (persist === null) return false;
  const { batch: _batch, commitIndex: _commitIndex, hardState, entries, ...others } = persist;
  if (others.quiescenceRecord !== null) return true;
  const isAlone = entries.length === 0 && Object.values(others).every((each) => each === null);
  const isFirstVote = before.vote === null && hardState?.term === before.term;
  return isAlone && isFirstVote && raft.isQuiescent && hardState.vote === raft.leader;
}
