import type {
  ClientBatchResult,
  ClientRequest,
  ClientResult,
} from "../../../src/protocol/client.ts";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import type { Message } from "../../../src/raft/messages.ts";
import { asIndex } from "../../../src/raft/types.ts";
import { executeBatch } from "../../support/replica/active-member.ts";
import type { Driver } from "../../../src/replica/driver.ts";
import type { ConfirmedIndex } from "../../../src/replica/ports.ts";
import type { DriverLimits } from "../../../src/replica/settings.ts";
import { describeServer } from "../../../src/replica/status.ts";
import { MemoryDisk, type MemoryStorage } from "../../support/replica/memory-storage.ts";
import { startDriver } from "../../support/replica/start-driver.ts";

/** A request or a response in transit between two replicas. */
export interface Parcel {
  readonly from: string;
  readonly to: string;
  /** Raft messages and the responses to them, or a ReadIndex request and its response. */
  readonly type: "call" | "answer" | "ask" | "index";
  readonly arrive: () => void;
  readonly lose: () => void;
}

export interface GroupOptions extends Partial<DriverLimits> {
  readonly ids?: readonly string[];
  /** The time without client activity until the group is quiescent; 0 for never. */
  readonly quiesceAfterMs?: number;
  /** The offsets of the replicas' clocks from that of the test. */
  readonly skewsMs?: Readonly<Record<string, number>>;
  /** The replica that has a watch, for which values expire on time. */
  readonly watched?: string;
  /** True if replicas respond to a term check, at once. Without that, each read of a quiescent leader wakes the group. */
  readonly reportsTerms?: boolean;
}

/**
 * Real drivers that exchange messages, which the test delivers. Time is simulated, and each replica
 * has its own clock.
 */
export class GroupOfDrivers {
  readonly ids: readonly string[];
  /** Aborts and removals, which no test expects. */
  readonly faults: string[] = [];
  /** All parcels sent since the test last emptied the list. */
  readonly sent: Parcel[] = [];
  nowMs = 1_000_000;
  readonly #options: GroupOptions;
  readonly #disks = new Map<string, MemoryDisk>();
  readonly #storages = new Map<string, MemoryStorage>();
  readonly #drivers = new Map<string, Driver>();
  readonly #cut = new Set<string>();
  readonly #inTransit: Parcel[] = [];
  #floor = 0;

  constructor(options: GroupOptions = {}) {
    this.#options = options;
    this.ids = options.ids ?? ["1", "2", "3"];
    for (const id of this.ids) {
      this.#disks.set(id, new MemoryDisk({ chunkBytes: 200 }).found(this.ids));
      this.start(id);
    }
  }

  driver(id: string): Driver {
    return this.#drivers.get(id)!;
  }

  storage(id: string): MemoryStorage {
    return this.#storages.get(id)!;
  }

  disk(id: string): MemoryDisk {
    return this.#disks.get(id)!;
  }

  /** The time by a replica's own clock. */
  clockOf(id: string): number {
    return this.nowMs + (this.#options.skewsMs?.[id] ?? 0);
  }

  get leader(): Driver | null {
    const leaders = [...this.#drivers.values()].filter(({ raft }) => raft.role === "leader");
    return leaders.toSorted((a, b) => b.raft.term - a.raft.term)[0] ?? null;
  }

  /** Starts or restarts a replica. */
  start(id: string): Driver {
    this.#drivers.get(id)?.stop();
    const storage = this.disk(id).open();
    const driver = startDriver({
      config: { id, seed: Number(id), quiesceAfterMs: this.#options.quiesceAfterMs ?? 0 },
      limits: {
        maxInFlightEntries: 2,
        ...this.#options,
      },
      storage,
      clock: { nowMs: () => this.clockOf(id), wallMs: () => this.nowMs },
      peers: {
        send: (to, messages) => this.#call(id, to, messages),
        readIndex: (to, request) => this.#ask(id, to, request),
        greet: (to) => {
          const responds = this.#options.reportsTerms === true && !this.#cut.has(`${id}>${to}`);
          return Promise.resolve(responds ? this.driver(to).raft.term : null);
        },
      },
      isWatched: () => id === this.#options.watched,
      abort: (error, state) => this.faults.push(`${id} aborts: ${String(error)} in ${state}`),
      onRemoved: () => this.faults.push(`${id} has left`),
    });
    this.#storages.set(id, storage);
    this.#drivers.set(id, driver);
    return driver;
  }

  /** Cuts all links between these replicas and the others. */
  cutOff(...alone: readonly string[]): void {
    for (const a of alone) {
      for (const b of this.ids) {
        if (alone.includes(b)) continue;
        this.#cut.add(`${a}>${b}`).add(`${b}>${a}`);
      }
    }
  }

  heal(): void {
    this.#cut.clear();
  }

  /** Delivers all parcels and the responses to them, except those that are not wanted yet. */
  async settle(isWanted: (parcel: Parcel) => boolean = () => true): Promise<void> {
    for (;;) {
      await turn();
      const at = this.#inTransit.findIndex(isWanted);
      if (at === -1) return;
      const [parcel] = this.#inTransit.splice(at, 1);
      if (this.#cut.has(`${parcel!.from}>${parcel!.to}`)) parcel!.lose();
      else parcel!.arrive();
    }
  }

  /** Advances time, and processes all deadlines and parcels. */
  async pass(ms: number, isWanted?: (parcel: Parcel) => boolean): Promise<void> {
    const endMs = this.nowMs + ms;
    while (this.nowMs < endMs) {
      this.nowMs = Math.min(endMs, this.nowMs + 10);
      for (const id of this.ids) {
        const { nextDeadlineMs } = this.driver(id);
        if (nextDeadlineMs !== null && nextDeadlineMs <= this.clockOf(id))
          this.driver(id).checkDeadlines();
      }
      await this.settle(isWanted);
    }
  }

  async elect(id: string): Promise<void> {
    this.driver(id).campaign();
    await this.settle();
    if (this.driver(id).raft.role !== "leader") throw new Error(`${id} does not lead`);
  }

  /** Sends a request to a replica. */
  ask(id: string, request: ClientRequest, beganMs = this.clockOf(id)): Promise<ClientResult> {
    return executeBatch(this.driver(id), [request], beganMs).then(([result]) => result!);
  }

  /** Writes a key at the leader. Returns its revision. */
  async put(key: string, value: string): Promise<number> {
    const [result] = await this.#settled(this.write(key, value));
    if (result?.type !== "put") throw new Error(`a put was answered with ${result?.type}`);
    return result.revision;
  }

  write(key: string, value: string, more: object = {}): Promise<ClientResult[]> {
    const requestId = `w${++this.#floor}`;
    const put = { type: "put", key, value: utf8(value), contentType: null } as const;
    return this.leader!.writes.write([{ ...put, requestId, floor: 0, ...more }]);
  }

  async #settled<T>(promise: Promise<T>): Promise<T> {
    await this.settle();
    return promise;
  }

  #call(from: string, to: string, messages: readonly Message[]): void {
    const caller = this.driver(from);
    const lose = (): void => {
      if (this.driver(from) === caller) caller.peerUnreachable(to, messages);
    };
    const bytes = toBytes(messages);
    const arrive = (): void => {
      const called = this.driver(to);
      const answer = called.receiveRequest(from, fromBytes<Message[]>(bytes));
      if (answer.length === 0) return;
      void this.storage(to)
        .gate()
        .then(() => {
          const back = (): void => {
            if (this.driver(from) === caller) caller.receiveResponse(answer);
          };
          this.#post({ from: to, to: from, type: "answer", arrive: back, lose });
        });
    };
    this.#post({ from, to, type: "call", arrive, lose });
  }

  #ask(from: string, to: string, request: ClientRequest): Promise<ConfirmedIndex | null> {
    return new Promise((resolve) => {
      const lose = (): void => resolve(null);
      const arrive = (): void => {
        const called = this.driver(to);
        void executeBatch(called, [request], this.clockOf(to)).then(async (results) => {
          const { epoch } = describeServer(to, called);
          const [result] = fromBytes<ClientBatchResult["results"]>(toBytes(results));
          const index = result?.type === "index" ? asIndex(result.index) : null;
          await this.storage(to).gate();
          const back = (): void => resolve(index === null ? null : { index, epoch });
          this.#post({ from: to, to: from, type: "index", arrive: back, lose });
        });
      };
      this.#post({ from, to, type: "ask", arrive, lose });
    });
  }

  #post(parcel: Parcel): void {
    this.sent.push(parcel);
    this.#inTransit.push(parcel);
  }
}

export const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text);

/** The result of a read in one line: the value, its consistency level and its staleness. */
export function lineOf(result: ClientResult): string {
  const worth = "shown" in result ? result.shown : undefined;
  const said = worth === undefined ? "" : ` ${worth.level} ${worth.stalenessMs ?? "unknown"}`;
  switch (result.type) {
    case "value":
      return `${new TextDecoder().decode(result.value ?? undefined)}${said}`;
    case "notLeader":
      return `not here, ask ${result.leader ?? "others"}`;
    default:
      return `${result.type}${said}`;
  }
}

/** Lets everything run that does not depend on further input from the test. */
export const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** The result of a promise if it has one already. */
export const stateOf = <T>(promise: Promise<T>): Promise<T | "open"> =>
  Promise.race([promise, turn().then(() => "open" as const)]);
