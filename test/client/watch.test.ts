import { getEventListeners } from "node:events";
import { afterEach, describe, expect, test, vi } from "vitest";
import { QuorumKV, type WatchEvent, type WatchOptions } from "../../src/client/index.ts";
import { ClientUnderTest } from "./client-under-test.ts";
import { storeHeaders } from "./store-response.ts";

afterEach(() => void vi.useRealTimers());

const done = { done: true, value: undefined };

const put = (
  key: string,
  revision: number,
  id: number | null = revision,
  value = "ä🙂",
): string => {
  const data = {
    type: "put",
    key,
    revision,
    version: 1,
    content_type: null,
    metadata: null,
    value,
  };
  return `event: put\n${id === null ? "" : `id: ${id}\n`}data: ${JSON.stringify(data)}\n\n`;
};

const progress = (revision: number): string =>
  `event: progress\nid: ${revision}\ndata: {"type":"progress","revision":${revision}}\n\n`;

/** A store that sends these streams one after the other, in parts. The last one stays open. */
class Streams {
  readonly urls: string[] = [];
  cancelled = 0;
  readonly #texts: string[];
  readonly #partBytes: number;

  constructor(texts: readonly string[], partBytes = 1000) {
    this.#texts = [...texts];
    this.#partBytes = partBytes;
  }

  watch(options: WatchOptions = {}): AsyncGenerator<WatchEvent> {
    const fetch = (url: string) => {
      this.urls.push(url);
      return Promise.resolve(this.#respond());
    };
    return new QuorumKV({ url: "http://store.test", fetch }).watch(options);
  }

  #respond(): Response {
    const bytes = new TextEncoder().encode(this.#texts.shift() ?? "");
    const isLast = this.#texts.length === 0;
    let sent = 0;
    const body = new ReadableStream({
      pull: (controller) => {
        if (sent < bytes.length) {
          controller.enqueue(bytes.slice(sent, (sent += this.#partBytes)));
        } else if (!isLast) controller.error(new TypeError("terminated"));
        else return new Promise<void>(() => {});
        return undefined;
      },
      cancel: () => void this.cancelled++,
    });
    return new Response(body, {
      headers: { ...storeHeaders, "Content-Type": "text/event-stream" },
    });
  }
}

/** The first events, as `key@revision`. */
async function take(events: AsyncIterable<WatchEvent>, count: number): Promise<string[]> {
  const found: string[] = [];
  for await (const { key, revision } of events) {
    found.push(`${key}@${revision}`);
    if (found.length === count) break;
  }
  return found;
}

describe("A watch", () => {
  test("joins characters and events that arrive in parts", async () => {
    const streams = new Streams([`retry: 1000\n\n${put("kä/🙂", 1)}: ping\n\n${put("b", 2)}`], 1);
    const events: WatchEvent[] = [];
    for await (const event of streams.watch()) if (events.push(event) === 2) break;
    expect(events).toMatchObject([
      { type: "put", key: "kä/🙂", value: "ä🙂", revision: 1 },
      { key: "b" },
    ]);
  });

  test("neither misses nor repeats events after interruptions", async () => {
    const streams = new Streams([
      progress(7),
      put("a", 8) + put("b", 9, null),
      put("b", 9, null) + put("c", 9) + put("d", 10),
      put("e", 11),
    ]);
    expect(await take(streams.watch(), 5)).toEqual(["a@8", "b@9", "c@9", "d@10", "e@11"]);
    const starts = streams.urls.map((url) => new URL(url).searchParams.get("from"));
    expect(starts).toEqual([null, "7", "8", "10"]);
  });

  test("ends its request with the loop", async () => {
    const streams = new Streams([put("a", 1)]);
    await take(streams.watch(), 1);
    await expect.poll(() => streams.cancelled).toBe(1);
  });

  test("takes little time for long values", async () => {
    const value = "x".repeat(8_000_000);
    // To search the whole text after each part would take a minute.
    const streams = new Streams([put("a", 1, 1, value)], 1000);
    const startMs = performance.now();
    await take(streams.watch(), 1);
    expect(performance.now() - startMs).toBeLessThan(15_000);
  });

  test("begins again when the store is silent", async () => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    const silent = new Streams([""]);
    const controller = new AbortController();
    const next = silent.watch({ signal: controller.signal }).next();
    await vi.advanceTimersByTimeAsync(24_000);
    expect(silent.urls.length).toBe(1);
    await vi.advanceTimersByTimeAsync(2000);
    expect(silent.urls.length).toBe(2);
    controller.abort(new Error("enough"));
    await expect(next).rejects.toThrow("enough");
  });

  test("ends with the reason of its signal", async () => {
    const controller = new AbortController();
    const { signal } = controller;
    const streams = new Streams([put("a", 1)]);
    const events = streams.watch({ signal });
    await events.next();
    const next = events.next();
    const reason = new Error("enough");
    controller.abort(reason);
    await expect(next).rejects.toBe(reason);
    expect(await events.next()).toEqual({ done: true, value: undefined });
  });

  test("throws the reason of its signal also if return() follows", async () => {
    const controller = new AbortController();
    const events = new Streams([""]).watch({ signal: controller.signal });
    const next = events.next();
    controller.abort(new Error("enough"));
    const returning = events.return();
    await expect(next).rejects.toThrow("enough");
    await returning;
  });

  test("ends with return() while the store is unreachable", async () => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    const fetch = vi.fn(() => Promise.reject(new TypeError("fetch failed")));
    const kv = new QuorumKV({ url: "http://store.test", fetch });
    const all = [kv.watch(), kv.watch({ from: 1 }), kv.follow({ prefix: "log/" })];
    const nexts = all.map((events) => events.next());
    const unread = kv.watch();
    await vi.advanceTimersByTimeAsync(1000);
    for (const events of [...all, unread]) await events.return();
    expect(await Promise.all(nexts)).toEqual([done, done, done]);
    fetch.mockClear();
    await vi.advanceTimersByTimeAsync(60_000);
    expect(fetch).not.toHaveBeenCalled();
  });

  test("reports changes that are no longer available", async () => {
    const event = 'event: compacted\ndata: {"type":"compacted","compact_revision":9}\n\n';
    const streams = new Streams([put("a", 1) + event]);
    await expect(take(streams.watch(), 9)).rejects.toMatchObject({
      code: "compacted",
      revision: 9,
    });
  });

  test("shows the changes of a real store", async () => {
    const { kv } = new ClientUnderTest();
    const { revision } = await kv.put("a", "1");
    await kv
      .txn()
      .put("b", new Uint8Array([255]))
      .delete("a")
      .commit();
    const events: WatchEvent[] = [];
    for await (const event of kv.watch({ from: revision })) if (events.push(event) === 2) break;
    expect(events).toMatchObject([
      { type: "put", key: "b", value: new Uint8Array([255]) },
      { type: "delete", key: "a" },
    ]);
  });
});

describe.each<[string, (kv: QuorumKV, signal: AbortSignal) => AsyncGenerator<unknown, void>]>([
  ["watch", (kv, signal) => kv.watch({ signal })],
  ["watch with a revision", (kv, signal) => kv.watch({ from: 1, signal })],
  ["follow", (kv, signal) => kv.follow({ prefix: "log/", signal })],
])("An idle %s", (_, open) => {
  async function whileIdle(end: (events: AsyncGenerator<unknown, void>) => Promise<unknown>) {
    const { kv, store } = new ClientUnderTest();
    await kv.put("a", "1");
    const { signal } = new AbortController();
    const events = open(kv, signal);
    const next = events.next();
    await expect.poll(() => store.watches.counts.stream).toBe(1);
    await end(events);
    expect([await next, await events.next()]).toEqual([done, done]);
    await expect.poll(() => store.watches.counts.stream).toBe(0);
    expect([signal.aborted, getEventListeners(signal, "abort")]).toEqual([false, []]);
  }

  test("ends with return()", () => whileIdle((events) => events.return()));

  test("ends with throw()", () =>
    whileIdle((events) => expect(events.throw(new Error("enough"))).rejects.toThrow("enough")));

  test("ends with the stream that reads it", () =>
    whileIdle((events) => ReadableStream.from(events).cancel()));
});

test("A watch that has yielded a change rethrows the error of throw()", async () => {
  const events = new Streams([put("a", 1)]).watch();
  await events.next();
  await expect(events.throw(new Error("enough"))).rejects.toThrow("enough");
});

test("A watch that nobody reads leaves no listener on its signal", async () => {
  const { kv } = new ClientUnderTest();
  const { signal } = new AbortController();
  kv.watch({ signal });
  await kv.put("a", "1");
  await expect.poll(() => getEventListeners(signal, "abort")).toEqual([]);
});

/** A client whose watches reach the store only when the test lets them. */
function createSlowWatches() {
  const { store, fetch, requests, faults } = new ClientUnderTest();
  const { promise, resolve: open } = Promise.withResolvers<void>();
  const kv = new QuorumKV({
    url: "http://store.test",
    namespace: store.namespace,
    fetch: async (url, init) => {
      if (url.includes("/watch")) await promise;
      return fetch(url, init);
    },
  });
  const starts = () =>
    requests
      .map(({ url }) => new URL(url))
      .filter(({ pathname }) => pathname.endsWith("/watch"))
      .map(({ searchParams }) => searchParams.get("from"));
  return { kv, store, faults, open, starts };
}

describe("A watch without a revision", () => {
  test("shows the changes after its call, in one request", async () => {
    const { kv, open, starts } = createSlowWatches();
    await kv.put("a", "1");
    const changes = take(kv.watch(), 2);
    const write = kv.put("b", "1");
    open();
    await write;
    await kv.delete("a");
    expect(await changes).toEqual(["b@2", "a@3"]);
    expect(starts()).toEqual([null]);
  });

  test("also shows them if they are requested later", async () => {
    const { kv, store, open, starts } = createSlowWatches();
    await kv.put("a", "1");
    const changes = kv.watch();
    open();
    await kv.put("b", "1");
    // Perhaps nobody ever asks.
    await expect.poll(() => store.watches.counts.stream).toBe(0);
    await kv.put("c", "1");
    expect(await take(changes, 2)).toEqual(["b@2", "c@3"]);
    expect(starts()).toEqual([null, "1"]);
    await expect.poll(() => store.watches.counts.stream).toBe(0);
  });

  test.each(["before it has begun", "after it has begun"])(
    "leaves no request behind if it is ended %s",
    async (when) => {
      const { kv, store, open, starts } = createSlowWatches();
      const changes = kv.watch();
      if (when.startsWith("before")) await changes.return();
      open();
      await kv.put("a", "1");
      await changes.return();
      await expect.poll(() => store.watches.counts.stream).toBe(0);
      expect(await changes.next()).toEqual({ done: true, value: undefined });
      expect(starts()).toEqual([null]);
    },
  );

  test("shows them also if its first connection is lost before it has begun", async () => {
    const { kv, faults, open, starts } = createSlowWatches();
    faults.push("cutResponse");
    open();
    const changes = kv.watch();
    await kv.put("a", "1");
    const marker = setTimeout(() => void kv.put("b", "1"), 500);
    expect(await take(changes, 1)).toEqual(["a@1"]);
    clearTimeout(marker);
    expect(starts().slice(0, 2)).toEqual([null, null]);
  });

  test("reports an error only to those who ask for changes", async () => {
    const { kv, faults, open } = createSlowWatches();
    const problem = { code: "forbidden", outcome: "not_applied", retryable: false, detail: "no" };
    const refuse = () => faults.push(Response.json(problem, { status: 403 }));
    refuse();
    open();
    const changes = kv.watch();
    // Its write does not wait for ever.
    await kv.put("a", "1");
    refuse();
    await expect(changes.next()).rejects.toMatchObject({ code: "forbidden" });
  });

  test("does not delay writes for long", async () => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    const { kv } = createSlowWatches();
    const changes = kv.watch();
    const write = kv.put("a", "1");
    await vi.advanceTimersByTimeAsync(2000);
    expect(await write).toMatchObject({ created: true });
    // The time of a slow watch does not count again for each write.
    expect(await kv.put("b", "1")).toMatchObject({ created: true });
    await changes.return();
  });
});

test("A list and a watch from its revision leave no gap", async () => {
  const { kv } = new ClientUnderTest();
  await kv.put("jobs/1", "new");
  const { keys, revision } = await kv.list({ prefix: "jobs/" });
  await kv.put("jobs/2", "new");
  expect(keys.map(({ name }) => name)).toEqual(["jobs/1"]);
  expect(await take(kv.watch({ prefix: "jobs/", from: revision }), 1)).toEqual(["jobs/2@2"]);
});

test.each([undefined, 1])("A watch from %s waits for a long Retry-After", async (from) => {
  vi.useFakeTimers();
  const problem = { code: "unavailable", detail: "full", outcome: "not_applied", retryable: true };
  const headers = { "Content-Type": "application/problem+json", "Retry-After": "30" };
  const fetch = vi.fn(async () => new Response(JSON.stringify(problem), { status: 503, headers }));
  const end = new AbortController();
  const kv = new QuorumKV({ url: "http://store.test", fetch });
  const next = kv
    .watch({ from, signal: end.signal })
    .next()
    .catch(() => {});
  await vi.advanceTimersByTimeAsync(29_000);
  expect(fetch).toHaveBeenCalledTimes(1);
  await vi.advanceTimersByTimeAsync(7000);
  expect(fetch).toHaveBeenCalledTimes(2);
  end.abort();
  await next;
});
