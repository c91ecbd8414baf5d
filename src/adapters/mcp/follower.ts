/** Passes the events of a running MCP request to a client that has reconnected. */
import { type QuorumKV, QuorumKVError } from "../../client/index.ts";
import { toType } from "../../client/value.ts";
import { currentWindow, isWorker, startUnref, type Timer } from "./watch-window.ts";

export interface StoredEvent {
  readonly key: string;
  readonly revision: number;
  readonly message: object;
}

export interface FollowedStream {
  /** The prefix of the keys of its events. */
  readonly prefix: string;
  /** The revision up to which the client has its events. */
  readonly revision: number;
  /** The time without events after which the request is given up. */
  readonly idleMs: number;
  /** True for the events that this server stores, and passes to `deliverLocal` itself. */
  readonly isLocal: (key: string) => boolean;
  /** Reads the events after a revision, and the revision that the result shows. */
  readonly readAfter: (
    revision: number,
  ) => Promise<{ readonly events: readonly StoredEvent[]; readonly revision: number }>;
  readonly send: (event: StoredEvent) => Promise<void>;
}

/** A response of JSON-RPC is the last event of a request. */
export const isResponse = (message: object): boolean => "result" in message || "error" in message;

/** The interval in which a follower checks whether it is over, in ms. */
const checkMs = 1000;

/** The longest wait of a stored event for a client that does not read, in ms. */
const maxSendMs = 2000;

/**
 * In a Worker, the watch and the timer of a follower belong to the request that has created it, and end with that. So
 * the public methods, which other requests call, change only data there.
 */
export class Follower {
  readonly #kv: QuorumKV;
  readonly #stream: FollowedStream;
  readonly #stop = new AbortController();
  /** The key of the last event. The retry of a write stores an event twice under the same key. */
  #lastKey: string | undefined;
  /** The revision up to which the events of other servers have been delivered. */
  #revision: number;
  /** The time at which the follower stops without a further event; 0 once it is stopped. */
  #endMs: number;
  /** True while an event has waited too long for the client. */
  #isBlocked = false;

  constructor(kv: QuorumKV, stream: FollowedStream) {
    this.#kv = kv;
    this.#stream = stream;
    this.#revision = stream.revision;
    this.#endMs = Date.now() + stream.idleMs;
    this.#check();
    this.#follow().catch((error: unknown) => this.#fail(error));
  }

  /** True after the response, `idleMs` without events, `stop()`, or an error. */
  get isOver(): boolean {
    return Date.now() >= this.#endMs;
  }

  stop(): void {
    this.#endMs = 0;
    if (!isWorker()) this.#stop.abort();
  }

  /** Delivers an event that this server has stored. A client that is gone must not fail or stop that request. */
  async deliverLocal(event: StoredEvent): Promise<void> {
    const delivered = this.#deliver(event);
    if (this.#isBlocked) return;
    let timer!: Timer;
    const late = new Promise<boolean>((resolve) => (timer = setTimeout(resolve, maxSendMs, true)));
    this.#isBlocked = (await Promise.race([delivered, late])) === true;
    clearTimeout(timer);
  }

  async #deliver(event: StoredEvent): Promise<void> {
    if (this.isOver || event.key === this.#lastKey) return;
    this.#lastKey = event.key;
    this.#endMs = Date.now() + this.#stream.idleMs;
    await this.#stream.send(event).catch((error: unknown) => this.#fail(error));
    this.#isBlocked = false;
    if (isResponse(event.message)) this.stop();
  }

  #check(): void {
    if (this.isOver) this.#stop.abort();
    else startUnref(() => this.#check(), checkMs);
  }

  async #follow(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const window = currentWindow();
      const end = new AbortController();
      const close = (): void => end.abort();
      signal.addEventListener("abort", close);
      window?.onClose(close);
      await this.#watch(end.signal).finally(() => signal.removeEventListener("abort", close));
      if (!signal.aborted && end.signal.aborted) await window?.over;
    }
  }

  /** Delivers the events of other servers until the signal aborts, or the watch must begin again. */
  async #watch(signal: AbortSignal): Promise<void> {
    const { prefix, isLocal, readAfter } = this.#stream;
    try {
      for await (const change of this.#kv.watch({ prefix, from: this.#revision, signal })) {
        const { type, key, revision, value } = change;
        this.#revision = revision;
        if (type !== "put" || isLocal(key)) continue;
        // A watch omits long values.
        const json = typeof value === "string" ? value : await this.#kv.get(key);
        await this.#deliver({
          key,
          revision,
          message: toType(json ?? "{}", "json", key) as object,
        });
      }
    } catch (error) {
      if (error === signal.reason) return;
      if (!(error instanceof QuorumKVError && error.code === "compacted")) throw error;
      const { events, revision } = await readAfter(this.#revision);
      for (const event of events) if (!isLocal(event.key)) await this.#deliver(event);
      this.#revision = revision;
    }
  }

  #fail(error: unknown): void {
    if (this.isOver) return;
    this.stop();
    // The SDK has no way to report an error after a replay.
    console.error("quorumkv: an MCP client gets no more events of its request:", error);
  }
}
