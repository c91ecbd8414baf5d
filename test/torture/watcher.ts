import type { Random } from "../../src/raft/random.ts";
import { EventSource } from "../support/clients/event-source.ts";
import type { WatchHistory } from "./watch-check.ts";

/** Replicas send a keep-alive every ten seconds. */
const patienceMs = 12_000;

/**
 * Watches all changes from the first revision on. It changes from one process to another when a
 * connection ends, is silent, or at random, and is sometimes slow.
 */
export class TortureWatcher {
  readonly #name: string;
  readonly #random: Random;
  readonly #source: EventSource;
  readonly #restless: NodeJS.Timeout;

  /** @param urls of all processes: each serves the HTTP API. */
  constructor(name: string, namespace: string, urls: readonly string[], random: Random) {
    this.#name = name;
    this.#random = random;
    const nextUrl = (): string => {
      const url = urls[random.between(0, urls.length - 1)]!;
      return `${url}/v1/ns/${namespace}/watch?from=0`;
    };
    this.#source = new EventSource(nextUrl, {
      patienceMs,
      dawdle: () => this.#dawdle(),
      // After a pause there are more events than one response may hold.
      restMs: () => random.between(0, random.between(0, 2) === 0 ? 6000 : 100),
    });
    this.#restless = setInterval(() => {
      if (this.#random.between(0, 7) === 0) this.#source.drop();
    }, 1000);
    this.#source.start();
  }

  /** The last revision up to which it has received everything. */
  get revision(): number {
    return this.#source.revision;
  }

  /** The events that it has received so far. */
  get history(): WatchHistory {
    const { events, revision } = this.#source;
    return { name: this.#name, events: [...events], revision };
  }

  /** The number of its responses. */
  get visits(): number {
    return this.#source.visits.filter(({ status }) => status === 200).length;
  }

  get isCompacted(): boolean {
    return this.#source.isCompacted;
  }

  /** Stops watching, and returns the received events. */
  async end(): Promise<WatchHistory> {
    clearInterval(this.#restless);
    await this.#source.stop();
    return this.history;
  }

  async #dawdle(): Promise<void> {
    if (this.#random.between(0, 99) > 0) return;
    await new Promise((resolve) => setTimeout(resolve, this.#random.between(100, 1500)));
  }
}
