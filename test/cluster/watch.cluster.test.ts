// @module-tag long
/** Local cluster: watch streams and sockets during outages, pauses and sleep. */
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { EventSource as BrowserEventSource } from "undici";
import { afterAll, beforeAll, expect, test } from "vitest";
import * as present from "../../src/client/index.ts";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { releasedStructures } from "../fixtures/released-structures.ts";
import { asleep, settled } from "../support/clusters/cluster-status.ts";
import { EventSource } from "../support/clients/event-source.ts";
import { eventually, maxWaitMs } from "../support/eventually.ts";
import { SocketSource } from "../support/clients/socket-source.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import { StoreClient, isWritten } from "../support/clients/store-client.ts";

let cluster: Cluster;

beforeAll(async () => {
  // A replica that hears no leader for some election timeouts ends its watches.
  cluster = await startCluster({ vars: { ELECTION_MIN_MS: "10000", ELECTION_MAX_MS: "12000" } });
});

afterAll(() => cluster.stop());

test("the EventSource of a browser survives an outage of all replicas", async () => {
  const client = StoreClient.retrying(cluster.url);
  for (const id of ["1", "2", "3"]) await cluster.kill(id);
  const source = new BrowserEventSource(`${cluster.url}/v1/ns/default/watch?key=back&from=0`);
  const received: unknown[] = [];
  let attempts = 0;
  source.addEventListener("put", (event) =>
    received.push(JSON.parse((event as MessageEvent).data as string)),
  );
  source.addEventListener("error", () => attempts++);
  await eventually("it has tried to connect", () => attempts > 0);
  for (const id of ["1", "2", "3"]) await cluster.restart(id);
  expect(isWritten(await client.put("back", "x"))).toBe(true);
  await eventually("it has the event", () => received.length > 0);
  source.close();
  expect(received).toMatchObject([{ key: "back", value: "x" }]);
});

test.each([...releasedStructures, ["present", present] as const])(
  "the %s client gets each change once, although its connections end inside an event",
  async (release, { QuorumKV }) => {
    const cuts = [/^[^]*?"value":"b"/, /^[^]*?"value":"b"\}\n/, /^[^]*?"value":"b"\}\nid: \d+\n/];
    const cutting = async (url: string, init?: RequestInit): Promise<Response> => {
      const response = await fetch(url, init);
      const cut = response.ok && url.includes("/watch") && cuts.shift();
      if (!cut) return response;
      let text = "";
      for await (const chunk of response.body!.pipeThrough(new TextDecoderStream()))
        if ((text += chunk).includes('"value":"c"')) break;
      return new Response(cut.exec(text)?.[0] ?? text, response);
    };
    const kv = new QuorumKV({ url: cluster.url, fetch: cutting, retryMs: maxWaitMs });
    const { revision } = await kv.txn().put(`${release}/a`, "a").put(`${release}/b`, "b").commit();
    await kv.put(`${release}/c`, "c");
    const values: unknown[] = [];
    for await (const { value } of kv.watch({ prefix: release, from: revision! - 1 })) {
      values.push(value);
      if (value === "c") break;
    }
    expect({ values, cuts }).toEqual({ values: ["a", "b", "c"], cuts: [] });
  },
);

test("a WebSocket of a browser that offers subprotocols gets one without a token", async () => {
  const url = `${cluster.url.replace("http", "ws")}/v1/ns/default/watch`;
  const socket = new WebSocket(url, ["bearer.c2VjcmV0", "quorumkv", "other"]);
  const message = await new Promise<MessageEvent>((resolve, reject) => {
    socket.addEventListener("message", resolve);
    socket.addEventListener("error", reject);
  });
  expect(JSON.parse(message.data as string)).toMatchObject({ type: "progress" });
  expect(socket.protocol).toBe("quorumkv");
  socket.close();
});

test("a reader that pauses receives every event in the end", async () => {
  const client = StoreClient.retrying(cluster.url);
  const { revision } = (await settled(cluster)).replicas[0]!;
  const { hostname, port } = new URL(cluster.url);
  const connection = connect(Number(port), hostname);
  const path = `/v1/ns/default/watch?key=large&from=${revision}`;
  connection.write(`GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`);
  connection.pause();
  // More than all buffers in between hold.
  const value = "v".repeat(60_000);
  for (let i = 0; i < 150; i++) expect(isWritten(await client.put("large", value))).toBe(true);
  let told = "";
  connection.on("data", (bytes: Buffer) => {
    told += bytes.toString("latin1");
  });
  connection.resume();
  const last = revision! + 150;
  await eventually("the last event has arrived", () => told.includes(`id: ${last}\n`));
  connection.destroy();
  const ids = [...told.matchAll(/^event: put\r?\ndata: [^]*?\nid: (\d+)$/gm)].map(([, id]) =>
    Number(id),
  );
  expect(ids).toEqual(Array.from({ length: 150 }, (_, i) => revision! + 1 + i));
});

test("[H11] watches of a quiet key stay open when the edge asks for their progress", async () => {
  const client = StoreClient.retrying(cluster.url);
  await client.put("quiet", "1");
  const url = `${cluster.url}/v1/ns/default/watch?key=quiet`;
  const stream = new EventSource(`${url}&from=0`).start();
  const socket = new SocketSource(url).start();
  const both = [stream, socket];
  const receive = (count: number) =>
    eventually("both watchers have the event", () =>
      both.every(({ events }) => events.length === count),
    );
  await receive(1);
  const [before, visits, closes] = [socket.revision, stream.visits.length, socket.codes.length];
  await client.put("other", "x");
  await eventually("both watchers have the progress", () =>
    both.every(({ revision }) => revision > before),
  );
  // Longer than the edge waits for a response.
  await sleep(4000);
  await client.put("quiet", "2");
  await receive(2);
  expect([stream.visits.length, socket.codes.length]).toEqual([visits, closes]);
  await Promise.all(both.map((source) => source.stop()));
});

test("a watched group becomes quiescent, and its watchers receive the write that wakes it", async () => {
  const sleepy = await startCluster({ vars: { ...steadyTimers, SLEEP_AFTER_MS: "300" } });
  try {
    const client = StoreClient.retrying(sleepy.url);
    await client.put("a", "x");
    const url = `${sleepy.url}/v1/ns/default/watch?prefix=`;
    const stream = new EventSource(`${url}&from=0`).start();
    const socket = new SocketSource(url).start();
    const both = [stream, socket];
    await eventually("both watchers have the event", () =>
      both.every(({ revision }) => revision === 1),
    );
    const before = await asleep(sleepy);
    await sleep(1000);
    expect(await sleepy.counts()).toEqual(before);
    await client.put("b", "x");
    await eventually("both watchers have the event", () =>
      both.every(({ revision }) => revision === 2),
    );
    expect(stream.visits).toHaveLength(1);
    expect(socket.codes).toEqual([]);
    await Promise.all(both.map((source) => source.stop()));
  } finally {
    await sleepy.stop();
  }
});
