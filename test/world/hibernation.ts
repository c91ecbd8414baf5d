import type { AutoResponse } from "./globals.ts";
import type { SimulatedObject } from "./object.ts";
import type { SimulatedSocket } from "./socket.ts";

const normalClosure = 1000;

/** The WebSockets that an object has accepted. The object keeps them after an eviction, but not after a crash. */
export class HibernatingSockets {
  /** The platform answers this message without starting the object. */
  autoResponse: AutoResponse | null = null;
  /** True if a crash leaves the sockets open. They still get the automatic response, but reach no instance. */
  staysOpen = false;
  readonly #object: SimulatedObject;
  #sockets: SimulatedSocket[] = [];

  constructor(object: SimulatedObject) {
    this.#object = object;
  }

  get open(): SimulatedSocket[] {
    this.#sockets = this.#sockets.filter(({ readyState }) => readyState === 1);
    return [...this.#sockets];
  }

  /** The open sockets apart from those for position checks (H9). */
  get watches(): SimulatedSocket[] {
    return this.open.filter(
      (socket) => !Object.hasOwn(socket.deserializeAttachment() ?? {}, "isForPosition"),
    );
  }

  accept(socket: SimulatedSocket): void {
    this.#sockets.push(socket);
    socket.host = {
      gate: () => this.#object.survivesFlush(),
      receive: (data) => this.#receive(socket, data),
    };
  }

  crash(): void {
    for (const socket of this.#sockets.splice(0)) {
      if (this.staysOpen) this.#orphan(socket);
      else socket.close();
    }
  }

  #orphan(socket: SimulatedSocket): void {
    socket.host = {
      gate: () => Promise.resolve(true),
      receive: (data) => {
        if (data === this.autoResponse?.request) socket.send(this.autoResponse.response);
      },
    };
  }

  #receive(socket: SimulatedSocket, data: string | null): void {
    if (data === this.autoResponse?.request) return socket.send(this.autoResponse.response);
    if (data !== null) this.#object.counts.messages++;
    const webSocket = socket as unknown as WebSocket;
    this.#object.notify((replica) =>
      data === null
        ? replica.webSocketClose(webSocket, normalClosure)
        : replica.webSocketMessage(webSocket, data),
    );
  }
}
