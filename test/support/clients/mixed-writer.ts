import { eventually } from "../eventually.ts";
import type { ReceivedEvent } from "./event-source.ts";
import { type StoreResponse, type StoreClient, isWritten } from "./store-client.ts";

/** A write and its outcome. */
export interface WriteAttempt {
  /** The new values of the keys, null for a deleted one. */
  readonly changes: ReadonlyMap<string, string | null>;
  /** The revision of the write; null when its outcome is unknown. */
  readonly revision: number | null;
}

/**
 * Changes the keys under a prefix by puts, deletes and transactions on several keys, and also
 * writes other keys. No value is written twice.
 */
export class MixedWriter {
  /** All attempts that took effect, or may have. */
  readonly attempts: WriteAttempt[] = [];
  readonly #client: StoreClient;
  readonly #name: string;
  readonly #prefix: string;
  readonly #stop = new AbortController();
  #done: Promise<void> = Promise.resolve();
  #count = 0;
  #acknowledged = 0;

  constructor(client: StoreClient, name: string, prefix: string) {
    this.#client = client;
    this.#name = name;
    this.#prefix = prefix;
  }

  start(): this {
    this.#done = this.#run();
    return this;
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#done;
  }

  /** Waits until this many more changes are acknowledged. */
  async progress(count: number): Promise<void> {
    const target = this.#acknowledged + count;
    await eventually(`${count} more changes`, () => this.#acknowledged >= target);
  }

  async #run(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const n = ++this.#count;
      const key = `${this.#prefix}${this.#name}-${n % 5}`;
      const value = `${this.#name} ${n}`;
      // A lost connection, with an unknown outcome.
      const lost: StoreResponse = { status: 0, body: "", headers: new Headers() };
      const [changes, sent] = this.#draw(n, key, value);
      this.#note(changes, await sent.catch(() => lost));
    }
  }

  #draw(
    n: number,
    key: string,
    value: string,
  ): [Map<string, string | null>, Promise<StoreResponse>] {
    switch (n % 6) {
      case 0:
        return [new Map([[key, null]]), this.#client.delete(key)];
      case 1:
      case 2: {
        const keys = ["x", "y", "z"].map((end) => `${this.#prefix}${end}`);
        const then: object[] = keys.map((each) => ({ op: "put", key: each, value }));
        then.push({ op: "put", key: `beside/${this.#name}`, value });
        const changes = new Map(keys.map((each) => [each, value]));
        return [changes, this.#client.send("POST", "/txn", JSON.stringify({ then }))];
      }
      case 3:
        return [new Map(), this.#client.put(`beside/${this.#name}`, value)];
      default:
        return [new Map([[key, value]]), this.#client.put(key, value)];
    }
  }

  #note(changes: ReadonlyMap<string, string | null>, answer: StoreResponse): void {
    const { status, body, headers } = answer;
    if (isWritten(answer) || status === 204) {
      this.#acknowledged++;
      const hasChanged = headers.get("KV-Deleted") !== "0";
      const revision = Number(headers.get("KV-Revision"));
      if (hasChanged) this.attempts.push({ changes, revision });
      return;
    }
    const { outcome } = (status === 0 ? {} : JSON.parse(body)) as { readonly outcome?: string };
    if (outcome !== "not_applied") this.attempts.push({ changes, revision: null });
  }
}

/**
 * Checks the events of a prefix against the attempts of all writers. Each acknowledged change is
 * there once, complete, at its revision; one with an unknown outcome at most once; and nothing
 * else. Returns the first error, or null.
 */
export function findWatchError(
  history: readonly ReceivedEvent[],
  attempts: readonly WriteAttempt[],
): string | null {
  const byRevision = Map.groupBy(history, ({ revision }) => revision);
  const revisions = history.map(({ revision }) => revision);
  const falls = revisions.findIndex((revision, i) => i > 0 && revision < revisions[i - 1]!);
  if (falls !== -1) return `revision ${revisions[falls]} comes after ${revisions[falls - 1]}`;
  const acknowledged = new Map<number, WriteAttempt>();
  for (const attempt of attempts) {
    if (attempt.revision === null || attempt.changes.size === 0) continue;
    if (acknowledged.has(attempt.revision)) return `revision ${attempt.revision} was told twice`;
    acknowledged.set(attempt.revision, attempt);
  }
  for (const [revision, { changes }] of acknowledged) {
    const told = linesOf(byRevision.get(revision) ?? []);
    const expected = linesOf([...changes]);
    if (told !== expected) return `revision ${revision} is "${told}", not "${expected}"`;
  }
  const unknown = attempts.filter(({ revision }) => revision === null);
  const open = new Map(unknown.map((attempt) => [linesOf([...attempt.changes]), attempt]));
  for (const [revision, events] of byRevision) {
    if (acknowledged.has(revision)) continue;
    const told = linesOf(events);
    if (!open.has(told)) return `nobody asked for revision ${revision}, "${told}"`;
    // Two deletes of a key look alike.
    if (events.some(({ type }) => type === "put")) open.delete(told);
  }
  return null;
}

type Line = ReceivedEvent | readonly [key: string, value: string | null];

const linesOf = (changes: readonly Line[]): string =>
  changes
    .map((change) => {
      if (!("type" in change)) return `${change[0]}=${change[1] ?? "nothing"}`;
      return `${change.key}=${change.type === "put" ? change.value : "nothing"}`;
    })
    .toSorted()
    .join(" ");
