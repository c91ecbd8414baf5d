import { expect } from "vitest";
import type { EdgeBindings } from "../../../src/base/bindings.ts";
import { app, lifetime } from "../edge-under-test.ts";
import { NamespacesUnderTest, newName } from "../namespaces/namespaces-under-test.ts";

interface Sent {
  readonly body?: RequestInit["body"] | object;
  readonly headers?: Readonly<Record<string, string>>;
}

export interface KvError {
  readonly code: number;
  readonly message: string;
  readonly outcome: string;
}

/** The REST API of Workers KV on real replicas, with a namespace that the first write creates. */
export class KvUnderTest {
  readonly namespace = newName("kv-");
  readonly store: NamespacesUnderTest;

  constructor(vars: Partial<EdgeBindings> = {}) {
    this.store = new NamespacesUnderTest(vars);
  }

  /** Sends a request to a path below that of the namespaces. An array or plain object is sent as JSON. */
  async fetch(method: string, path: string, { body, headers = {} }: Sent = {}): Promise<Response> {
    const isJson = Array.isArray(body) || Object.getPrototypeOf(body ?? 0) === Object.prototype;
    const sent = (isJson ? JSON.stringify(body) : body) as RequestInit["body"];
    const init = { method, headers, body: sent ?? null, duplex: "half" } as RequestInit;
    const url = `/client/v4/accounts/any/storage/kv/namespaces${path}`;
    return app.request(url, init, this.store.env, lifetime);
  }

  /** Sends a request to a path below the namespace. */
  send(method: string, path: string, sent?: Sent): Promise<Response> {
    return this.fetch(method, `/${this.namespace}${path}`, sent);
  }

  /** Sends a request of the native API to a path below the namespace. */
  native(method: string, path: string, body?: string, headers?: Sent["headers"]) {
    return this.store.send(method, `/${this.namespace}${path}`, body ?? null, headers);
  }
}

/** A body in pieces that ends with a large rest. `isRead` shows whether a request has read all of it. */
export function longBody(start: string) {
  const chunks = [start, ...Array.from({ length: 50 }, () => "x".repeat(65_536))];
  const sent = { isRead: false, body: new ReadableStream<Uint8Array>() };
  sent.body = new ReadableStream({
    pull(controller) {
      const chunk = chunks.shift();
      if (chunk !== undefined) return controller.enqueue(new TextEncoder().encode(chunk));
      sent.isRead = true;
      controller.close();
    },
  });
  return sent;
}

/** Returns the result of a successful response. */
export async function resultIn<T = unknown>(response: Response): Promise<T> {
  return (await envelopeIn<T>(response)).result;
}

export async function envelopeIn<T = unknown>(response: Response) {
  const body = await response.json<{
    readonly result: T;
    readonly result_info?: Readonly<Record<string, unknown>>;
  }>();
  expect(response.status, JSON.stringify(body)).toBe(200);
  expect(response.headers.get("Content-Type")).toBe("application/json");
  expect(body).toMatchObject({ success: true, errors: [], messages: [] });
  return body;
}

/** Returns the error of a response with its status. */
export async function errorIn(response: Response): Promise<KvError & { readonly status: number }> {
  const body = await response.json<{ readonly errors: readonly KvError[] }>();
  expect(response.headers.get("Content-Type")).toBe("application/json");
  expect(body).toMatchObject({ success: false, messages: [], result: null });
  expect(body.errors).toHaveLength(1);
  return { status: response.status, ...body.errors[0]! };
}
