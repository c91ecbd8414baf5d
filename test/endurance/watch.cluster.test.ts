// @module-tag long
/** Local cluster: watch streams and sockets while leaders fail. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { leaderOf, settled, makeLeader } from "../support/clusters/cluster-status.ts";
import { EventSource, historyAfter } from "../support/clients/event-source.ts";
import { eventually } from "../support/eventually.ts";
import { MixedWriter, findWatchError } from "../support/clients/mixed-writer.ts";
import { shortTimers } from "../support/clusters/short-timers.ts";
import { SocketSource } from "../support/clients/socket-source.ts";
import { StoreClient } from "../support/clients/store-client.ts";

let cluster: Cluster;
const logs: string[] = [];

beforeAll(async () => {
  cluster = await startCluster({ vars: shortTimers, onLog: (line) => logs.push(line) });
});

afterAll(() => cluster.stop());

const others = (id: string): string[] => ["1", "2", "3"].filter((other) => other !== id);

/** Waits until a replica serves the only WebSocket, and returns its id. */
const replicaOfSocket = (): Promise<string> =>
  eventually("a replica serves the socket", async () => {
    const metrics = await (await fetch(`${cluster.url}/metrics?ns=default`)).text();
    const line = /^quorumkv_replica_watches\{.*replica="(\d)".*type="socket"\} 1$/gm;
    const ids = Array.from(metrics.matchAll(line), ([, id]) => id!);
    return ids.length === 1 ? ids[0] : null;
  });

test("watchers receive every committed change exactly once while leaders fail", async () => {
  const client = new StoreClient(cluster.url);
  const url = `${cluster.url}/v1/ns/default/watch?prefix=w/`;
  const changers = ["a", "b", "c"].map((name) => new MixedWriter(client, name, "w/").start());
  const progress = async (count: number): Promise<void> => {
    await Promise.all(changers.map((changer) => changer.progress(count)));
  };
  const streams: EventSource[] = [];
  const join = (): unknown => streams.push(new EventSource(`${url}&from=0`).start());
  await progress(20);
  join();
  const socket = new SocketSource(url).start();
  await progress(10);

  const killed = await leaderOf(cluster);
  await cluster.kill(killed);
  await progress(20);
  await cluster.restart(killed);
  join();
  await progress(10);

  // Watchers keep their connection to the old leader, which is then a follower.
  await makeLeader(cluster, others(await leaderOf(cluster))[0]!);
  await progress(20);
  join();
  await progress(10);

  const cut = await leaderOf(cluster);
  await cluster.partition([[cut], others(cut)]);
  await progress(20);
  const told = Math.max(...streams.map(({ revision }) => revision));
  await progress(10);
  await eventually("no watcher waits at the isolated leader", () =>
    streams.every(({ revision }) => revision > told),
  );
  await cluster.heal();
  await progress(10);

  // The socket opened at a follower, which the elections so far may never have made the leader.
  const closes = socket.codes.length;
  const serving = await replicaOfSocket();
  await cluster.kill(serving);
  await eventually("the socket is closed", () => socket.codes.length > closes);
  await progress(10);
  await cluster.restart(serving);
  await replicaOfSocket();

  for (const id of ["1", "2", "3"]) await cluster.kill(id);
  await sleep(100);
  for (const id of ["1", "2", "3"]) await cluster.restart(id);
  await progress(20);

  await Promise.all(changers.map((changer) => changer.stop()));
  await settled(cluster);
  const history = await historyAfter(url, 0);
  const attempts = changers.flatMap((changer) => changer.attempts);
  expect(findWatchError(history, attempts)).toBeNull();
  expect(history.length).toBeGreaterThan(200);
  const last = history.at(-1)!.revision;
  // The runtime may take ten seconds to tell a client that its socket was closed.
  const all = [...streams, socket];
  await eventually("all watchers have every event", () =>
    all.every(({ revision }) => revision >= last),
  );
  await Promise.all(all.map((source) => source.stop()));
  for (const { events } of all) expect(events).toEqual(history);
  expect(socket.codes.length).toBeGreaterThan(1);
  expect(logs.filter((line) => line.startsWith("error"))).toEqual([]);
});
