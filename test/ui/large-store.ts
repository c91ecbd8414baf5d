import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { app, lifetime } from "../edge/edge-under-test.ts";
import { RealStore } from "../support/edge/real-store.ts";

/** The Worker behind a loopback server, with one replica in memory for each namespace. Far cheaper than workerd. */
export class LargeStore {
  /** The namespaces whose replica does not respond. */
  readonly down = new Set<string>();
  readonly #stores = new Map<string, RealStore>();
  readonly #env = {
    ...new RealStore("unused").env,
    REPLICA: { idFromName: (name: string) => name, get: (name: string) => this.#objectOf(name) },
  };
  readonly #server = createServer((request, response) => {
    const serve = async (): Promise<void> => {
      const body = await buffer(request);
      const result = await this.fetch(request.url!, {
        method: request.method!,
        headers: request.headers as Record<string, string>,
        body: body.length === 0 ? null : body,
      });
      response.writeHead(result.status, Object.fromEntries(result.headers)).flushHeaders();
      await pipeline(Readable.from(result.body ?? []), response);
    };
    // The browser ends watches by closing their connections.
    serve().catch(() => response.destroy());
  });

  #objectOf(name: string) {
    const namespace = name.split("/")[0]!;
    if (this.down.has(namespace))
      return { fetch: () => Promise.reject(new Error("Network connection lost.")) };
    const store = this.#stores.get(namespace) ?? new RealStore(namespace);
    this.#stores.set(namespace, store);
    return store.env.REPLICA.get(name);
  }

  async fetch(path: string, init: RequestInit): Promise<Response> {
    return app.fetch(new Request(`http://store.test${path}`, init), this.#env, lifetime);
  }

  /** Sends a request that must succeed to a path below `/v1/ns/`. */
  async send(method: string, path: string, body: string | Uint8Array | null = null): Promise<void> {
    const bytes = typeof body === "string" ? Buffer.from(body) : body;
    const response = await this.fetch(`/v1/ns/${path}`, { method, body: bytes });
    if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`);
  }

  /** Returns the URL of the store. */
  async listen(): Promise<string> {
    await new Promise<void>((resolve) => this.#server.listen(0, "127.0.0.1", resolve));
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  stop(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}
