import type { EdgeBindings } from "../../src/base/bindings.ts";
import { QuorumKV, type QuorumKVOptions } from "../../src/client/index.ts";
import { app, lifetime } from "../edge/edge-under-test.ts";
import { RealStore } from "../support/edge/real-store.ts";

let count = 0;

/** A fault that ends the normal course of a request. */
export type Fault = "loseRequest" | "loseResponse" | "cutResponse" | Response;

/** A response whose connection ends before its body does. */
const cut = (response: Response): Response =>
  new Response(
    new ReadableStream({
      pull(controller) {
        controller.error(new TypeError("terminated"));
      },
    }),
    response,
  );

/** A client of the app with a real replica, in one process. */
export class ClientUnderTest {
  readonly store = new RealStore(`client-${count++}`);
  /** The faults of the next requests, in order. */
  readonly faults: (Fault | null)[] = [];
  /** Method, path and headers of all requests. */
  readonly requests: Request[] = [];
  readonly kv: QuorumKV;

  constructor(options: Partial<QuorumKVOptions> = {}) {
    this.kv = new QuorumKV({
      url: "http://store.test",
      namespace: this.store.namespace,
      fetch: this.fetch,
      ...options,
    });
  }

  readonly fetch = async (url: string, init?: RequestInit): Promise<Response> => {
    const request = new Request(url, init);
    this.requests.push(request.clone());
    const fault = this.faults.shift() ?? null;
    if (fault === "loseRequest") throw new TypeError("fetch failed");
    if (fault instanceof Response) return fault;
    const env = this.store.env as object as EdgeBindings;
    const response = await app.fetch(request, env, lifetime);
    if (fault === "loseResponse") throw new TypeError("fetch failed");
    return fault === "cutResponse" ? cut(response) : response;
  };
}
