// @module-tag long
/** Workers of their own: a large state of release 0.2 is converted while replicas are killed and written to. */
import { afterEach, expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { type PatientClient, json } from "../support/clients/patient-client.ts";
import { RollingCluster } from "../support/clusters/rolling-cluster.ts";
import { Writer, findMissingKeys, isWritten } from "../support/clients/store-client.ts";

let cluster: RollingCluster;
afterEach(() => cluster.stop());

const keyCount = 2000;
const keyOf = (i: number): string => `state/${String((i * 7919) % keyCount).padStart(5, "0")}`;
const valueOf = (i: number, round: number): string =>
  `${i} ${round} `.repeat(i % 50 === 0 ? 800 : 20);

/** Stores a state by requests that release 0.2 has. Returns what must be readable. */
async function fill(client: PatientClient) {
  const expected = new Map<string, string | null>();
  const { lease } = await json<{ lease: string }>(client.succeed("POST", "/leases?ttl=1h"));
  const { lease: doomed } = await json<{ lease: string }>(client.succeed("POST", "/leases?ttl=1h"));
  const put = async (round: number, step: number): Promise<number> => {
    let revision = 0;
    for (let from = 0; from < keyCount; from += 100 * step) {
      const then: object[] = [];
      for (let i = from; i < Math.min(keyCount, from + 100 * step); i += step) {
        const [key, value] = [keyOf(i), valueOf(i, round)];
        const kind = round === 1 ? {} : i % 7 === 0 ? { ttl: "1h" } : {};
        const leased = i % 11 === 0 ? { lease } : i % 13 === 0 ? { lease: doomed } : kind;
        then.push({ op: "put", key, value, ...leased });
        expected.set(key, value);
      }
      ({ revision } = await json<{ revision: number }>(
        client.succeed("POST", "/txn", JSON.stringify({ then })),
      ));
    }
    return revision;
  };
  await put(0, 1);
  await client.succeed("PUT", "/history?keep=1h");
  const first = await put(1, 1);
  const earlier = new Map(expected);
  await put(2, 3);
  for (let i = 0; i < keyCount; i += 17) {
    if (i < 1700) await client.succeed("DELETE", `/keys/${encodeURIComponent(keyOf(i))}`);
    if (i < 1700) expected.set(keyOf(i), null);
  }
  for (let i = 0; i < 4; i++) {
    const value = String(i).repeat(1_400_000 + i);
    await client.succeed("PUT", `/keys/large-${i}`, value);
    expected.set(`large-${i}`, value);
  }
  for (let i = 0; i < 100; i++) await client.succeed("PUT", "/keys/hot", `hot ${i}`);
  expected.set("hot", "hot 99");
  const headers = { "Idempotency-Key": "once" };
  const once = await client.succeed("PUT", "/keys/once", "1", headers);
  await client.succeed("PUT", "/keys/once", "2");
  expected.set("once", "2");
  const { token } = await json<{ token: number }>(
    client.succeed("POST", "/locks/lock?ttl=1h", "me"),
  );
  return { expected, earlier, first, doomed, once, token };
}

/** Compares the values of an export with the expected ones. */
async function findDifferences(
  client: PatientClient,
  expected: ReadonlyMap<string, string | null>,
  query = "",
): Promise<string[]> {
  const { body } = await client.succeed("GET", `/export${query}`);
  const lines = body.trim().split("\n");
  const rows = lines.map((line) => JSON.parse(line) as { key?: string; value?: string });
  const found = new Map(rows.map(({ key, value }) => [key, value]));
  // An export has large values in several lines.
  for (const [key, value] of expected)
    if ((value?.length ?? 0) > 1_000_000)
      found.set(key, (await client.succeed("GET", `/keys/${key}${query}`)).body);
  return [...expected].flatMap(([key, value]) => {
    const present = found.get(key) ?? null;
    return present === value ? [] : `${key}: ${present?.slice(0, 60)}, not ${value?.slice(0, 60)}`;
  });
}

/** Stops a replica until the leader has compacted the entries that it needs. */
async function catchUpBySnapshot(id: string, leader: string): Promise<void> {
  await cluster.transferLeadership(leader, "1");
  const behind = (await cluster.replica(id, "1")).lastLogIndex!;
  await cluster.kill(id);
  await eventually("the log is compacted", async () => {
    await cluster.clients[0].put("filler", "x".repeat(50_000));
    const { firstLogIndex } = await cluster.replica(leader, "1");
    return firstLogIndex! > behind + 1;
  });
  await cluster.restart(id, "present");
  await eventually("caught up", async () => {
    const { firstLogIndex, lastApplied } = await cluster.replica(id, "1");
    const { commitIndex } = await cluster.replica(leader, "1");
    return firstLogIndex! > behind + 1 && commitIndex! - lastApplied! < 50;
  });
}

test("a large state is converted during writes and crashes, and sent as a snapshot", async () => {
  cluster = await RollingCluster.start(["0.2", "0.2", "0.2"], { LOG_BYTES: "200000" });
  await eventually("the namespace is created", () => cluster.clients[0].succeed("PUT", ""));
  const state = await fill(cluster.clients[0]);
  const brief = Date.now() + 8000;
  for (let i = 0; i < 40; i++)
    await cluster.clients[0].succeed("PUT", `/keys/brief-${i}?ttl=8s`, "x");
  const ids = ["2", "3", "1"];
  await Promise.all(ids.map((id) => cluster.restart(id, "present")));
  const writers: Writer[] = [];
  for (let round = 0; round < 4; round++) {
    for (const id of ids) {
      const via = cluster.clients[id === "1" ? 1 : 0];
      const writer = new Writer(via.once, `during-${round}-${id}`).start();
      writers.push(writer);
      await writer.progress(3 + 5 * round);
      await cluster.restart(id, "present");
      await writer.stop();
    }
    if (round === 0) await catchUpBySnapshot("3", "2");
    if (round < 2) expect(await findDifferences(cluster.clients[0], state.expected)).toEqual([]);
  }
  await cluster.settled("1");
  for (const [i, leader] of ["1", "2", "3"].entries()) {
    await cluster.transferLeadership(leader, "1");
    const [client] = cluster.clients;
    expect(await findDifferences(client, state.expected)).toEqual([]);
    const query = `?revision=${state.first}`;
    expect(await findDifferences(client, state.earlier, query)).toEqual([]);
    for (const writer of writers) {
      expect(await findMissingKeys(client, writer.acknowledged)).toEqual([]);
    }
    await eventually("brief keys expire", () => Date.now() > brief);
    await eventually(
      "brief keys are gone",
      async () =>
        (await json<{ count: number }>(client.send("GET", "/keys?prefix=brief-&count"))).count ===
        0,
    );
    const replayed = await client.succeed("PUT", "/keys/once", "1", { "Idempotency-Key": "once" });
    expect(replayed.headers.get("ETag")).toBe(state.once.headers.get("ETag"));
    expect(replayed.headers.get("Idempotency-Replayed")).toBe("true");
    expect((await client.send("POST", "/locks/lock?ttl=1h", "you")).status).toBe(409);
    await client.succeed("PUT", `/locks/lock?token=${state.token}`);
    const count = async () =>
      (await json<{ count: number }>(client.send("GET", "/keys?prefix=state/&count"))).count;
    expect(await count()).toBe(
      [...state.expected].filter(([key, value]) => key.startsWith("state/") && value !== null)
        .length,
    );
    if (i === 1) {
      await client.succeed("DELETE", `/leases/${state.doomed}`);
      for (let n = 0; n < keyCount; n++)
        if (n % 11 !== 0 && n % 13 === 0) state.expected.set(keyOf(n), null);
    }
  }
  await cluster.settled("1");
  expect(isWritten(await cluster.clients[0].put("end", "1"))).toBe(true);
}, 900_000);
