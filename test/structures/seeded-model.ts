/** The application of the seeded test, and the audit of its keys. */
import { hash } from "node:crypto";
import { z } from "zod";
import type { ListEntry, QuorumKV } from "../../src/client/index.ts";
import { collection } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";

const User = z.object({ email: z.string(), team: z.string(), score: z.number() });
export type User = z.infer<typeof User>;

export const users = collection("users", User, {
  unique: { email: (user) => user.email },
  index: { team: (user) => user.team },
});

const Task = z.object({
  /** Names the counters `enqueued/NAME` and `done/NAME`. */
  name: z.string(),
  /** The behaviour of the handler. */
  fate: z.enum(["returns", "throws once", "throws", "overdue once", "extends", "gives up"]),
  /** The true time before which no consumer may get the job. */
  earliestMs: z.number(),
});
export type Task = z.infer<typeof Task>;

export const jobTimeoutMs = 3000;
const retries = ["500ms", "1s", "1s"];
export const tasks = queue("tasks", Task, { timeout: `${jobTimeoutMs}ms`, retries });

/** Transfers keep the sum of these keys at 0. */
export const accounts = ["accounts/a", "accounts/b", "accounts/c"];

/** All keys of the namespace at one revision. */
export class Snapshot {
  readonly #keys: readonly ListEntry[];

  constructor(keys: readonly ListEntry[]) {
    this.#keys = keys;
  }

  static async take(kv: QuorumKV): Promise<Snapshot> {
    // The ballast of a compaction sorts after the end.
    const page = await kv.list({ end: "~", values: true, consistency: "linearizable" });
    if (!page.list_complete) throw new Error("an audit needs all keys in one page");
    return new Snapshot(page.keys);
  }

  /** Returns the keys with a prefix, by the rest of their names. */
  under(prefix: string): Map<string, ListEntry> {
    const keys = this.#keys.filter(({ name }) => name.startsWith(prefix));
    return new Map(keys.map((key) => [key.name.slice(prefix.length), key]));
  }

  get users(): Map<string, User> {
    return new Map([...this.under("users/")].map(([id, { value }]) => [id, JSON.parse(value)]));
  }

  /** Returns the broken invariants. The audit knows the stored keys from the manual, and uses no code of src/structures. */
  audit(cancelled: ReadonlySet<string>): string[] {
    const known =
      /^(?:a$|accounts\/|done\/|enqueued\/|users\/|users:(?:unique\/|index\/|indexes$)|tasks:(?:due|data|dead)\/)/;
    const strays = this.#keys.filter(({ name }) => !known.test(name));
    const sum = [...this.under("accounts/").values()].reduce((all, { value }) => all + +value, 0);
    return [
      ...strays.map(({ name }) => `a key is left behind: ${name}`),
      ...(sum === 0 ? [] : [`a transfer has lost an update: the sum is ${sum}`]),
      ...this.#auditIndexes(),
      ...this.#auditJobs(cancelled),
    ];
  }

  *#auditIndexes(): Generator<string> {
    const entries = this.under("users:");
    entries.delete("indexes");
    const owners = new Map<string, string>();
    for (const [id, record] of this.under("users/")) {
      const { email, team } = JSON.parse(record.value) as User;
      if (owners.has(email)) yield `a unique value has two records: ${owners.get(email)}, ${id}`;
      owners.set(email, id);
      const unique = `unique/email/${hash("sha256", `s${email} `)}`;
      for (const name of [unique, `index/team/s${team} ${id}`]) {
        const entry = entries.get(name);
        if (entry?.value !== id) yield `a record lacks its entry: ${id}, ${name}`;
        else if (entry.expiration !== record.expiration)
          yield `an entry does not expire with its record: ${id}, ${name}`;
        entries.delete(name);
      }
    }
    for (const name of entries.keys()) yield `an entry has no record: ${name}`;
  }

  /** @param cancelled the names of the jobs that a `cancel` may have deleted. */
  *#auditJobs(cancelled: ReadonlySet<string>): Generator<string> {
    const data = this.under("tasks:data/");
    const due = [...this.under("tasks:due/").keys()].map((receipt) => receipt.split("/")[2]!);
    for (const id of new Set([...due, ...data.keys()])) {
      const count = due.filter((each) => each === id).length;
      if (count !== 1) yield `a job has ${count} due keys: ${id}`;
      if (!data.has(id)) yield `a due key has no job: ${id}`;
    }
    const places = [
      ...[...data.values()].map(({ value }) => (JSON.parse(value) as Task).name),
      ...this.deadLetters.map(({ name }) => name),
      ...[...this.under("done/")].flatMap(([name, { value }]) => Array<string>(+value).fill(name)),
    ];
    const enqueued = this.under("enqueued/");
    for (const name of new Set([...places, ...enqueued.keys()])) {
      const commits = enqueued.get(name)?.value ?? "0";
      if (commits !== "1") yield `the transaction of a job has committed ${commits} times: ${name}`;
      const count = places.filter((each) => each === name).length;
      if (count === 0 && cancelled.has(name)) continue;
      if (count !== 1) yield `a job is waiting, done or dead ${count} times: ${name}`;
    }
  }

  get deadLetters(): Task[] {
    const letters = [...this.under("tasks:dead/").values()];
    return letters.map(({ value }) => (JSON.parse(value) as { data: Task }).data);
  }
}
