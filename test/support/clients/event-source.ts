import { retryingFetch } from "./retrying-fetch.ts";
/** An event of `GET …/watch`. */
export interface ReceivedEvent {
  readonly type: "put" | "delete" | "expire";
  readonly key: string;
  readonly revision: number;
  readonly version?: number;
  readonly value?: string;
  readonly omitted?: true;
}

/** The replica that served a connection. */
export interface ConnectionInfo {
  readonly status: number;
  readonly servedBy: string | null;
}

interface Block {
  readonly event: string;
  readonly data: string;
  readonly id: string | null;
}

export interface EventSourceOptions {
  /** The longest silence of a connection before it is closed, in ms. */
  readonly patienceMs?: number;
  /** Delays the next read, as a slow reader does. */
  readonly dawdle?: () => Promise<void>;
  /** The pause before it reconnects, in ms. */
  readonly restMs?: () => number;
}

/**
 * A watch client that behaves like a browser's EventSource: whenever its connection ends, it
 * reconnects with the last event id. The server repeats everything after that id, so a partly
 * received revision is dropped.
 */
export class EventSource {
  readonly #nextUrl: () => string;
  readonly #patienceMs: number;
  readonly #dawdle: () => Promise<void>;
  readonly #restMs: () => number;
  readonly #events: ReceivedEvent[] = [];
  /** Events of a revision whose last event is still missing. */
  #part: ReceivedEvent[] = [];
  #lastId: string | null = null;
  /** The connections that were served. */
  readonly visits: ConnectionInfo[] = [];
  /** Set when the requested revisions were compacted; then it does not reconnect. */
  isCompacted = false;
  readonly #stop = new AbortController();
  #visiting = new AbortController();
  #done: Promise<void> = Promise.resolve();

  /** @param nextUrl the URL for each connection. */
  constructor(nextUrl: string | (() => string), options: EventSourceOptions = {}) {
    this.#nextUrl = typeof nextUrl === "string" ? () => nextUrl : nextUrl;
    this.#patienceMs = options.patienceMs ?? 60_000;
    this.#dawdle = options.dawdle ?? (() => Promise.resolve());
    this.#restMs = options.restMs ?? (() => 20);
  }

  /** The events of all complete revisions. */
  get events(): readonly ReceivedEvent[] {
    return this.#events;
  }

  /** The last revision up to which it has received everything. */
  get revision(): number {
    return Number(this.#lastId ?? 0);
  }

  start(): this {
    this.#done = this.#run();
    return this;
  }

  /** Closes its connection, and reconnects. */
  drop(): void {
    this.#visiting.abort();
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#done;
  }

  async #run(): Promise<void> {
    while (!this.#stop.signal.aborted && !this.isCompacted) {
      this.#part = [];
      try {
        await this.#visit();
      } catch {
        // The connection failed or broke, so it is tried again.
      }
      if (this.#stop.signal.aborted) break;
      await new Promise((resolve) => setTimeout(resolve, this.#restMs()));
    }
  }

  async #visit(): Promise<void> {
    this.#visiting = new AbortController();
    const signal = AbortSignal.any([this.#stop.signal, this.#visiting.signal]);
    const patience = setTimeout(() => this.drop(), this.#patienceMs);
    try {
      const headers = this.#lastId === null ? {} : { "Last-Event-ID": this.#lastId };
      const response = await fetch(this.#nextUrl(), { headers, signal });
      const { status } = response;
      this.visits.push({ status, servedBy: response.headers.get("KV-Served-By") });
      if (status === 410) this.isCompacted = true;
      if (response.ok) await this.#read(response.body!, () => patience.refresh());
      else await response.arrayBuffer();
    } finally {
      clearTimeout(patience);
    }
  }

  async #read(body: ReadableStream<Uint8Array>, refresh: () => void): Promise<void> {
    const decoder = new TextDecoder();
    let text = "";
    for await (const chunk of body) {
      refresh();
      const blocks = (text + decoder.decode(chunk, { stream: true })).split("\n\n");
      text = blocks.pop()!;
      for (const block of blocks) this.#take(parse(block));
      await this.#dawdle();
    }
  }

  #take({ event, data, id }: Block): void {
    if (event === "compacted") this.isCompacted = true;
    if (event !== "compacted" && event !== "progress" && data !== "") {
      this.#part.push(JSON.parse(data) as ReceivedEvent);
    }
    if (id === null) return;
    this.#events.push(...this.#part);
    this.#part = [];
    this.#lastId = id;
  }
}

function parse(block: string): Block {
  const fields = new Map(
    block.split("\n").map((line) => {
      const at = line.indexOf(": ");
      return [line.slice(0, at), line.slice(at + 2)];
    }),
  );
  const { event = "", data = "", id = null } = Object.fromEntries(fields) as Partial<Block>;
  return { event, data, id };
}

/** All events after a revision, read by long polls that do not wait. */
export async function historyAfter(url: string, revision: number): Promise<ReceivedEvent[]> {
  const separator = url.includes("?") ? "&" : "?";
  const told: ReceivedEvent[] = [];
  for (let at = revision; ;) {
    const response = await retryingFetch(`${url}${separator}from=${at}&wait=0s`);
    if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
    const polled = await response.json<{ events: ReceivedEvent[]; revision: number }>();
    told.push(...polled.events);
    if (polled.events.length === 0) return told;
    at = polled.revision;
  }
}
