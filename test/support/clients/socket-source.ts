import type { ReceivedEvent } from "./event-source.ts";

/** A message on a WebSocket of `GET …/watch`. */
type Message =
  | (ReceivedEvent & { readonly last: boolean })
  | { readonly type: "progress"; readonly revision: number }
  | { readonly type: "compacted"; readonly compact_revision: number };

/** A watch client on WebSockets. When one closes, it opens another after the last revision. */
export class SocketSource {
  readonly #url: string;
  readonly #events: ReceivedEvent[] = [];
  /** Events of a revision whose last event is still missing. */
  #part: ReceivedEvent[] = [];
  #revision = 0;
  #socket: WebSocket | null = null;
  #isOver = false;
  /** The close codes of its sockets. */
  readonly codes: number[] = [];

  /** @param url without `from`: it begins with the first revision. */
  constructor(url: string) {
    this.#url = url.replace(/^http/, "ws");
  }

  /** The events of all complete revisions. */
  get events(): readonly ReceivedEvent[] {
    return this.#events;
  }

  /** The last revision up to which it has received everything. */
  get revision(): number {
    return this.#revision;
  }

  start(): this {
    this.#open();
    return this;
  }

  stop(): Promise<void> {
    this.#isOver = true;
    this.#socket?.close();
    return Promise.resolve();
  }

  #open(): void {
    if (this.#isOver) return;
    this.#part = [];
    const socket = new WebSocket(`${this.#url}&from=${this.#revision}`);
    this.#socket = socket;
    socket.addEventListener("message", ({ data }) => {
      if (socket === this.#socket) this.#take(JSON.parse(data as string) as Message);
    });
    socket.addEventListener("close", ({ code }) => {
      this.codes.push(code);
      setTimeout(() => this.#open(), 50);
    });
  }

  #take(message: Message): void {
    if (message.type === "compacted")
      throw new Error(`all up to ${message.compact_revision} is gone`);
    if (message.type === "progress") {
      this.#revision = message.revision;
      return;
    }
    const { last, ...event } = message;
    this.#part.push(event);
    if (!last) return;
    this.#events.push(...this.#part);
    this.#part = [];
    this.#revision = message.revision;
    if (this.#events.length % 10 === 0) this.#socket!.send(`{"ack":${message.revision}}`);
  }
}
