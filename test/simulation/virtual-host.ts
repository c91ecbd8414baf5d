import { hash } from "node:crypto";
import type { Random } from "../../src/raft/random.ts";
import type { Scheduler, ScheduledEvent } from "./scheduler.ts";

/**
 * Replaces the time, timers and randomness of the edge by those of a simulation. The edge uses a
 * Worker's globals, so they are replaced while a simulation runs; no other code runs then.
 */
export class VirtualHost {
  readonly #scheduler: Scheduler;
  readonly #random: Random;
  readonly #idPrefix: string;
  #ids = 0;
  /** The last result of `crypto.randomUUID`. */
  newestId = "";

  /** @param idPrefix begins each result of `crypto.randomUUID`. */
  constructor(scheduler: Scheduler, random: Random, idPrefix = "r") {
    this.#scheduler = scheduler;
    this.#random = random;
    this.#idPrefix = idPrefix;
  }

  /** Replaces the globals. Returns how to restore them. */
  install(): () => void {
    const restores = [
      replace(Date, "now", () => this.#scheduler.nowMs),
      replace(Math, "random", () => this.#random.between(0, 999_999) / 1_000_000),
      replace(globalThis, "setTimeout", ((work: () => void, ms = 0) =>
        this.#scheduler.after(ms, work)) as never),
      replace(globalThis, "clearTimeout", ((planned?: ScheduledEvent) => {
        if (planned !== undefined) planned.isCancelled = true;
      }) as never),
      replace(AbortSignal, "timeout", (ms) => this.#timeout(ms)),
      replace(crypto, "randomUUID", () => {
        this.newestId = `${this.#idPrefix}${++this.#ids}`;
        return this.newestId;
      }),
      replace(crypto, "getRandomValues", ((numbers: Uint32Array) =>
        numbers.map(() => this.#random.between(0, 2 ** 32 - 1))) as never),
      // The edge logs each step of a placement, which the trace shows too.
      replace(console, "log", () => {}),
      // The edge logs the calls that the simulator lets fail.
      replace(console, "warn", () => {}),
      // The original computes in another thread, for which the virtual time does not wait.
      replace(crypto.subtle, "digest", async (_, data) => digestOf(data)),
    ];
    return () => {
      for (const restore of restores) restore();
    };
  }

  #timeout(ms: number): AbortSignal {
    const controller = new AbortController();
    this.#scheduler.after(ms, () =>
      controller.abort(new DOMException("timed out", "TimeoutError")),
    );
    return controller.signal;
  }
}

const digestOf = (data: BufferSource): ArrayBuffer =>
  Uint8Array.from(hash("sha256", data as Uint8Array, "buffer")).buffer;

function replace<T extends object, Name extends keyof T>(
  owner: T,
  name: Name,
  value: T[Name],
): () => void {
  const original = Object.getOwnPropertyDescriptor(owner, name);
  Object.defineProperty(owner, name, { value, configurable: true, writable: true });
  return () => {
    if (original === undefined) Reflect.deleteProperty(owner, name);
    else Object.defineProperty(owner, name, original);
  };
}
