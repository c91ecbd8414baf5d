// @module-tag long
/** Local cluster: compare-and-swap and locks while leaders fail. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { leaderOf, settled } from "../support/clusters/cluster-status.ts";
import { historyAfter } from "../support/clients/event-source.ts";
import { eventually } from "../support/eventually.ts";
import { RetryingClient } from "../support/clients/retrying-client.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3 });
});

afterAll(() => cluster.stop());

/**
 * Kills three leaders, one after another, during some work; `part` returns how much of it is done.
 */
async function killLeaders(work: Promise<unknown>, part: () => number): Promise<void> {
  // The caller awaits `work` below and sees its failure.
  work.catch(() => {});
  for (const when of [0.2, 0.4, 0.6]) {
    await Promise.race([work, eventually("the work proceeds", () => part() >= when)]);
    const leader = await leaderOf(cluster);
    await cluster.kill(leader);
    await sleep(200);
    await cluster.restart(leader);
  }
  await work;
}

const clientsNamed = (kind: string, count: number): RetryingClient[] =>
  Array.from({ length: count }, (_, i) => new RetryingClient(cluster.url, `${kind} ${i}`));

test("eight clients increment a counter correctly by compare-and-swap while leaders are killed", async () => {
  const total = 64;
  const path = "/keys/counter";
  let [counted, refused] = [0, 0];
  const work = async (client: RetryingClient): Promise<void> => {
    for (let done = 0; done < total / 8;) {
      const { status, body, headers } = await client.send("GET", path);
      const isThere = status === 200;
      const condition: Record<string, string> = isThere
        ? { "If-Match": headers.get("ETag")! }
        : { "If-None-Match": "*" };
      const next = isThere ? Number(body) + 1 : 1;
      const put = await client.send("PUT", path, { body: String(next), headers: condition });
      if (put.status === 412) refused++;
      else {
        expect([200, 201], put.body).toContain(put.status);
        done++;
        counted++;
      }
    }
  };
  const clients = clientsNamed("swap", 8);
  await killLeaders(Promise.all(clients.map(work)), () => counted / total);
  const { body, headers } = await clients[0]!.send("GET", path);
  expect(body).toBe(String(total));
  expect(headers.get("KV-Version")).toBe(String(total));
  // Each value was written once, in order.
  const history = await historyAfter(`${cluster.url}/v1/ns/default/watch?key=counter`, 0);
  expect(history.map(({ value }) => value)).toEqual(
    Array.from({ length: total }, (_, i) => String(i + 1)),
  );
  expect(refused).toBeGreaterThan(0);
});

interface Lock {
  readonly token: number;
  readonly lease: string;
}

test("four clients increment a counter correctly under a lock, although some hold it past its expiry", async () => {
  const total = 20;
  const counterPath = "/keys/tally";
  /** The token and value of each write that succeeded. */
  const written: { readonly token: number; readonly value: number }[] = [];
  let late = 0;
  const work = async (client: RetryingClient, self: number): Promise<void> => {
    for (let done = 0, turn = 0; done < total / 4; turn++) {
      const locked = await client.send("POST", "/locks/tally-lock?ttl=1s&wait=5s", {
        body: `client ${self}`,
      });
      if (locked.status === 409) continue;
      expect(locked.status, locked.body).toBe(200);
      const { token } = JSON.parse(locked.body) as Lock;
      const { status, body } = await client.send("GET", counterPath);
      // Some clients pause, like a stopped process, until their lock has expired.
      if ((turn + self) % 5 === 0) await sleep(1500);
      const value = status === 200 ? Number(body) + 1 : 1;
      const transaction = {
        if: [{ key: "tally-lock", create_revision: token }],
        then: [{ op: "put", key: "tally", value: String(value) }],
      };
      const put = await client.send("POST", "/txn", { body: JSON.stringify(transaction) });
      expect([200, 412], put.body).toContain(put.status);
      if (put.status === 412) late++;
      else {
        written.push({ token, value });
        done++;
      }
      await client.send("DELETE", `/locks/tally-lock?token=${token}`);
    }
  };
  const clients = clientsNamed("turn", 4);
  const part = (): number => written.length / total;
  await killLeaders(Promise.all(clients.map((client, self) => work(client, self))), part);
  const { body } = await clients[0]!.send("GET", counterPath);
  expect(body).toBe(String(total));
  // No write follows one with a later token.
  const inOrder = written.toSorted((a, b) => a.value - b.value);
  expect(inOrder.map(({ value }) => value)).toEqual(Array.from({ length: total }, (_, i) => i + 1));
  expect(inOrder.map(({ token }) => token)).toEqual(
    inOrder.map(({ token }) => token).toSorted((a, b) => a - b),
  );
  expect(late).toBeGreaterThan(0);
  // The lock had one holder at a time, and some holders lost it by expiry.
  const history = await historyAfter(`${cluster.url}/v1/ns/default/watch?key=tally-lock`, 0);
  const kinds = history.map(({ type }) => type);
  kinds.forEach((type, i) => expect(type === "put", `${i}: ${kinds.join(" ")}`).toBe(i % 2 === 0));
  expect(kinds).toContain("expire");
  expect(history.every(({ type, version }) => type !== "put" || version === 1)).toBe(true);
  await settled(cluster);
});

// test/service/failover/latency-bounds.slow.test.ts checks how soon they get it.
test("waiting clients get a lock when it is released and when it expires", async () => {
  const [one, other, third] = clientsNamed("wait", 3) as [
    RetryingClient,
    RetryingClient,
    RetryingClient,
  ];
  const path = "/locks/waited";
  const first = await one.send("POST", `${path}?ttl=1h`);
  const { token } = JSON.parse(first.body) as Lock;
  const held = await other.send("POST", `${path}?ttl=1h`);
  expect([held.status, JSON.parse(held.body)]).toMatchObject([
    409,
    { code: "lock_held", outcome: "not_applied", current_revision: token },
  ]);
  const startMs = performance.now();
  const waits = [other, third].map((client) => client.send("POST", `${path}?ttl=1s&wait=60s`));
  await sleep(300);
  expect((await one.send("DELETE", `${path}?token=${token}`)).status).toBe(204);
  const winner = await Promise.race(waits);
  // The other client gets the lock when that of the first one expires.
  const tokens = (await Promise.all(waits)).map(({ body }) => (JSON.parse(body) as Lock).token);
  // The last attempt at the end of the wait would find the lock free, too.
  expect(performance.now() - startMs).toBeLessThan(40_000);
  expect(new Set([token, ...tokens]).size).toBe(3);
  expect(tokens.toSorted((a, b) => a - b)[0]).toBe((JSON.parse(winner.body) as Lock).token);
  // The token of the first holder is no longer valid.
  expect((await one.send("DELETE", `${path}?token=${token}`)).status).toBe(412);
});

test("a waiting client gets a lock in time although the leader is paused", async () => {
  const [one, other] = clientsNamed("still", 2) as [RetryingClient, RetryingClient];
  await one.send("POST", "/locks/still?ttl=2s");
  const startMs = performance.now();
  const wait = other.send("POST", "/locks/still?ttl=2s&wait=60s");
  await sleep(300);
  const leader = await leaderOf(cluster);
  await cluster.pause(leader);
  expect((await wait).status).toBe(200);
  expect(performance.now() - startMs).toBeLessThan(30_000);
  await cluster.resume(leader);
});

test("a client that disconnects while waiting for a lock can retry under the same Idempotency-Key", async () => {
  const [one] = clientsNamed("gone", 1) as [RetryingClient];
  const first = await one.send("POST", "/locks/gone?ttl=1h");
  const url = `${cluster.url}/v1/ns/default/locks/gone?ttl=1h&wait=20s`;
  const init = { method: "POST", headers: { "Idempotency-Key": "gone" } };
  await expect(fetch(url, { ...init, signal: AbortSignal.timeout(500) })).rejects.toThrow();
  const { token } = JSON.parse(first.body) as Lock;
  await one.send("DELETE", `/locks/gone?token=${token}`);
  // A leftover of the first request would hold the lock by now.
  await sleep(500);
  expect((await retryingFetch(url.replace("wait=20s", "wait=0"), init)).status).toBe(200);
});
