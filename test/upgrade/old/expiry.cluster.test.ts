/** Workers of their own: expiry in a sleeping group with a replica of release 0.3, which knows no lazy expiry. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { EventSource } from "../../support/event-source.ts";
import { eventually } from "../../support/eventually.ts";
import { PatientClient } from "../../support/patient-client.ts";
import { RollingCluster } from "../../support/rolling-cluster.ts";
import { isWritten } from "../../support/store-client.ts";

const [present, older] = ["1", "3"];
const replicas = [
  { name: "present", id: present },
  { name: "older", id: older },
];

let cluster: RollingCluster;
beforeEach(async () => {
  cluster = await RollingCluster.halfway("0.3", { SLEEP_AFTER_MS: "300" });
});
afterEach(() => cluster.stop());

const edge = (id: string): PatientClient => new PatientClient(cluster.url(id));

async function sleepUnder(leader: string): Promise<void> {
  await cluster.transferLeadership(leader, present);
  await cluster.asleep();
}

/** Puts a new key with a TTL. It has expired at `expiredMs` for certain. */
async function putBrief(via: string, ttlMs: number) {
  const key = crypto.randomUUID();
  const put = await edge(via).send("PUT", `/keys/${key}?ttl=${ttlMs}ms`, "x");
  expect(isWritten(put), put.body).toBe(true);
  return { key, revision: put.headers.get("KV-Revision")!, expiredMs: Date.now() + ttlMs + 1 };
}

const isServedBy = (id: string, servedBy?: string | null): boolean =>
  servedBy?.endsWith(`/${id}`) ?? false;

describe.each([
  { role: "follows", leader: present },
  { role: "leads", leader: older },
])("while the older replica $role", ({ leader }) => {
  // The older edge opens watches at the leader, and the present edge at the first follower. They stay there when the
  // leader changes. Only one is open at a time, since it could cause the expiry for the others.
  test.each(replicas)("a poll and a stream at the $name replica get expiries", async ({ id }) => {
    const firstLeader = id === older ? older : "2";
    for (let openMs = 300, isAtReplica = false; !isAtReplica; openMs *= 2) {
      await cluster.transferLeadership(firstLeader, present);
      const { key, revision } = await putBrief(id, openMs + 2000);
      const polling = edge(id).send("GET", `/watch?key=${key}&from=${revision}&wait=40s`);
      await sleep(openMs);
      await cluster.transferLeadership(leader, present);
      const { body, headers } = await polling;
      expect(JSON.parse(body)).toMatchObject({ events: [{ type: "expire", key }] });
      isAtReplica = isServedBy(id, headers.get("KV-Served-By"));
    }

    const source = new EventSource(`${cluster.url(id)}/v1/ns/default/watch`).start();
    try {
      await eventually(`the stream is at replica ${id}`, async () => {
        await cluster.transferLeadership(firstLeader, present);
        const visits = source.visits.length;
        source.drop();
        await eventually("the stream is open", () => source.visits.length > visits);
        return isServedBy(id, source.visits.at(-1)!.servedBy);
      });
      // A new instance of the leader must not forget the watch of its follower.
      for (const isEvicted of id === leader ? [false] : [false, true]) {
        await sleepUnder(leader);
        const { key } = await putBrief(id, 1500);
        if (isEvicted) await cluster.restart(leader, leader === older ? "0.3" : "present");
        const types = () =>
          source.events.filter((event) => event.key === key).map(({ type }) => type);
        await eventually("the stream shows the expiry", () => types().includes("expire"));
        expect(types()).toEqual(["put", "expire"]);
      }
    } finally {
      await source.stop();
    }
  });

  test("no edge returns an expired value, and a waiting lock gets free at both", async () => {
    for (const { id } of replicas) {
      for (const isList of [false, true]) {
        await sleepUnder(leader);
        const { key, expiredMs } = await putBrief(id, 1000);
        await sleep(Math.max(0, expiredMs - Date.now()));
        const path = isList ? `/keys?prefix=${key}&count` : `/keys/${key}`;
        const { status, body } = await edge(id).send("GET", path);
        if (isList) expect(JSON.parse(body)).toMatchObject({ count: 0 });
        else expect(status).toBe(404);
      }
      // Both a lease and a value with a TTL hold a lock.
      for (const [method, route] of [
        ["POST", "locks"],
        ["PUT", "keys"],
      ] as const) {
        await sleepUnder(leader);
        const key = crypto.randomUUID();
        const send = (verb: string, path: string) => edge(id).send(verb, path, "x");
        expect(isWritten(await send(method, `/${route}/${key}?ttl=1500ms`))).toBe(true);
        const startMs = Date.now();
        const lock = await send("POST", `/locks/${key}?ttl=1h&wait=60s`);
        expect(isWritten(lock), lock.body).toBe(true);
        // The last attempt at the end of the wait would find the lock free, too.
        expect(Date.now() - startMs).toBeLessThan(40_000);
      }
    }
  });

  test.each(replicas)("the $name replica alone serves the level any", async ({ id }) => {
    await sleepUnder(leader);
    const { key, expiredMs } = await putBrief(id, 2000);
    await cluster.settled(present);
    for (const other of ["1", "2", "3"]) if (other !== id) await cluster.kill(other);
    // The value is overdue by then, and nobody can remove it.
    await sleep(Math.max(0, expiredMs + 500 - Date.now()));
    const read = (path: string) => edge(id).send("GET", `${path}?consistency=any`);
    // On a slow machine, the value has expired before the majority was lost.
    expect([200, 404]).toContain((await read(`/keys/${key}`)).status);
    expect((await read("/keys")).status).toBe(200);
    expect(await read("/keys/first")).toMatchObject({ status: 200, body: "of the release" });
    expect([404, 503]).toContain((await edge(id).once.get(key, "?timeout=1s")).status);
  });
});
