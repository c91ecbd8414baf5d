/**
 * Measures the memory of one replica for the worst request of each kind: `npm run bench -- memory VALUES FILTER`
 * (default 256 values of 1 MiB, and all requests).
 *
 * The driver and the storage run in Node, on SQLite in a file. The result is the most heap and array buffer memory that
 * is reachable at any SQL statement or response, so it excludes garbage and the memory of SQLite. Each measurement
 * starts a new process, and includes the caches that the request fills.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { cpus, tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import type { ClientCommand, Expiry, TransactionOperation } from "../src/kv/command.ts";
import { allKeys, prefixRange } from "../src/kv/key-range.ts";
import { dedupWindowSize } from "../src/kv/dedup/dedup-window.ts";
import type { ClientRequest } from "../src/protocol/client.ts";
import { fromBytes, toBytes } from "../src/protocol/codec.ts";
import { maxKeyBytes, maxValueBytes, maxWatchedValueBytes } from "../src/protocol/limits.ts";
import { formatMessage } from "../src/protocol/watch/messages.ts";
import { defaultSizes } from "../src/raft/config.ts";
import { asIndex, type Entry } from "../src/raft/types.ts";
import { Applier } from "../src/replica/applier.ts";
import type { Driver } from "../src/replica/driver.ts";
import { saveIdentity } from "../src/replica/object/identity.ts";
import { defaultConsistencyCheck, defaultMaxInFlightEntries } from "../src/replica/settings.ts";
import { logLimits } from "../src/replica/storage/log-compaction.ts";
import { DurableStorage } from "../src/replica/storage/storage.ts";
import { executeBatch } from "../test/support/replica/active-member.ts";
import { RetainedMemory } from "../test/support/measuring/retained-memory.ts";
import { MemoryDatabase } from "../test/support/storage/sqlite.ts";
import { startDriver } from "../test/support/replica/start-driver.ts";
import { table } from "./markdown.ts";

const values = Number(process.argv[2] ?? 256);
const filter = process.argv[3];

const times = <T>(count: number, create: (i: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => create(i));

/** A group of one replica on a database. */
class Instance {
  readonly storage: DurableStorage;
  readonly driver: Driver;
  nowMs = 1_000_000;
  readonly #sample: () => void;

  constructor(database: MemoryDatabase, logBytes: number, sample = (): void => {}) {
    this.#sample = sample;
    this.storage = openStorage(database, sample);
    this.driver = startDriver({
      storage: this.storage,
      limits: { log: logLimits(logBytes), maxInFlightEntries: defaultMaxInFlightEntries },
      clock: { nowMs: () => this.nowMs, wallMs: () => this.nowMs },
      abort: (error) => {
        throw error;
      },
    });
  }

  async lead(): Promise<this> {
    this.driver.campaign();
    await setImmediate();
    return this;
  }

  newId(): Pick<ClientCommand, "requestId" | "floor"> {
    return { requestId: crypto.randomUUID(), floor: this.driver.machine.state.sequence };
  }

  put(key: string, bytes: number, expiry?: Expiry): ClientCommand {
    const value = new Uint8Array(bytes);
    return {
      type: "put",
      ...this.newId(),
      key,
      value,
      contentType: null,
      ...(expiry && { expiry }),
    };
  }

  transaction(then: TransactionOperation[]): ClientCommand & { type: "transaction" } {
    return { type: "transaction", ...this.newId(), if: [], then, else: [] };
  }

  deleteRange(prefix: string): ClientCommand {
    return { type: "deleteRange", ...this.newId(), range: prefixRange(prefix), limit: 1000 };
  }

  /** Executes one call of an edge, and encodes its response. */
  async call(...requests: ClientRequest[]): Promise<void> {
    const results = await executeBatch(this.driver, requests);
    const failure = results.find(({ type }) =>
      ["refused", "expired", "notLeader", "dropped"].includes(type),
    );
    if (failure !== undefined) throw new Error(`a request failed: ${JSON.stringify(failure)}`);
    const response = toBytes(results);
    this.#sample();
    // The response is reachable until here.
    if (response.byteLength === 0) throw new Error("the response is empty");
  }

  /** Sends each request in a call of its own, all at once. */
  async callEach(requests: readonly ClientRequest[]): Promise<void> {
    await Promise.all(requests.map((request) => this.call(request)));
  }

  async fill(keys: readonly string[], bytes: number, expiry?: Expiry): Promise<void> {
    const perCall = Math.min(128, Math.ceil(100_000 / (bytes + 1)));
    for (let at = 0; at < keys.length; at += perCall)
      await this.call(...keys.slice(at, at + perCall).map((key) => this.put(key, bytes, expiry)));
  }

  /** Reads one page of a watch, and formats its events. */
  watch(after: number): void {
    const page = this.driver.feed.eventsAfter(after, prefixRange("k/"));
    if (page.type !== "events" || page.events.length === 0) throw new Error("the page is empty");
    const messages = page.events.map((event) => formatMessage(event));
    this.#sample();
    if (messages.length !== page.events.length) throw new Error("an event has no message");
  }
}

function openStorage(database: MemoryDatabase, sample: () => void): DurableStorage {
  const exec: MemoryDatabase["exec"] = (query, ...bindings) => {
    const cursor = database.exec(query, ...bindings);
    sample();
    return cursor as never;
  };
  return new DurableStorage({ sql: { exec, databaseSize: 0 }, sync: () => setImmediate() });
}

interface Scenario {
  readonly name: string;
  readonly prepare: (instance: Instance) => Promise<unknown>;
  readonly request: (instance: Instance) => Promise<unknown> | void;
}

const keys = times(values, (i) => `k/${i}`);
const transactionKeys = keys.slice(0, 128);
const ttl: Expiry = { type: "ttl", ttlMs: 60_000 };
const fillValues = (instance: Instance): Promise<void> => instance.fill(keys, maxValueBytes);
const fillTransactionKeys = (instance: Instance): Promise<void> =>
  instance.fill(transactionKeys, maxValueBytes);
const fillOne = (instance: Instance): Promise<void> => instance.fill(["k/0"], maxValueBytes);
const touches = transactionKeys.map((key): TransactionOperation => ({
  type: "touch",
  key,
  expiry: ttl,
}));
const getFirst: TransactionOperation[] = [{ type: "get", key: "k/0" }];
const prefixes = times(4, (i) => `k/${i}/`);
/** One character beyond Latin-1 makes V8 use two bytes for each of them. */
const longKeys = (prefix: string): string[] =>
  times(1000, (i) => `${prefix}${i}€`.padEnd(maxKeyBytes - 2, "x"));
const keepHistory = (instance: Instance): Promise<void> =>
  instance.call({ type: "retain", ...instance.newId(), keepMs: 3_600_000 });

const scenarios: readonly Scenario[] = [
  { name: "put of 1 MiB over 1 MiB", prepare: fillOne, request: fillOne },
  {
    name: `range delete of ${values} values of 1 MiB`,
    prepare: fillValues,
    request: (each) => each.call(each.deleteRange("k/")),
  },
  {
    name: `range delete of ${values} values of 1 MiB, with history`,
    prepare: (each) => keepHistory(each).then(() => fillValues(each)),
    request: (each) => each.call(each.deleteRange("k/")),
  },
  {
    name: `expiry of ${values} values of 1 MiB`,
    prepare: (each) => each.fill(keys, maxValueBytes, ttl),
    request: (each) => {
      each.nowMs += 120_000;
      return each.call({ type: "count", range: allKeys });
    },
  },
  {
    name: `revoked lease with ${values} values of 1 MiB`,
    prepare: async (each) => {
      await each.call({ type: "grant", ...each.newId(), ttlMs: 60_000 });
      await each.fill(keys, maxValueBytes, { type: "lease", lease: leaseOf(each) });
    },
    request: (each) => each.call({ type: "revoke", ...each.newId(), lease: leaseOf(each) }),
  },
  {
    name: "transaction with conditions and gets on 128 values of 1 MiB",
    prepare: fillTransactionKeys,
    request: (each) =>
      each.call({
        ...each.transaction(transactionKeys.map((key) => ({ type: "get", key }))),
        if: transactionKeys.map((key) => ({ key, condition: { type: "exists" } })),
      }),
  },
  {
    name: "2 transactions that each touch 128 values of 1 MiB",
    prepare: fillTransactionKeys,
    request: (each) => each.callEach(times(2, () => each.transaction(touches))),
  },
  {
    name: "200 transactions that each get 1 MiB",
    prepare: fillOne,
    request: (each) => each.callEach(times(200, () => each.transaction(getFirst))),
  },
  {
    name: "64 transactions that each get 1 MiB, with idempotency keys",
    prepare: fillOne,
    request: (each) =>
      each.callEach(
        times(64, (i) => ({
          ...each.transaction(getFirst),
          idempotency: { name: String(i), fingerprint: "f" },
        })),
      ),
  },
  {
    name: "4 range deletes of 1,000 keys of 2 KB, with TTLs and history",
    prepare: (each) =>
      keepHistory(each).then(() => each.fill(prefixes.flatMap(longKeys), 2048, ttl)),
    request: (each) => each.callEach(prefixes.map((prefix) => each.deleteRange(prefix))),
  },
  {
    name: "list of 1,000 keys of 2 KB with values",
    prepare: (each) => each.fill(longKeys("k/"), 1024),
    request: (each) =>
      each.call({
        type: "list",
        range: allKeys,
        order: "ascending",
        limit: 1000,
        fold: null,
        values: true,
      }),
  },
  {
    name: "watch of a revision with 128 values of 64 KiB",
    prepare: async (each) => {
      await each.fill(transactionKeys, maxWatchedValueBytes);
      await each.call(each.transaction(touches));
    },
    request: (each) => each.watch(each.driver.feed.revision - 1),
  },
  {
    name: "first write after 12,000 transactions of 128 operations",
    prepare: async (each) => {
      const increments = times(127, () => ({ type: "increment", key: "n", by: 2 ** 20 }) as const);
      const operations = [...increments, { type: "touch", key: "none" } as const];
      for (let done = 0; done < 12_000; done += 8)
        await each.call(...times(8, () => each.transaction(operations)));
    },
    request: (each) => each.call(each.put("k/0", 1)),
  },
];

/** Returns the only lease of the namespace. */
function leaseOf({ storage }: Instance): string {
  return storage.state.leases.listByPrefix("")[0]!;
}

/** Returns the peak in MB, and the entries that the request has committed. */
async function measureLeader(database: MemoryDatabase, { request }: Scenario) {
  const memory = new RetainedMemory();
  // The log keeps all new entries, for the follower.
  const instance = new Instance(database, 2 ** 30, () => memory.sample());
  const { log, state } = instance.storage;
  const first = asIndex(state.machine.state.appliedIndex + 1);
  await request(await instance.lead());
  instance.driver.stop();
  return { peakMb: memory.peakMb, entries: log.slice(first, log.last.index, Infinity) };
}

/** Applies entries in batches of the largest size, like a follower that catches up or a replica that restarts. */
function measureFollower(database: MemoryDatabase, entries: readonly Entry[]): number {
  const memory = new RetainedMemory();
  const storage = openStorage(database, () => memory.sample());
  const limits = { dedupWindow: dedupWindowSize, ...defaultConsistencyCheck };
  const applier = new Applier(storage, limits, () => {});
  for (let at = 0; at < entries.length;) {
    let bytes = 0;
    const batch = entries
      .slice(at)
      .filter(({ data }, i) => (bytes += data.byteLength) <= defaultSizes.maxApplyBytes || i === 0);
    applier.apply(batch, []);
    at += batch.length;
  }
  storage.state.settle();
  return memory.peakMb;
}

async function prepare(database: MemoryDatabase, scenario: Scenario): Promise<void> {
  // Creates the tables.
  openStorage(database, () => {});
  const members = [{ id: "1", region: "local" }];
  saveIdentity(database, { namespace: "memory", id: "1", members });
  const instance = await new Instance(database, 2 ** 23).lead();
  await scenario.prepare(instance);
  instance.storage.state.settle();
  instance.driver.stop();
}

type Phase = "prepare" | "leader" | "follower";

/** Runs a phase in this process, and returns its cell of the table. The measured phases leave the database unchanged. */
async function runPhase(phase: Phase, scenario: Scenario, folder: string): Promise<string> {
  const database = new MemoryDatabase(join(folder, "database"));
  const entriesFile = join(folder, "entries");
  database.exec("PRAGMA synchronous = OFF");
  database.begin();
  if (phase === "prepare") {
    await prepare(database, scenario);
    database.commit();
    return "";
  }
  let cell = "–";
  if (phase === "leader") {
    const { peakMb, entries } = await measureLeader(database, scenario);
    writeFileSync(entriesFile, toBytes(entries));
    cell = peakMb.toFixed(0);
  } else {
    const entries = fromBytes<Entry[]>(new Uint8Array(readFileSync(entriesFile)));
    if (entries.some(({ type }) => type === "command"))
      cell = measureFollower(database, entries).toFixed(0);
  }
  database.rollback();
  return cell;
}

/** Each phase has a process of its own, because the caches of an isolate outlive an instance. */
function measure({ name }: Scenario): string[] {
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-memory-"));
  const run = (phase: Phase): string =>
    execFileSync(process.execPath, [import.meta.filename, String(values), name, phase, folder], {
      encoding: "utf8",
    });
  try {
    run("prepare");
    return [name, run("leader"), run("follower")];
  } finally {
    rmSync(folder, { recursive: true });
  }
}

function measureAll(): void {
  const rows = scenarios
    .filter(({ name }) => name.includes(filter ?? ""))
    .map((scenario) => {
      const row = measure(scenario);
      console.log(`${row[0]}: leader ${row[1]} MB, follower ${row[2]} MB`);
      return row;
    });
  if (filter !== undefined) return;
  const conditions = `Node ${process.versions.node}, ${cpus()[0]!.model}.`;
  const measured = table(["request", "leader, MB", "follower or restart, MB"], rows);
  console.log(`\n${conditions}\n\n${measured}`);
}

const [ownPhase, ownFolder] = process.argv.slice(4);
if (ownFolder === undefined) measureAll();
else {
  const scenario = scenarios.find(({ name }) => name === filter)!;
  process.stdout.write(await runPhase(ownPhase as Phase, scenario, ownFolder));
}
