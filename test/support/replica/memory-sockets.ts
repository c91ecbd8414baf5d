/** WebSockets of the platform, in memory. */

class MemorySocket extends EventTarget {
  readyState: number = WebSocket.OPEN;
  peer!: MemorySocket;
  #attachment: unknown = null;
  /** Events from before `accept`. */
  #waiting: Event[] | null = [];

  accept(): void {
    for (const event of this.#waiting ?? []) queueMicrotask(() => this.dispatchEvent(event));
    this.#waiting = null;
  }

  send(data: string): void {
    if (this.readyState !== WebSocket.OPEN) throw new TypeError("the socket is closed");
    this.peer.#deliver(new MessageEvent("message", { data }));
  }

  close(code = 1005, reason = ""): void {
    if (this.readyState !== WebSocket.OPEN) return;
    this.readyState = WebSocket.CLOSING;
    this.peer.#deliver(new CloseEvent("close", { code, reason }));
  }

  serializeAttachment(value: unknown): void {
    this.#attachment = structuredClone(value);
  }

  deserializeAttachment(): unknown {
    return this.#attachment;
  }

  #deliver(event: Event): void {
    if (this.#waiting === null) queueMicrotask(() => this.dispatchEvent(event));
    else this.#waiting.push(event);
  }
}

class MemorySocketPair {
  readonly 0 = new MemorySocket();
  readonly 1 = new MemorySocket();

  constructor() {
    this[0].peer = this[1];
    this[1].peer = this[0];
  }
}

class RequestResponsePair {
  readonly request: string;
  readonly response: string;

  constructor(request: string, response: string) {
    this.request = request;
    this.response = response;
  }
}

Object.assign(globalThis, {
  WebSocketPair: MemorySocketPair,
  WebSocketRequestResponsePair: RequestResponsePair,
});

/** The handlers of a Durable Object for the events of its sockets. */
interface SocketHandlers {
  readonly onMessage: (socket: WebSocket, message: string) => void;
  readonly onClose: (socket: WebSocket, code: number) => void;
}

/** As much of the state of a Durable Object as its watches use. */
export function stateWithSockets({ onMessage, onClose }: SocketHandlers): DurableObjectState {
  const sockets = new Set<WebSocket>();
  let automatic = new RequestResponsePair("", "");
  const acceptWebSocket = (socket: WebSocket): void => {
    sockets.add(socket);
    socket.addEventListener("message", ({ data }) => {
      if (socket.readyState !== WebSocket.OPEN) return;
      if (data === automatic.request) socket.send(automatic.response);
      else onMessage(socket, data as string);
    });
    socket.addEventListener("close", ({ code }) => {
      onClose(socket, code);
      sockets.delete(socket);
    });
    socket.accept();
  };
  return {
    acceptWebSocket,
    // The platform lists the newest first.
    getWebSockets: () => [...sockets].toReversed(),
    setWebSocketAutoResponse: (pair: RequestResponsePair) => (automatic = pair),
  } as object as DurableObjectState;
}
