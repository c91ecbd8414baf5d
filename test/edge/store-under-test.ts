import { afterEach, beforeEach, expect, vi } from "vitest";
import type { EdgeBindings } from "../../src/base/bindings.ts";
import { MemoryBucket } from "../support/edge/memory-bucket.ts";
import { RealStore } from "../support/edge/real-store.ts";
import { app, lifetime, problemIn } from "./edge-under-test.ts";

let count = 0;
const stores: RealStore[] = [];

/** The time at which each test begins. */
export const startMs = Date.UTC(2027, 0, 1);

/**
 * Lets the tests of a file control the clock, and fails a test if a request causes a fault of its
 * replica.
 */
export function onRealStores(): void {
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ["Date"], now: startMs });
  });
  afterEach(() => {
    vi.useRealTimers();
    expect(stores.splice(0).flatMap(({ faults }) => faults)).toEqual([]);
  });
}

/** The parts of a request besides its path. */
export interface Sent {
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array | ReadableStream<Uint8Array>;
  /** Aborts when the client disconnects. */
  readonly signal?: AbortSignal;
}

/** The app with a real replica that is a group of its own. */
export class StoreUnderTest {
  readonly store: RealStore;
  readonly bucket = new MemoryBucket();
  /** The same object for all requests, since the edge caches settings by it. */
  readonly env: EdgeBindings;

  /** @param voters see RealStore. */
  constructor(voters?: readonly string[]) {
    this.store = new RealStore(`store-${count++}`, voters);
    stores.push(this.store);
    this.env = { ...this.store.env, BACKUPS: this.bucket } as object as EdgeBindings;
  }

  /** Sends a request to a path below the namespace. */
  async send(
    method: string,
    path: string,
    { headers = {}, body, signal }: Sent = {},
  ): Promise<Response> {
    // A string as the body would set a Content-Type.
    const bytes = typeof body === "string" ? new TextEncoder().encode(body) : body;
    const carried = bytes === undefined ? {} : { body: bytes, duplex: "half" };
    const init = { method, headers, signal, ...carried } as RequestInit;
    return app.request(`/v1/ns/${this.store.namespace}${path}`, init, this.env, lifetime);
  }

  put(key: string, value: string | Uint8Array = "value", headers: Sent["headers"] = {}) {
    return this.send("PUT", `/keys/${key}`, { body: value, headers });
  }

  get(key: string, headers: Sent["headers"] = {}): Promise<Response> {
    return this.send("GET", `/keys/${key}`, { headers });
  }

  delete(key: string, headers: Sent["headers"] = {}): Promise<Response> {
    return this.send("DELETE", `/keys/${key}`, { headers });
  }

  /** The value as text; null if the key has none. */
  async valueOf(key: string): Promise<string | null> {
    const response = await this.get(encodeURIComponent(key));
    if (response.status === 200) return response.text();
    expect((await problemIn(response)).code).toBe("key_not_found");
    return null;
  }

  transact(body: unknown, headers: Sent["headers"] = {}): Promise<Response> {
    return this.send("POST", "/txn", { body: JSON.stringify(body), headers });
  }

  /** The newest revision of the namespace. */
  async revision(): Promise<number> {
    const { revision } = await jsonIn<{ revision: number }>(await this.send("GET", "/keys?count"));
    return revision;
  }

  /** Moves the clock, also back. Then runs the alarm if it is due. */
  pass(ms: number, { alarm = true } = {}): void {
    vi.setSystemTime(Date.now() + ms);
    if (alarm) this.store.alarm();
  }
}

/** Reads the JSON of a successful response. */
export async function jsonIn<T = unknown>(response: Response): Promise<T> {
  const text = await response.text();
  expect(response.status, text).toBe(200);
  expect(response.headers.get("Content-Type")).toBe("application/json");
  expect(text.endsWith("\n")).toBe(true);
  return JSON.parse(text) as T;
}

/** Adds short titles to the rows of a table whose first cells are long. */
export const titled = <Row extends readonly unknown[]>(
  rows: readonly Row[],
): (readonly [title: string, ...Row])[] =>
  rows.map((row) => [JSON.stringify(row[0]).slice(0, 60), ...row] as const);

/** Describes a response in one line: its status, and the code of a problem. */
export async function lineOf(response: Response): Promise<string> {
  if (response.status < 400) return String(response.status);
  const { status, code, outcome } = await problemIn(response);
  expect(outcome).toBe("not_applied");
  return `${status} ${code}`;
}
