/** Workers of their own: every kind of request to a mix of a release and the present build. */
import { afterEach, expect, test } from "vitest";
import { EventSource } from "../../support/clients/event-source.ts";
import { eventually } from "../../support/eventually.ts";
import { PatientClient, fetchFinal, json } from "../../support/clients/patient-client.ts";
import { type Release, RollingCluster } from "../../support/clusters/rolling-cluster.ts";
import { type StoreResponse, isWritten } from "../../support/clients/store-client.ts";

let cluster: RollingCluster;

/** An export with a single key. */
const lines = [
  '{"format":"quorumkv-export","version":1,"namespace":"a","revision":1}',
  '{"key":"restored","value":"x"}',
  '{"done":true,"count":1,"revision":1}',
];

/** Uses every kind of request through one edge, on keys that begin with `at`. */
async function useEverything(client: PatientClient, at: string): Promise<void> {
  const send = (...request: Parameters<PatientClient["send"]>): Promise<StoreResponse> =>
    client.succeed(...request);
  const begin = await send("PUT", `/keys/${at}/a`, "1", { "Content-Type": "text/plain" });
  const revision = Number(begin.headers.get("KV-Revision"));
  const source = new EventSource(
    `${cluster.url("1")}/v1/ns/default/watch?prefix=${at}/&from=${revision}`,
  );
  source.start();
  try {
    // Conditions, metadata and idempotency keys.
    const tag = begin.headers.get("ETag")!;
    const headers = { "If-Match": tag, "KV-Metadata": '{"n":1}', "Idempotency-Key": at };
    const put = await send("PUT", `/keys/${at}/a`, "2", headers);
    const replayed = await send("PUT", `/keys/${at}/a`, "2", headers);
    expect(replayed.headers.get("ETag")).toBe(put.headers.get("ETag"));
    expect(replayed.headers.get("Idempotency-Replayed")).toBe("true");
    const { status } = await client.send("PUT", `/keys/${at}/a`, "3", { "If-Match": tag });
    expect(status).toBe(412);
    const got = await client.get(`${at}/a`);
    expect(got).toMatchObject({ status: 200, body: "2" });
    expect(got.headers.get("KV-Metadata")).toBe('{"n":1}');

    // Expiry, leases and locks.
    await send("PUT", `/keys/${at}/brief?ttl=1s`, "x");
    const { lease } = await json<{ lease: string }>(send("POST", "/leases?ttl=1h"));
    await send("PUT", `/keys/${at}/leased?lease=${lease}`, "x");
    await send("PUT", `/leases/${lease}`);
    expect(await json(send("GET", `/leases/${lease}`))).toMatchObject({ keys: [`${at}/leased`] });
    await send("DELETE", `/leases/${lease}`);
    expect((await client.get(`${at}/leased`)).status).toBe(404);
    const { token } = await json<{ token: number }>(send("POST", `/locks/${at}/lock?ttl=1h`, "me"));
    expect((await client.send("POST", `/locks/${at}/lock?ttl=1h`, "you")).status).toBe(409);
    await send("DELETE", `/locks/${at}/lock?token=${token}`);

    // Transactions, batch reads and range deletes.
    const transaction = {
      if: [{ key: `${at}/a`, value: "2" }],
      then: [
        { op: "increment", key: `${at}/n`, by: 5 },
        { op: "get", key: `${at}/a` },
      ],
    };
    expect(await json(send("POST", "/txn", JSON.stringify(transaction)))).toMatchObject({
      succeeded: true,
      results: [{ value: 5 }, { value: "2" }],
    });
    const keys = { keys: [`${at}/n`, `${at}/nothing`] };
    expect(await json(send("POST", "/get", JSON.stringify(keys)))).toMatchObject({
      keys: [{ value: "5" }, { found: false }],
    });
    await send("PUT", `/keys/${at}/gone`, "x");
    expect(await json(send("DELETE", `/keys?prefix=${at}/gone`))).toMatchObject({ deleted: 1 });

    // A value that is stored in parts.
    const large = new Uint8Array(1_500_000).fill(97);
    await send("PUT", `/keys/${at}/large`, large);
    expect((await client.get(`${at}/large`)).body === "a".repeat(large.length)).toBe(true);

    // Reads of every consistency level, and of an older revision.
    const bookmark = (await client.get(`${at}/a`)).headers.get("KV-Bookmark")!;
    for (const query of ["consistency=bounded&max_staleness=5s", "consistency=any"]) {
      await send("GET", `/keys?${query}`);
    }
    const session = { "KV-Bookmark": bookmark };
    const read = await send("GET", `/keys/${at}/a?consistency=session`, undefined, session);
    expect(read.body).toBe("2");
    expect((await client.get(`${at}/a`, `?revision=${revision}`)).body).toBe("1");

    // Lists, counts, streams and exports. The brief key expires on time.
    await eventually("the brief key has expired", async () => {
      return (await client.get(`${at}/brief`)).status === 404;
    });
    const names = [`${at}/a`, `${at}/large`, `${at}/n`];
    expect(await json(send("GET", `/keys?prefix=${at}/`))).toMatchObject({
      keys: names.map((name) => ({ name })),
    });
    expect(await json(send("GET", `/keys?prefix=${at}/&count`))).toMatchObject({ count: 3 });
    const ndjson = { Accept: "application/x-ndjson" };
    const stream = await send("GET", `/keys?prefix=${at}/&values`, undefined, ndjson);
    expect(stream.body.trim().split("\n").at(-1)).toContain('{"done":true,"count":3');
    expect((await send("GET", "/export")).body).toContain(`"key":"${at}/n","value":"5"`);

    const poll = await json<{ events: { key: string }[] }>(
      send("GET", `/watch?prefix=${at}/&from=${revision}&wait=10s`),
    );
    expect(poll.events[0]!.key).toBe(`${at}/a`);
    expect(await json(send("GET", "/watch?prefix=other&wait=0"))).toMatchObject({ events: [] });
    await eventually("every change has been watched", () => {
      const events = source.events.map(({ type, key }) => `${type} ${key.slice(at.length + 1)}`);
      // The expiry happens at its own time.
      expect(events.filter((event) => event === "expire brief")).toHaveLength(1);
      expect(events.filter((event) => event !== "expire brief")).toEqual([
        "put a",
        "put brief",
        "put leased",
        "delete leased",
        "put lock",
        "delete lock",
        "put n",
        "put gone",
        "delete gone",
        "put large",
      ]);
      return true;
    });
  } finally {
    await source.stop();
  }
}

/** Uses the renewal of a lock, request ids and the API of Workers KV, on keys that begin with `at`. */
async function useRenewalsAndRetries(
  client: PatientClient,
  url: string,
  at: string,
): Promise<void> {
  const { token } = await json<{ token: number }>(
    client.succeed("POST", `/locks/${at}/renewed?ttl=1h`, "me"),
  );
  await client.succeed("PUT", `/locks/${at}/renewed?token=${token}`);

  // A retry under the same id is not applied again.
  const id = { "KV-Request-Id": `${at}-1` };
  const before = await client.succeed("GET", `/keys/${at}/a`, undefined, id);
  const floor = before.headers.get("KV-Sequence")!;
  const put = () => client.succeed("PUT", `/keys/${at}/repeated?retry_floor=${floor}`, "x", id);
  expect((await put()).headers.get("ETag")).toBe((await put()).headers.get("ETag"));

  const value = `${url}/client/v4/accounts/any/storage/kv/namespaces/default/values/${at}%2Fkv`;
  expect((await fetchFinal(value, { method: "PUT", body: "x" })).status).toBe(200);
  expect((await fetchFinal(value)).body).toBe("x");
}

/** Uses limited increments, touch and lock ids, on keys that begin with `at`. */
async function useLimitsAndLockIds(client: PatientClient, at: string): Promise<void> {
  const key = `${at}/limited`;
  const then = [
    { op: "increment", key, by: 2, max: 9, ttl: "1h" },
    { op: "touch", key, ttl: "2h" },
  ];
  expect(await json(client.succeed("POST", "/txn", JSON.stringify({ then })))).toMatchObject({
    results: [{ value: 2 }, { found: true }],
  });

  // A retry with the same lock id learns the fencing token of the first attempt.
  const id = { "KV-Lock-Id": crypto.randomUUID() };
  const lock = ["POST", `/locks/${at}/with-id?ttl=1h`, "me", id] as const;
  const { token } = await json<{ token: number }>(client.succeed(...lock));
  expect(await json(client.send(...lock))).toMatchObject({ code: "lock_held", own_token: token });
}

/** Uses comparisons and the cache of the edge, on keys that begin with `at`. */
async function useComparisonsAndCache(client: PatientClient, at: string): Promise<void> {
  const key = `${at}/left`;
  await client.succeed("PUT", `/keys/${key}`, "1");
  const take = JSON.stringify({
    if: [{ key, value: { gt: 0 } }],
    then: [{ op: "increment", key, by: -1 }],
  });
  await client.succeed("POST", "/txn", take);
  expect((await client.send("POST", "/txn", take)).status).toBe(412);

  // The edge's cache serves the old value until a replica tells it of the change.
  const readCached = async (): Promise<string> =>
    (await client.succeed("GET", `/keys/${key}?consistency=bounded&max_staleness=300ms`)).body;
  await eventually("the cache has the value", async () => (await readCached()) === "0");
  await client.succeed("PUT", `/keys/${key}`, "2");
  await eventually("the cache has the change", async () => (await readCached()) === "2");
}

/** Compacts the namespace, and waits until all replicas are done. */
async function compact(client: PatientClient): Promise<void> {
  const { index } = await json<{ index: number }>(client.succeed("POST", "/compact"));
  await eventually("all replicas are compacted", async () => {
    const { replicas } = await json<{ replicas: { stage: string }[] }>(
      client.succeed("POST", `/compact?index=${index}`),
    );
    return replicas.map(({ stage }) => stage).join(" ") === "done done done";
  });
}

/** Reads from a namespace that does not exist, and watches its creation, through the edge at `url`. */
async function useMissingNamespace(url: string): Promise<void> {
  expect((await fetchFinal(`${url}/keys/a`)).status).toBe(404);
  expect(await json(fetchFinal(`${url}/keys`))).toMatchObject({ keys: [], revision: 0 });
  const stream = await fetchFinal(`${url}/keys`, { headers: { Accept: "application/x-ndjson" } });
  expect(stream.body).toBe('{"done":true,"count":0,"revision":0}\n');
  expect((await fetchFinal(`${url}/export`)).status).toBe(404);
  const polling = fetchFinal(`${url}/watch?wait=60s`);
  // If the test fails before, the cluster ends the poll.
  polling.catch(() => {});
  const source = new EventSource(`${url}/watch?from=0`);
  source.start();
  try {
    expect((await fetchFinal(`${url}/keys/a`, { method: "PUT", body: "x" })).status).toBe(201);
    await eventually("the stream shows the put", () => source.events.length === 1);
    expect(await json(polling)).toMatchObject({ revision: 1 });
  } finally {
    await source.stop();
  }
}

export function testMixedBuilds(releases: readonly Release[]): void {
  afterEach(() => cluster.stop());

  test.each(releases)(
    "a scrape creates no namespace at a replica of release %s",
    async (release) => {
      cluster = await RollingCluster.start([release, "present", "present"]);
      for (let i = 0; i < 2; i++) {
        await eventually("the namespace is reported as missing", async () => {
          const { body } = await fetchFinal(`${cluster.url("2")}/metrics?ns=nowhere`);
          expect(body).toContain('quorumkv_exists{namespace="nowhere"} 0\n');
          return true;
        });
      }
    },
  );

  test.each(releases)(
    "both edges create namespaces while replica 1 runs release %s",
    async (release) => {
      cluster = await RollingCluster.start([release, "present", "present"]);
      const edges = [cluster.url("1"), cluster.url("2")];
      for (const [i, edge] of edges.entries()) {
        await new PatientClient(edge, `by-put-${i}`).succeed("PUT", "");
        await new PatientClient(edge, `by-write-${i}`).succeed("PUT", "/keys/a", "x");
        const other = new PatientClient(edges[1 - i]!, `by-write-${i}`);
        expect((await other.succeed("GET", "/keys/a")).body).toBe("x");
      }
      const names = ["by-put-0", "by-put-1", "by-write-0", "by-write-1"];
      for (const edge of edges) {
        await eventually("all namespaces are listed", async () => {
          const listed: unknown = await (await fetch(`${edge}/v1/ns`)).json();
          expect(listed).toMatchObject({ namespaces: names.map((name) => ({ name })) });
          return true;
        });
      }
    },
  );

  test.each(releases)(
    "every request works through both edges while a replica of release %s follows, and while it leads",
    async (release) => {
      cluster = await RollingCluster.halfway(release);
      await useMissingNamespace(`${cluster.url("1")}/v1/ns/new-edge`);
      await useMissingNamespace(`${cluster.url("3")}/v1/ns/old-edge`);
      const history = cluster.clients[0].succeed("PUT", "/history?keep=1h");
      const { readable_from: earliest } = await json<{ readable_from: number }>(history);
      for (const leader of ["3", "1"]) {
        await cluster.transferLeadership(leader, "1");
        await Promise.all(
          cluster.clients.map(async (client, i) => {
            const at = `leader-${leader}/edge-${i}`;
            await useEverything(client, at);
            await useRenewalsAndRetries(client, cluster.url(i === 0 ? "1" : "3"), at);
            await useLimitsAndLockIds(client, at);
            await useComparisonsAndCache(client, at);
          }),
        );
        // Through the edge of the other build than the leader's.
        await compact(cluster.clients[leader === "3" ? 0 : 1]);
        await cluster.settled("1");
        const earlier = `{"done":true,"count":1,"revision":${earliest}}`;
        await eventually("an earlier revision is exported", async () => {
          // A busy machine can have changed the leader.
          await cluster.transferLeadership(leader, "1");
          const { body } = await cluster.clients[0].once.send(
            "GET",
            `/export?revision=${earliest}`,
          );
          expect(body).toContain(earlier);
          return true;
        });
      }
    },
  );

  test.each(releases)(
    "a group with a replica of release %s becomes quiescent and wakes",
    async (release) => {
      cluster = await RollingCluster.halfway(release, { SLEEP_AFTER_MS: "300" });
      for (const leader of ["3", "1"]) {
        await cluster.transferLeadership(leader, "1");
        for (const [i, client] of cluster.clients.entries()) {
          await cluster.asleep();
          await eventually("a put without an idempotency key succeeds", async () =>
            isWritten(await client.once.put("a", `${leader} ${i}`)),
          );
          await cluster.asleep();
          expect((await client.get("a")).body).toBe(`${leader} ${i}`);
        }
        // The others replace a leader that is lost while quiescent.
        await cluster.asleep();
        await cluster.kill(leader);
        const other = new PatientClient(cluster.url("2"));
        expect((await other.get("a")).body).toBe(`${leader} 1`);
        await cluster.restart(leader, leader === "3" ? release : "present");
        await cluster.settled("2");
      }
    },
  );

  test.each(releases)(
    "keys are replaced and namespaces deleted while a replica of release %s follows, and while it leads",
    async (release) => {
      cluster = await RollingCluster.halfway(release);
      const [present, older] = cluster.clients;
      for (const leader of ["3", "1"]) {
        await cluster.transferLeadership(leader, "1");
        const importPiece = (piece: number, text: string) =>
          older.succeed("POST", `/import?replace&restore=r-${leader}&piece=${piece}`, text);
        await importPiece(1, `${lines[0]}\n${lines[1]}\n`);
        expect(await json(importPiece(2, lines[2]!))).toMatchObject({ imported: 1 });
        const restore = ["POST", "/import?replace", lines.join("\n")] as const;
        expect(await json(present.succeed(...restore))).toMatchObject({ imported: 1 });
        for (const client of cluster.clients) {
          expect(await json(client.succeed("GET", "/keys?count"))).toMatchObject({ count: 1 });
          await client.deleteNamespace();
          expect((await client.get("restored")).status).toBe(404);
          await client.succeed("PUT", "/keys/again", "x");
          await cluster.settled("1");
        }
      }
      await cluster.restart("3", release);
      await cluster.settled("1");
      expect((await cluster.clients[1].get("again")).body).toBe("x");
    },
  );
}
