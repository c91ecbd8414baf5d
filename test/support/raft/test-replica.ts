import type { RaftConfig } from "../../../src/raft/config.ts";
import { describeOutput } from "../../../src/raft/describe.ts";
import type { Input, Proposal, RequestId } from "../../../src/raft/io.ts";
import type { MembershipChange } from "../../../src/raft/membership.ts";
import type { Message } from "../../../src/raft/messages.ts";
import { Raft } from "../../../src/raft/raft.ts";
import {
  type Entry,
  type LogIndex,
  type NodeId,
  asIndex,
  type Digest,
} from "../../../src/raft/types.ts";
import {
  type DurableState,
  type Incarnation,
  type Step,
  beforeStep,
} from "../../invariants/incarnation.ts";
import type { MemoryRaftStorage } from "./memory-log.ts";
import { message } from "./notation.ts";

/** An input without its time, which the replica adds. */
export type TimelessInput = Input extends infer I
  ? I extends Input
    ? Omit<I, "nowMs">
    : never
  : never;

/** One step of the core, as seen from outside. */
export interface StepRecord extends Step {
  readonly replica: TestReplica;
  /** True if the host generated the input: a write became durable, or entries were applied. */
  readonly automatic: boolean;
}

/** The clock, the network and the observer of a replica. */
export interface ReplicaEnvironment {
  nowMs(): number;
  send(message: Message): void;
  observe(step: StepRecord): void;
}

interface Held {
  readonly batch: number;
  readonly message: Message;
}

/**
 * Hosts one core as the driver does, on a disk that loses writes that are not durable: it sends,
 * writes, delays `sendAfterPersist` until everything written before is durable, and applies. A fast
 * disk and state machine finish within the step; slow ones wait for a call.
 */
export class TestReplica implements Incarnation {
  readonly config: RaftConfig;
  readonly storage: MemoryRaftStorage;
  /** A replica has one incarnation at a time here. */
  readonly isReplaced = false;
  fastDisk = true;
  fastMachine = true;
  /**
   * The number of entries between two state comparisons, and the hash of the state. There is no
   * real state.
   */
  digestEvery = Number.POSITIVE_INFINITY;
  stateHash = "good";
  /** The hash after a snapshot, which has the correct state unless a test says otherwise. */
  snapshotHash = (): string => "good";
  /** The hashes before each snapshot, which a crash may restore. */
  #replaced: { readonly batch: number; readonly hash: string }[] = [];
  /** Skips describing the outputs, for speed. */
  isQuiet = false;
  /** All entries that the state machine received, including repetitions after a crash. */
  readonly applied: Entry[] = [];
  readonly #surroundings: ReplicaEnvironment;
  #raft: Raft | null = null;
  #held: Held[] = [];
  #reportedBatch = 0;
  #applying: readonly Entry[] = [];
  /** The outputs of the current call, as text. */
  #lines: string[] = [];

  constructor(config: RaftConfig, storage: MemoryRaftStorage, surroundings: ReplicaEnvironment) {
    this.config = config;
    this.storage = storage;
    this.#surroundings = surroundings;
    this.boot();
  }

  get id(): NodeId {
    return this.config.id;
  }

  get isUp(): boolean {
    return this.#raft !== null;
  }

  get raft(): Raft {
    if (this.#raft === null) throw new Error(`${this.id} is down`);
    return this.#raft;
  }

  get durable(): DurableState {
    return this.storage.durable;
  }

  /** Messages that wait for the disk. */
  get held(): readonly Message[] {
    return this.#held.map((held) => held.message);
  }

  /** True if the state machine has entries to apply. */
  get isApplying(): boolean {
    return this.#applying.length > 0;
  }

  /**
   * The entry `ahead` places into those that the state machine is applying, or the last of them.
   */
  nextToApply(ahead: number): LogIndex | undefined {
    return this.#applying[Math.min(ahead, this.#applying.length - 1)]?.index;
  }

  get reportedBatch(): number {
    return this.#reportedBatch;
  }

  boot(seed: number = this.config.seed): void {
    const config = { ...this.config, seed };
    this.#raft = new Raft(config, this.storage.persisted, this.#surroundings.nowMs());
  }

  /** Loses the memory, the writes that are not durable, and the messages that waited for them. */
  crash(): void {
    const lost = this.#replaced.find(({ batch }) => batch > this.storage.durableBatch);
    this.stateHash = lost?.hash ?? this.stateHash;
    this.#replaced = [];
    this.storage.crash();
    this.#raft = null;
    this.#held = [];
    this.#reportedBatch = 0;
    this.#applying = [];
  }

  /** Passes an input to the core and executes its output. Returns all effects, one line each. */
  step(input: TimelessInput): string[] {
    this.#lines = [];
    this.#step(input, false);
    return this.#lines;
  }

  receive(received: Message | string): string[] {
    const parsed = typeof received === "string" ? message(received) : received;
    return this.step({ type: "receive", message: parsed });
  }

  time(): string[] {
    return this.step({ type: "time" });
  }

  campaign(isTakeover = false): string[] {
    return this.step({ type: "campaign", isTakeover });
  }

  read(requestId: RequestId): string[] {
    return this.step({ type: "read", id: requestId });
  }

  /** Proposes one entry per id, of `size` bytes each. */
  propose(ids: readonly RequestId[], size?: number, awaitedAt: readonly NodeId[] = []): string[] {
    const proposals = ids.map((each) => proposal(each, size));
    return this.step({ type: "propose", proposals, awaitedAt });
  }

  /**
   * Allows the log to forget entries up to `index`, and forces it to up to `forced`, whatever
   * followers need.
   */
  compact(index: LogIndex, forced: LogIndex = asIndex(0)): string[] {
    return this.step({ type: "compact", index, forced });
  }

  /** `add`, `add 2` for a replacement of 2, or `remove 2`. */
  change(requestId: RequestId, text: string): string[] {
    const [type, id] = text.split(" ");
    const change: MembershipChange =
      type === "remove" ? { type, id: id! } : { type: "add", region: "new", replaces: id ?? null };
    return this.step({ type: "change", id: requestId, change });
  }

  transfer(to: NodeId): string[] {
    return this.step({ type: "transfer", to });
  }

  checkLeader(): string[] {
    return this.step({ type: "checkLeader" });
  }

  unreachable(node: NodeId, lostChunk = false): string[] {
    return this.step({ type: "unreachable", node, lostChunk });
  }

  /** A call to `node` has shown that it has ended. */
  isDown(node: NodeId): string[] {
    return this.step({ type: "unreachable", node, lostChunk: false, isDown: true });
  }

  /**
   * Makes writes up to `batch` durable, sends the messages that waited for them, and notifies the
   * core.
   */
  sync(batch: number = this.storage.writtenBatch): string[] {
    this.makeDurable(batch);
    return this.reportDurable();
  }

  /** Like `sync`, but the core is notified later. */
  makeDurable(batch: number = this.storage.writtenBatch): void {
    this.storage.sync(batch);
    this.openGate();
  }

  openGate(): void {
    const { durableBatch } = this.storage;
    const open = this.#held.filter((held) => held.batch <= durableBatch);
    this.#held = this.#held.filter((held) => held.batch > durableBatch);
    for (const held of open) this.#surroundings.send(held.message);
  }

  reportDurable(): string[] {
    this.#lines = [];
    this.#reportDurable(false);
    return this.#lines;
  }

  /** The state machine has applied its entries up to `index`. */
  finishApplying(index?: LogIndex): string[] {
    this.#lines = [];
    this.#finishApplying(false, index);
    return this.#lines;
  }

  #step(input: TimelessInput, automatic: boolean): void {
    const { raft } = this;
    const before = beforeStep(raft);
    const timed: Input = { ...input, nowMs: this.#surroundings.nowMs() };
    const output = raft.step(timed);
    if (!this.isQuiet) this.#lines.push(...describeOutput(output));
    this.#surroundings.observe({ replica: this, input: timed, output, before, automatic });
    for (const each of output.sendNow) this.#surroundings.send(each);
    if (output.persist !== null) this.storage.persist(output.persist);
    if ((output.persist?.install ?? output.persist?.repair ?? null) !== null) {
      this.#replaced.push({ batch: output.persist!.batch, hash: this.stateHash });
      this.stateHash = this.snapshotHash();
    }
    const batch = this.storage.writtenBatch;
    this.#held.push(...output.sendAfterPersist.map((each) => ({ batch, message: each })));
    if (output.apply.length > 0) this.#applying = output.apply;
    this.#carryOn();
  }

  #carryOn(): void {
    if (this.fastDisk) {
      this.makeDurable();
      if (this.#reportedBatch < this.storage.durableBatch) this.#reportDurable(true);
    } else {
      this.openGate();
    }
    if (this.fastMachine && this.isApplying) this.#finishApplying(true);
  }

  #digestsOf(entries: readonly Entry[]): Digest[] {
    return entries
      .filter(({ index }) => index % this.digestEvery === 0)
      .map(({ index }) => ({ index, formula: 1, hash: this.stateHash }));
  }

  #reportDurable(automatic: boolean): void {
    this.#reportedBatch = this.storage.durableBatch;
    this.#step({ type: "persisted", batch: this.#reportedBatch }, automatic);
  }

  #finishApplying(automatic: boolean, to?: LogIndex): void {
    const done = this.#applying.filter((entry) => to === undefined || entry.index <= to);
    const last = done.at(-1);
    if (last === undefined) throw new Error(`${this.id} has nothing to apply`);
    this.#applying = this.#applying.slice(done.length);
    this.applied.push(...done);
    this.storage.saveApplied(last.index);
    this.#step({ type: "applied", index: last.index, digests: this.#digestsOf(done) }, automatic);
  }
}

export function proposal(requestId: RequestId, size?: number): Proposal {
  const data =
    size === undefined ? new TextEncoder().encode(`#${requestId}`) : new Uint8Array(size);
  return { id: requestId, data };
}
