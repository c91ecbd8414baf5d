import { expect } from "vitest";
import { type KeyRange, allKeys } from "../../src/kv/key-range.ts";
import { toBytes } from "../../src/protocol/codec.ts";
import { replicaPaths, watchRequestHeader } from "../../src/protocol/replica-call.ts";
import { type WatchRequest, watchVersion } from "../../src/protocol/watch/messages.ts";
import { WatchReader } from "../../src/protocol/watch/reader.ts";
import { respondToWatch } from "../../src/protocol/watch/response.ts";
import { eventually } from "../support/eventually.ts";
import type { GroupUnderTest } from "./group-under-test.ts";

/** By default a stream of all new changes. */
export interface WatchOptions {
  readonly range?: KeyRange;
  readonly after?: number | null;
  readonly waitMs?: number | null;
  readonly isStream?: boolean;
  readonly grant?: string;
}

export const watchRequest = ({
  range = allKeys,
  after = null,
  waitMs = null,
  ...others
}: WatchOptions = {}): WatchRequest => ({
  version: watchVersion,
  range,
  after,
  waitMs,
  ...others,
});

/** The fields of a message that tests check. */
export interface WatchMessage {
  readonly type: string;
  readonly key?: string;
  readonly revision: number;
  readonly value?: string;
  readonly omitted?: true;
}

/** An event in summarize. */
export const summarize = ({ revision, type, key }: WatchMessage): string =>
  `${revision} ${type} ${key}`;

/** A client that watches on a WebSocket. */
export class TestSocket {
  readonly messages: WatchMessage[] = [];
  /** Resolves when the socket has been closed. */
  readonly closed: Promise<{ readonly code: number; readonly reason: string }>;
  readonly #socket: WebSocket;
  /** Null while the socket is open. */
  #closeCode: number | null = null;

  private constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.addEventListener("message", ({ data }) => {
      this.messages.push(JSON.parse(data as string) as WatchMessage);
    });
    this.closed = new Promise((resolve) => {
      socket.addEventListener("close", ({ code, reason }) => {
        this.#closeCode = code;
        resolve({ code, reason });
      });
    });
    socket.accept();
  }

  /** Requests a socket and returns the response, which may be a refusal. */
  static request(group: GroupUnderTest, id: string, options: WatchOptions = {}): Promise<Response> {
    const header = btoa(String.fromCharCode(...toBytes(watchRequest(options))));
    const headers = { Upgrade: "websocket", [watchRequestHeader]: header };
    return group.stub(id).fetch(`https://replica${replicaPaths.watch}`, { headers });
  }

  static async open(
    group: GroupUnderTest,
    id: string,
    options: WatchOptions = {},
  ): Promise<TestSocket> {
    const response = await TestSocket.request(group, id, options);
    if (response.webSocket === null) throw new Error(`no socket, but ${response.status}`);
    return new TestSocket(response.webSocket);
  }

  /** The events so far, without other messages. */
  get events(): string[] {
    return this.messages.filter(({ type }) => /put|delete|expire/.test(type)).map(summarize);
  }

  /** Waits for a message of this revision or a later one. */
  async reaches(revision: number): Promise<void> {
    await eventually(`a message of revision ${revision}`, () => {
      if (this.messages.some((message) => message.revision >= revision)) return true;
      throw new Error(`close code ${this.#closeCode}, events: ${this.events.join(", ")}`);
    });
  }

  /** Expects exactly one event for each revision of a range, in order. */
  expectAll(from: number, to: number): void {
    const revisions = this.messages
      .filter(({ type }) => type !== "progress")
      .map((m) => m.revision);
    expect(revisions).toEqual(Array.from({ length: to - from + 1 }, (_, i) => from + i));
  }

  ack(revision: number): void {
    this.send(JSON.stringify({ ack: revision }));
  }

  send(message: string | Uint8Array): void {
    this.#socket.send(message);
  }

  close(code?: number): void {
    this.#socket.close(code);
  }
}

/**
 * Serves a stream or a long poll from the socket of a replica, as an edge does. Returns the refusal if there is no socket.
 *
 * @param client ends the watch when it aborts.
 */
export async function requestWatch(
  group: GroupUnderTest,
  id: string,
  options: WatchOptions = {},
  client: AbortSignal = new AbortController().signal,
): Promise<Response> {
  const { waitMs = null } = options;
  const response = await TestSocket.request(group, id, { ...options, isStream: waitMs === null });
  return response.webSocket === null
    ? response
    : respondToWatch(new WatchReader(response.webSocket, client), waitMs);
}
