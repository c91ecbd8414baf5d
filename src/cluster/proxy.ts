import { connect, createServer, type Server, type Socket } from "node:net";
import { ResponseTracker } from "./response-tracker.ts";

/** Less than the 15 s after which workerd closes a connection without a request. */
const maxIdleMs = 10_000;

/**
 * Creates the server that clients of a local cluster connect to. It forwards their bytes to workerd,
 * which closes idle connections without an announcement: a client that sends its next request at that
 * moment would get ECONNRESET. This server keeps such connections and continues them with a new one to
 * workerd.
 *
 * @param runtimePort resolves to the port of workerd. Requests wait for it.
 */
export const createProxy = (runtimePort: Promise<number>): Server =>
  createServer({ noDelay: true }, (client) => {
    client.pause();
    // The event `close` follows.
    client.on("error", () => {});
    void runtimePort.then((port) => new ProxiedConnection(client, port));
  });

/** Ends before the header Accept-Language of a request whose first headers are spelled `host` and `connection`. */
const nodeRequest =
  /^[A-Z]+ \S+ HTTP\/1\.1\r\nhost: .+\r\nconnection: (?:.+\r\n)+?(?=[Aa]ccept-[Ll]anguage:)/;

/**
 * Node's `fetch` sends only headers that a web page can send too, but it spells `Host` in lower case, which a page cannot
 * choose. workerd hides the spelling. So this renames the header for which browser-hosts.ts would refuse the request.
 * Another proxy can change the spelling, so the order counts too: browsers that let a page choose its User-Agent send
 * `Connection` later.
 */
function markNodeRequest(chunk: Buffer): void {
  const [before] = nodeRequest.exec(chunk.toString("latin1", 0, 16_384)) ?? [];
  if (before !== undefined) chunk.write("x-node-language", before.length, "latin1");
}

class ProxiedConnection {
  readonly #client: Socket;
  readonly #port: number;
  readonly #responses = new ResponseTracker();
  /** The present connection to workerd; null while the client's connection is idle. */
  #runtime: Socket | null = null;
  #lastUseMs = 0;

  constructor(client: Socket, port: number) {
    this.#client = client;
    this.#port = port;
    client.on("data", (chunk: Buffer) => this.#send(chunk));
    client.on("drain", () => this.#runtime?.resume());
    // workerd aborts a request at once only after a reset.
    client.on("close", () => this.#runtime?.resetAndDestroy());
    client.resume();
  }

  #send(chunk: Buffer): void {
    const nowMs = Date.now();
    if (this.#responses.isIdle && nowMs - this.#lastUseMs > maxIdleMs) {
      this.#runtime?.destroy();
      this.#runtime = null;
    }
    this.#lastUseMs = nowMs;
    if (this.#responses.isIdle) markNodeRequest(chunk);
    this.#responses.onRequest(chunk);
    this.#runtime ??= this.#connect();
    if (!this.#runtime.write(chunk)) this.#client.pause();
  }

  #connect(): Socket {
    const runtime = connect({ port: this.#port, host: "127.0.0.1", noDelay: true });
    const isCurrent = (): boolean => this.#runtime === runtime;
    runtime.on("data", (chunk: Buffer) => {
      this.#lastUseMs = Date.now();
      this.#responses.onResponse(chunk);
      if (!this.#client.write(chunk)) runtime.pause();
    });
    runtime.on("drain", () => this.#client.resume());
    runtime.on("error", () => {
      if (isCurrent() && !this.#responses.isIdle) this.#client.resetAndDestroy();
    });
    runtime.on("close", () => {
      if (!isCurrent()) return;
      this.#runtime = null;
      if (!this.#responses.isIdle) this.#client.destroySoon();
    });
    return runtime;
  }
}
