import { ExpectedError } from "../../../src/protocol/error-log.ts";
import type { ClientBatchResult } from "../../../src/protocol/client.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import type { RebuildRequest, RebuildResult } from "../../../src/protocol/management.ts";
import { durableObjectName, replicaPaths } from "../../../src/protocol/replica-call.ts";
import { MalformedBody, fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import { UnknownVersion } from "../../../src/protocol/version.ts";
import type { PersistBatch } from "../../../src/raft/io.ts";
import {
  parseClientBatch,
  parseRebuildRequest,
  parseWatchHeader,
} from "../../../src/replica/validate.ts";
import { Watches } from "../../../src/replica/watch/watches.ts";
import { MonotonicClock } from "../../../src/replica/time/clock.ts";
import type { Driver } from "../../../src/replica/driver.ts";
import { describeStatus } from "../../../src/replica/status.ts";
import { activeMember } from "../replica/active-member.ts";
import { idleMetrics } from "./idle-metrics.ts";
import { stateWithSockets } from "../replica/memory-sockets.ts";
import { MemoryDisk, type MemoryStorage } from "../replica/memory-storage.ts";
import { startDriver } from "../replica/start-driver.ts";

/** The size limit of a row in a Durable Object's SQLite (developers.cloudflare.com, 2026). */
const maxRowBytes = 2_000_000;

/**
 * A group of one replica as an edge reaches it: the real driver and state machine on a disk in
 * memory. Request bodies are validated as in production. Its clock is `Date`.
 *
 * The bindings also reach an empty registry. Without one, each export would retry for 5 s to read it.
 */
export class RealStore {
  readonly namespace: string;
  readonly disk: MemoryDisk;
  /** Errors that no request may cause. */
  readonly faults: string[] = [];
  readonly watches: Watches = new Watches(
    stateWithSockets({
      onMessage: (socket, message) => this.watches.receive(this.#driver.feed, socket, message),
      onClose: (socket, code) => this.watches.onSocketClosed(socket, code),
    }),
    {},
  );
  /** The kinds of requests that edges have reported. */
  readonly reported: string[] = [];
  readonly #voters: readonly string[];
  #storage!: MemoryStorage;
  #driver!: Driver;
  #clock = new MonotonicClock(() => Date.now());
  #wakeAtMs: number | null = null;
  #stalled: Promise<void> = Promise.resolve();
  #receivedCount = 0;
  #registry: RealStore | null = null;
  readonly #objects = {
    idFromName: (name: string) => name,
    get: (name: string) => ({
      fetch: (url: string, init: RequestInit) => this.#reach(name, new Request(url, init)),
    }),
  };

  /**
   * @param voters of which only replica 1 exists. It becomes the leader only if it is a majority.
   */
  constructor(namespace: string, voters: readonly string[] = ["1"]) {
    this.namespace = namespace;
    this.#voters = voters;
    this.disk = new MemoryDisk().found(voters);
    this.#start();
  }

  get driver(): Driver {
    return this.#driver;
  }

  get storage(): MemoryStorage {
    return this.#storage;
  }

  /** The bindings of an edge. Their objects have only the methods that the edge uses. */
  get env() {
    return {
      REPLICAS: String(this.#voters.length),
      REGIONS: "local",
      HEARTBEAT_MS: "50",
      ELECTION_MIN_MS: "150",
      ELECTION_MAX_MS: "300",
      REPLICA: this.#objects,
    };
  }

  /** Fires the alarm if the clock has passed it. */
  alarm(): void {
    if (this.#wakeAtMs !== null && this.#wakeAtMs <= this.#clock.nowMs())
      this.#driver.checkDeadlines();
  }

  /** Delays all writes, as if no other replica responded. Returns how to end that. */
  stall(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#stalled = promise;
    this.#receivedCount = 0;
    return resolve;
  }

  /** Waits until this many requests have arrived since `stall`, in any number of calls. */
  async untilReceived(count: number): Promise<void> {
    while (this.#receivedCount < count) await new Promise(setImmediate);
  }

  /** Restarts the replica from its disk. */
  restart(): void {
    this.#storage.release();
    this.#driver.stop();
    this.#start();
  }

  #start(): void {
    const storage = this.disk.open();
    const [persist, durable] = [storage.persist.bind(storage), storage.durable.bind(storage)];
    storage.persist = (each) => {
      this.#checkRows(each);
      persist(each);
    };
    storage.durable = async () => {
      await this.#stalled;
      await durable();
    };
    this.#storage = storage;
    this.#clock = new MonotonicClock(() => Date.now());
    this.#driver = startDriver({
      storage,
      clock: this.#clock,
      peers: { versionOf: () => null },
      isWatched: () => this.watches.isWatched,
      alarm: { schedule: (atMs) => (this.#wakeAtMs = atMs) },
      abort: (error, state) => this.faults.push(`the replica aborts: ${String(error)} in ${state}`),
      onRemoved: () => this.faults.push("the replica has left"),
      onDivergence: () => this.faults.push("the replica has diverged"),
    });
    this.watches.subscribeTo(this.#driver.feed);
    this.#driver.campaign();
  }

  #checkRows({ entries }: PersistBatch): void {
    for (const { index, data } of entries) {
      const { byteLength } = data;
      if (byteLength > maxRowBytes) this.faults.push(`entry ${index} has ${byteLength} bytes`);
    }
  }

  /** An aborted call ends for the caller, but its request continues. */
  async #reach(name: string, request: Request): Promise<Response> {
    const { signal } = request;
    signal.throwIfAborted();
    const cutOff = new Promise<never>((_, reject) => {
      signal.addEventListener("abort", () => reject(signal.reason as Error));
    });
    return Promise.race([this.#fetch(name, request), cutOff]);
  }

  /** Handles a call as src/replica/replica.ts does. */
  async #fetch(name: string, request: Request): Promise<Response> {
    if (name === durableObjectName(systemNamespace, "1") && this.namespace !== systemNamespace) {
      const registry = this.#registry ?? new RealStore(systemNamespace);
      this.#registry = registry;
      return registry.#fetch(name, request);
    }
    if (name !== durableObjectName(this.namespace, "1"))
      throw new ExpectedError(`there is no ${name}`);
    const beganMs = this.#clock.nowMs();
    const body = await request.arrayBuffer();
    try {
      switch (`${request.method} ${new URL(request.url).pathname}`) {
        case `POST ${replicaPaths.client}`:
          return await this.#client(body, beganMs);
        case `POST ${replicaPaths.checkLeader}`:
          this.#driver.checkLeader();
          return new Response(toBytes(describeStatus("1", this.#driver)));
        case `POST ${replicaPaths.rebuild}`:
          return new Response(toBytes(this.#rebuild(parseRebuildRequest(fromBytes(body)))));
        case `GET ${replicaPaths.watch}`: {
          const opened = this.watches.open(this.#driver.feed, parseWatchHeader(request.headers));
          // Node has no responses with the status 101.
          return opened instanceof Response
            ? opened
            : ({ status: 101, webSocket: opened } as Response);
        }
        case `GET ${replicaPaths.status}`:
          return new Response(toBytes(describeStatus("1", this.#driver)));
        default:
          return new Response("no such path", { status: 404 });
      }
    } catch (error) {
      // The edge must reject every request that a replica would reject.
      this.faults.push(`the replica refuses: ${String(error)}`);
      if (error instanceof MalformedBody) return new Response(error.message, { status: 400 });
      if (error instanceof UnknownVersion) return error.toResponse();
      throw error;
    }
  }

  #rebuild({ epoch }: RebuildRequest): RebuildResult {
    if (epoch !== this.#driver.raft.log.configuration.epoch) return { type: "refused" };
    const isDone = this.#driver.rebuild();
    return isDone ? { type: "rebuilt", epoch: epoch + 1 } : { type: "refused" };
  }

  async #client(body: ArrayBuffer, beganMs: number): Promise<Response> {
    const batch = parseClientBatch(fromBytes(body));
    const { version, report } = batch;
    this.reported.push(...(report?.requests.map(([kind]) => kind) ?? []));
    this.#receivedCount += batch.requests.length;
    const served = await activeMember(this.#driver).execute(batch, beganMs);
    const description = batch.describe === true && {
      description: { status: describeStatus("1", this.#driver), metrics: idleMetrics() },
    };
    const answer: ClientBatchResult = { version, ...served, ...description };
    // The output gate: a response waits for the writes before it.
    await this.#storage.gate();
    return new Response(toBytes(answer));
  }
}
