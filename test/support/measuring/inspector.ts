/** A session with the inspector of a runtime (chromedevtools.github.io/devtools-protocol). */
export class Inspector {
  readonly #socket: WebSocket;
  readonly #waiting = new Map<number, (result: object) => void>();
  #count = 0;

  private constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.addEventListener("message", ({ data }) => {
      const { id, result } = JSON.parse(String(data)) as { id?: number; result?: object };
      if (id !== undefined) this.#waiting.get(id)?.(result ?? {});
    });
  }

  /** @param host that of the inspector, with its port. */
  static async open(host: string, worker?: string): Promise<Inspector> {
    const response = await fetch(`http://${host}/json`);
    const targets = await response.json<{ id: string; webSocketDebuggerUrl: string }[]>();
    const target = targets.find(({ id }) => worker === undefined || id.includes(worker));
    const socket = new WebSocket(target!.webSocketDebuggerUrl);
    await new Promise((resolve) => socket.addEventListener("open", resolve));
    return new Inspector(socket);
  }

  call<T extends object>(method: string, params: object = {}): Promise<T> {
    const id = ++this.#count;
    this.#socket.send(JSON.stringify({ id, method, params }));
    return new Promise((resolve) => this.#waiting.set(id, (result) => resolve(result as T)));
  }

  /** The memory that the isolate uses: its heap without garbage, and the buffers outside of it. */
  async memoryBytes(): Promise<number> {
    await this.call("HeapProfiler.collectGarbage");
    const { usedSize, embedderHeapUsedSize, backingStorageSize } =
      await this.call<Record<string, number>>("Runtime.getHeapUsage");
    return usedSize! + embedderHeapUsedSize! + backingStorageSize!;
  }

  close(): void {
    this.#socket.close();
  }
}
