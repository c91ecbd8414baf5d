// @module-tag long
/** Local cluster: quiescent groups, and what wakes them. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { asleep, leaderOf, settled } from "../support/clusters/cluster-status.ts";
import { EventSource } from "../support/clients/event-source.ts";
import { eventually } from "../support/eventually.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import { StoreClient, isWritten } from "../support/clients/store-client.ts";

/** The clusters of this file are mostly idle, so they run at the same time. */
const concurrent = { concurrent: true };
const inOrder = { concurrent: false };

describe("a group without requests", concurrent, () => {
  let cluster: Cluster;
  let client: StoreClient;

  beforeAll(async () => {
    cluster = await startCluster({ vars: { SLEEP_AFTER_MS: "300" } });
    client = StoreClient.retrying(cluster.url);
    expect(isWritten(await client.put("a", "1"))).toBe(true);
  });

  afterAll(() => cluster.stop());

  test("does nothing: no alarm, no request, no row", inOrder, async () => {
    const awake = await cluster.counts();
    expect(isWritten(await client.put("a", "1"))).toBe(true);
    expect(awake.rowsWritten).toBeGreaterThan(0);
    const before = await asleep(cluster);
    expect(before.peerRequests).toBeGreaterThan(awake.peerRequests);
    // Each replica has set an alarm for its timer, and has moved it to the time of the erasure.
    expect(before.alarmsSet).toBeGreaterThanOrEqual(6);
    await sleep(3000);
    expect(await cluster.counts()).toEqual(before);
  });

  test("is not woken by a scrape of its metrics", inOrder, async () => {
    const before = await asleep(cluster);
    for (let i = 0; i < 3; i++) {
      const text = await (await retryingFetch(`${cluster.url}/metrics?ns=default`)).text();
      expect(text).toContain('quorumkv_asleep{namespace="default"} 1\n');
      expect(text).not.toContain("quorumkv_has_leader");
    }
    const { bytes, rowsRead } = await cluster.counts();
    const expected = { ...before, requests: before.requests + 9, bytes, rowsRead };
    expect(await cluster.counts()).toEqual(expected);
  });

  test("responds to a request, and becomes quiescent again", inOrder, async () => {
    for (let round = 2; round < 6; round++) {
      await asleep(cluster);
      expect((await client.get("a")).body).toBe(String(round - 1));
      await asleep(cluster);
      expect(isWritten(await client.put("a", String(round)))).toBe(true);
    }
    await asleep(cluster);
    const { term } = await cluster.status();
    await asleep(cluster);
    expect((await cluster.status()).term).toBe(term);
  });

  test("replaces a leader that was lost while quiescent", inOrder, async () => {
    await asleep(cluster);
    const leader = await leaderOf(cluster);
    await cluster.kill(leader);
    await asleep(cluster);
    const before = await client.get("a");
    expect(before.body).toBe("5");
    expect(isWritten(await client.put("a", "6"))).toBe(true);
    await cluster.restart(leader);
    expect((await client.get("a")).body).toBe("6");
    expect(await leaderOf(cluster)).not.toBe(leader);
    await asleep(cluster);
  });

  test("wakes after all replicas were lost while quiescent", inOrder, async () => {
    await asleep(cluster);
    for (const id of ["1", "2", "3"]) await cluster.kill(id);
    for (const id of ["1", "2", "3"]) await cluster.restart(id);
    expect((await client.get("a")).body).toBe("6");
    await asleep(cluster);
  });

  test("names its next leader, and changes it at once", inOrder, async () => {
    /** Replicas that were evicted from memory start from storage, too. */
    const evictAll = async (): Promise<void> => {
      await asleep(cluster);
      for (const id of ["1", "2", "3"]) await cluster.kill(id);
      for (const id of ["1", "2", "3"]) await cluster.restart(id);
    };
    expect(isWritten(await client.put("a", "7"))).toBe(true);
    await asleep(cluster);
    const { leader, term } = await cluster.status();
    await evictAll();
    const before = await cluster.counts();
    for (let i = 0; i < 3; i++) {
      const status = await cluster.status();
      expect(status).toMatchObject({ asleep: true, leader, term });
      const leaders = status.replicas.filter(({ role }) => role === "leader");
      expect(leaders.map(({ id }) => id)).toEqual([leader]);
    }
    const { alarmsSet, rowsWritten, peerRequests } = await cluster.counts();
    expect({ ...before, alarmsSet, rowsWritten, peerRequests }).toEqual(before);
    const path = `${cluster.url}/v1/ns/default/cluster`;
    const members = await retryingFetch(`${path}/members`);
    expect([members.status, await members.json()]).toMatchObject([200, { leader }]);
    await evictAll();
    const next = leader === "1" ? "2" : "1";
    const body = JSON.stringify({ replica: next });
    const moved = await retryingFetch(`${path}/leader`, { method: "POST", body });
    expect([moved.status, await moved.json()]).toMatchObject([200, { leader: next }]);
  });
});

test("a quiescent leader that restarts continues its term", concurrent, async () => {
  const cluster = await startCluster({ vars: { ...steadyTimers, SLEEP_AFTER_MS: "500" } });
  try {
    const client = StoreClient.retrying(cluster.url);
    expect(isWritten(await client.put("a", "1"))).toBe(true);
    await asleep(cluster);
    const before = await cluster.status();
    await cluster.kill(before.leader!);
    await cluster.restart(before.leader!);
    expect(isWritten(await client.put("a", "2"))).toBe(true);
    expect((await client.get("a")).body).toBe("2");
    expect(await cluster.status()).toMatchObject({
      leader: before.leader,
      term: before.term,
    });
  } finally {
    await cluster.stop();
  }
});

test("the checks of an open event stream leave its group asleep", concurrent, async () => {
  const cluster = await startCluster({ vars: { ...steadyTimers, SLEEP_AFTER_MS: "300" } });
  const stream = new EventSource(`${cluster.url}/v1/ns/default/watch?from=0`);
  try {
    const client = StoreClient.retrying(cluster.url);
    expect(isWritten(await client.put("a", "1"))).toBe(true);
    stream.start();
    await eventually("the stream has the first write", () => stream.revision === 1);
    const before = await asleep(cluster);
    const checks = ({ requests, messages }: typeof before): number => requests + messages;
    const after = await eventually("several checks", async () => {
      await sleep(7000);
      const counts = await cluster.counts();
      return checks(counts) >= checks(before) + 6 && counts;
    });
    const { alarmsSet, alarmsRung, peerRequests, rowsWritten } = before;
    expect(after).toMatchObject({ alarmsSet, alarmsRung, peerRequests, rowsWritten });
    expect(isWritten(await client.put("a", "2"))).toBe(true);
    const { revision } = (await settled(cluster)).replicas[0]!;
    await eventually("the stream has the last write", () => stream.revision === revision);
    expect(stream.visits).toHaveLength(1);
  } finally {
    await stream.stop();
    await cluster.stop();
  }
});

/** Founding a group takes a slow disk 250 ms, so `npm run bench -- namespaces` tests hundreds. */
const groups = 16;

test(
  `${groups} groups are founded, become quiescent and wake together, without a new election`,
  concurrent,
  async () => {
    const cluster = await startCluster({ vars: { ...steadyTimers, HEARTBEAT_MS: "500" } });
    const names = Array.from({ length: groups }, (_, n) => `g${n}`);
    const clients = names.map((name) => StoreClient.retrying(cluster.url, name));
    // A foundation that times out can take several terms. test/service/failover/latency-bounds.slow.test.ts checks that others take one.
    const terms = () => Promise.all(names.map(async (name) => (await cluster.status(name)).term));
    try {
      const queue = [...clients.entries()];
      const found = async (): Promise<void> => {
        for (let next = queue.pop(); next !== undefined; next = queue.pop()) {
          const [n, client] = next;
          expect((await client.put("a", String(n))).status).toBe(201);
        }
      };
      await Promise.all(Array.from({ length: 10 }, found));
      const before = await asleep(cluster, names);
      await sleep(3000);
      expect(await cluster.counts()).toEqual(before);
      const termsBefore = await terms();
      const responses = await Promise.all(clients.map((client) => client.get("a")));
      expect(responses.map(({ body }) => body)).toEqual(clients.map((_, n) => String(n)));
      await asleep(cluster, names);
      expect(await terms()).toEqual(termsBefore);
    } finally {
      await cluster.stop();
    }
  },
);
