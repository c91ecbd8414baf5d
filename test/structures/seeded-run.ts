/** One run of the seeded test: writers, consumers, a watch and an auditor, at first with faults and then without. */
import { isDeepStrictEqual } from "node:util";
import { hasCode, type QuorumKV, QuorumKVError } from "../../src/client/index.ts";
import type { Region } from "../../src/base/regions.ts";
import { transact, type Tx } from "../../src/structures/collection.ts";
import {
  type Effects,
  type Handler,
  type Job,
  NonRetryableError,
} from "../../src/structures/queue.ts";
import { Random } from "../../src/raft/random.ts";
import { replicas } from "../world/in-world.ts";
import { Faults } from "./seeded-faults.ts";
import {
  accounts,
  jobTimeoutMs,
  Snapshot,
  type Task,
  tasks,
  type User,
  users,
} from "./seeded-model.ts";
import { type Store, withClockLead, withStore } from "./store.ts";

export interface Outcome {
  /** The broken guarantees. The run ends soon after the first one. */
  readonly problems: readonly string[];
  /** How often each fault and each result has happened. */
  readonly events: Readonly<Record<string, number>>;
}

const hourMs = 3_600_000;
const ids = ["ann", "bob", "cy", "dan", "eve", "fay", "gus", "hal"];
const emails = ids.map((_, i) => `${i}@example.com`);
const fates: readonly Task["fate"][] = [
  ...Array<"returns">(7).fill("returns"),
  "throws once",
  "throws",
  "overdue once",
  "extends",
  "gives up",
];

class HandlerError extends Error {}

export const runSeed = (seed: number): Promise<Outcome> =>
  withStore((store) => new Run(store, seed).run(), {
    seed,
    weather: {},
    hasLightBodies: true,
    vars: { SLEEP_AFTER_MS: "1000" },
  });

class Run {
  readonly #store: Store;
  readonly #random: Random;
  readonly #faults: Faults;
  readonly #problems = new Set<string>();
  readonly #events: Record<string, number> = {};
  /** By the name of a job: true if its transaction has committed. A job with an unknown outcome is left out. */
  readonly #committed = new Map<string, boolean>();
  /** The signals of the handlers that are running, by the id of their job. */
  readonly #running = new Map<string, AbortSignal>();
  /** By the name of a job: true if it is cancelled, and false while that is unknown. */
  readonly #cancelled = new Map<string, boolean>();
  #watched = new Map<string, User>();
  #names = 0;
  #deck: Task["fate"][] = [];

  constructor(store: Store, seed: number) {
    this.#store = store;
    this.#random = new Random(seed);
    this.#faults = new Faults(store, this.#random, (event) => this.#note(event));
  }

  async run(): Promise<Outcome> {
    const { kv, world } = this.#store;
    // The world begins in 1970, and the slow clock must not show a time before that.
    await world.pause(2 * hourMs);
    await users(kv).put("leaves", { email: "leaves", team: "red", score: 0 });
    const [writing, reading] = [new AbortController(), new AbortController()];
    const writers = Promise.all(
      [...replicas, ...replicas].map((from) => this.#write(from, writing.signal)),
    );
    const { signal } = reading;
    const readers = Promise.all([
      ...[0, hourMs, -hourMs].map((ms) => withClockLead(ms, () => this.#listen(signal))),
      ...[0, hourMs, -hourMs].map((ms) => withClockLead(ms, () => this.#drain(signal))),
      this.#claimAndDawdle(writing.signal),
      this.#operate(writing.signal),
      this.#watch(signal),
      this.#repeat(signal, 1500, () => this.#audit()),
    ]);
    await this.#causeFaults();
    writing.abort();
    await writers;
    this.#faults.isOn = false;
    await this.#settle();
    reading.abort();
    await readers;
    if (this.#problems.size === 0) await this.#auditEnd();
    // `run` and `drain` log the errors of the store that they retry.
    const logged = world.errors.splice(0);
    world.errors.push(
      ...logged.filter((line) => !line.startsWith("quorumkv: a request of a consumer")),
    );
    return { problems: [...this.#problems, ...world.errors], events: this.#events };
  }

  async #causeFaults(): Promise<void> {
    const { kv, world } = this.#store;
    const kill = () => this.#faults.killLeader();
    // No later write repairs these two records in the map of the watch.
    const compact = () =>
      this.#faults.compact(async () => {
        await users(kv).delete("leaves");
        await users(kv).put("joins", { email: "joins", team: "red", score: 0 });
      });
    for (const fault of [kill, compact, kill, () => Promise.resolve()]) {
      await world.pause(this.#random.between(3000, 6000));
      if (this.#problems.size > 0) return;
      await fault();
    }
  }

  /** Waits until the queue is empty, all TTLs have passed, and the watch had time to reconnect. */
  async #settle(): Promise<void> {
    const { kv, world } = this.#store;
    for (let seconds = 0; seconds < 120 && this.#problems.size === 0; seconds++) {
      if ((await kv.count({ prefix: "tasks:due/" })) === 0) return world.pause(10_000);
      await world.pause(1000);
    }
  }

  async #audit(): Promise<Snapshot> {
    const snapshot = await Snapshot.take(this.#store.kv);
    this.#note("audit");
    for (const problem of snapshot.audit(new Set(this.#cancelled.keys())))
      this.#problems.add(problem);
    return snapshot;
  }

  async #auditEnd(): Promise<void> {
    const end = await this.#audit();
    for (const receipt of end.under("tasks:due/").keys())
      this.#problems.add(`a job has not ended: ${receipt}`);
    const enqueued = end.under("enqueued/");
    for (const [name, isCommitted] of this.#committed)
      if (enqueued.has(name) !== isCommitted)
        this.#problems.add(`a writer has got the wrong outcome: ${name}`);
    for (const [name, isCancelled] of this.#cancelled)
      if (isCancelled && end.under("done/").has(name))
        this.#problems.add(`a cancelled job has committed: ${name}`);
    if (!isDeepStrictEqual(this.#watched, end.users))
      this.#problems.add("the map of the watch differs from the store");
    this.#events["job done"] = end.under("done/").size;
    this.#events["dead letter"] = end.deadLetters.length;
  }

  #write(from: Region, signal: AbortSignal): Promise<void> {
    const kv = this.#faults.open("writer", from);
    const writes = Object.entries(this.#writes(kv));
    return this.#repeat(signal, 300, async () => {
      const [name, write] = this.#pick(writes);
      try {
        await write();
        this.#note(name);
      } catch (error) {
        if (!hasCode(error, "not_unique")) throw error;
        this.#note("refused duplicate");
      }
    });
  }

  #writes(kv: QuorumKV): Record<string, () => Promise<unknown>> {
    const id = () => this.#pick(ids);
    const team = () => this.#pick(["red", "blue", "green"]);
    const user = (): User => ({ email: this.#pick(emails), team: team(), score: 0 });
    const change = (fields: Partial<User>) =>
      users(kv).update(id(), (old) => old && { ...old, ...fields, score: old.score + 1 });
    return {
      put: () => users(kv).put(id(), user()),
      "put with a TTL": () => users(kv).put(id(), user(), { ttl: this.#random.between(1, 4) }),
      "update of the email": () => change({ email: this.#pick(emails) }),
      "update of the team": () => change({ team: team() }),
      delete: () => users(kv).delete(id()),
      "put and enqueue": () => this.#enqueue(kv, (tx) => users(tx).put(id(), user())),
      "delete and enqueue": () => this.#enqueue(kv, (tx) => users(tx).delete(id())),
      "transfer and enqueue": () => this.#enqueue(kv, (tx) => this.#transfer(tx)),
      "two puts of one email": () => {
        const twin = { ...user(), email: `twin${++this.#names}` };
        return transact(kv, (tx) =>
          Promise.allSettled([users(tx).put(id(), twin), users(tx).put(id(), twin)]),
        );
      },
      "read-only transaction": async () => {
        const sum = await transact(kv, async (tx) => {
          let total = 0;
          for (const key of accounts) total += Number(await tx.get(key));
          return total;
        });
        if (sum !== 0) this.#problems.add(`a transaction has seen two revisions: sum ${sum}`);
      },
    };
  }

  async #transfer(tx: Tx): Promise<void> {
    const from = this.#pick(accounts);
    const to = this.#pick(accounts.filter((key) => key !== from));
    const [paying, paid] = await Promise.all([tx.get(from), tx.get(to)]);
    const amount = this.#random.between(1, 1000);
    tx.put(from, Number(paying) - amount);
    tx.put(to, Number(paid) + amount);
  }

  /** Enqueues a job in the transaction of other writes. */
  /** Deals the fates like a deck of cards, so that no run misses one by chance. */
  #nextFate(): Task["fate"] {
    if (this.#deck.length === 0) this.#deck = [...fates];
    return this.#deck.splice(this.#random.between(0, this.#deck.length - 1), 1)[0]!;
  }

  async #enqueue(kv: QuorumKV, write?: (tx: Tx) => Promise<unknown>) {
    const name = String(++this.#names);
    const delayMs = this.#pick([0, 0, 0, 4000]);
    const task = { name, fate: this.#nextFate(), earliestMs: this.#nowMs + delayMs };
    try {
      const id = await transact(kv, async (tx) => {
        const given = { ...task };
        const adding = tasks(tx).enqueue(given, { delay: `${delayMs}ms` });
        given.name = "changed after the call";
        const added = await adding;
        tx.increment(`enqueued/${name}`);
        await write?.(tx);
        return added!;
      });
      this.#committed.set(name, true);
      return { id, name };
    } catch (error) {
      if (error instanceof QuorumKVError && error.outcome === "unknown")
        this.#note("enqueue with an unknown outcome");
      else this.#committed.set(name, false);
      throw error;
    }
  }

  /** Runs single jobs, cancels jobs in any state, and retries dead letters. */
  #operate(signal: AbortSignal): Promise<unknown> {
    const kv = this.#faults.open("operator", "enam");
    const onError = (error: unknown) => this.#judge(error);
    const run = async () =>
      tasks(kv).run((await this.#enqueue(kv)).id, this.#handler("run", kv), { onError });
    const cancel = async () => {
      const { id, name } = await this.#enqueue(kv);
      await this.#store.world.pause(this.#random.between(0, 1000));
      this.#cancelled.set(name, false);
      if (!(await tasks(kv).cancel(id))) return void this.#cancelled.delete(name);
      this.#cancelled.set(name, true);
      this.#note("cancelled job");
    };
    const retry = async () => (await tasks(kv).retryAll()) > 0 && this.#note("retried letter");
    return Promise.all([run, cancel, retry].map((step) => this.#repeat(signal, 2000, step)));
  }

  #listen(signal: AbortSignal): Promise<void> {
    const kv = this.#faults.open("listener", this.#pick(replicas));
    return tasks(kv)
      .listen(this.#handler("listener", kv), {
        signal,
        concurrency: this.#pick([1, 3]),
        onError: (error) => this.#judge(error),
      })
      .catch((error: unknown) => void this.#problems.add(`a listener has ended: ${String(error)}`));
  }

  #drain(signal: AbortSignal): Promise<void> {
    const kv = this.#faults.open("drain", this.#pick(replicas));
    const options = { signal, onError: (error: unknown) => this.#judge(error) };
    return this.#repeat(signal, 2000, () =>
      tasks(kv).drain(this.#handler("drain", kv), {
        ...options,
        concurrency: this.#pick([1, 4]),
        maxTime: this.#pick(["300ms", "1m"]),
      }),
    );
  }

  #handler(role: string, kv: QuorumKV): Handler<Task> {
    const leadMs = Date.now() - this.#nowMs;
    const clock = leadMs === 0 ? "right" : leadMs > 0 ? "fast" : "slow";
    return async (job, signal) => {
      const { fate } = job.data;
      const isFirst = job.attempt === 1;
      this.#note(`job for a consumer with a ${clock} clock`);
      this.#note(
        `job for a ${role}${this.#events[`compacted for a ${role}`] ? " after compacted" : ""}`,
      );
      this.#checkDue(job);
      this.#running.set(job.id, signal);
      if (fate === "extends") {
        // The signal waits for an extension that is under way, which another consumer can overtake.
        this.#running.delete(job.id);
        const extended = await tasks(kv)
          .extend(job.receipt, "6s")
          .catch((error: unknown) => this.#judge(error));
        if (extended) this.#running.set(job.id, signal);
        if (extended)
          await this.#store.world.pause(jobTimeoutMs).then(() => this.#note("extended job"));
      }
      const isOverdue = fate === "overdue once" && isFirst;
      await this.#store.world.pause(isOverdue ? 2 * jobTimeoutMs : this.#random.between(0, 600));
      if (this.#running.get(job.id) === signal) this.#running.delete(job.id);
      if (isOverdue && signal.aborted) this.#note("overdue handler");
      if (fate === "throws" || (fate === "throws once" && isFirst)) throw new HandlerError();
      if (fate === "gives up") throw new NonRetryableError();
      return this.#effects(job);
    };
  }

  #checkDue({ id, data }: Job<Task>): void {
    if (this.#nowMs < data.earliestMs) this.#problems.add(`a job runs before its delay: ${id}`);
    if (this.#running.get(id)?.aborted === false)
      this.#problems.add(`a job runs again within its timeout: ${id}`);
  }

  /** Some jobs compete with the writers, so that their acknowledgements have conflicts. */
  #effects({ data }: Job<Task>): Effects {
    return async (tx) => {
      tx.increment(`done/${data.name}`);
      if (Number(data.name) % 4 === 0) await this.#transfer(tx);
    };
  }

  /** Uses each receipt after its timeout, when another consumer may have the job. */
  #claimAndDawdle(signal: AbortSignal): Promise<void> {
    const jobs = tasks(this.#faults.open("dawdler", "enam"));
    const finish = async (job: Job<Task>, acks: boolean): Promise<void> => {
      await this.#store.world.pause(jobTimeoutMs + this.#random.between(0, 4000));
      const isValid = acks
        ? await jobs.ack(job.receipt, this.#effects(job))
        : await jobs.fail(job.receipt, "late");
      if (!isValid) this.#note(acks ? "refused late ack" : "refused late fail");
    };
    const late: Promise<void>[] = [];
    return this.#repeat(signal, 1000, async () => {
      const job = await jobs.claim();
      if (job === null) return;
      this.#checkDue(job);
      late.push(finish(job, late.length % 2 === 0).catch((error: unknown) => this.#judge(error)));
    }).then(async () => void (await Promise.all(late)));
  }

  async #watch(signal: AbortSignal): Promise<void> {
    try {
      const kv = this.#faults.open("collection", "weur");
      for await (const all of users(kv).watch({ signal })) this.#watched = all;
    } catch (error) {
      if (!signal.aborted) this.#problems.add(`the watch has ended: ${String(error)}`);
    }
  }

  async #repeat(signal: AbortSignal, maxPauseMs: number, step: () => Promise<unknown>) {
    while (!signal.aborted) {
      await step().catch((error: unknown) => this.#judge(error));
      await this.#store.world.pause(this.#random.between(1, maxPauseMs));
    }
  }

  /** Accepts only the errors that the faults explain. */
  #judge(error: unknown): void {
    if (error instanceof HandlerError) this.#note("throwing handler");
    else if (error instanceof NonRetryableError) this.#note("failure without a retry");
    else if (hasCode(error, "job_timeout")) this.#note("job_timeout");
    else if (error instanceof QuorumKVError && error.retryable) this.#note(`error ${error.code}`);
    else this.#problems.add(`an unexpected error: ${String(error)}`);
  }

  get #nowMs(): number {
    return this.#store.world.agenda.nowMs;
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.between(0, choices.length - 1)]!;
  }

  #note(event: string): void {
    this.#events[event] = (this.#events[event] ?? 0) + 1;
  }
}
