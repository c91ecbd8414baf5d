// @module-tag long
/** `quorumkv verify` with the replicas of a cluster. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../../src/cluster/start.ts";
import { dollarsOf, workerDollars } from "../../../src/protocol/prices.ts";
import { asleep } from "../../support/clusters/cluster-status.ts";
import { retryingFetch, createNamespaces } from "../../support/clients/retrying-fetch.ts";
import { CliUnderTest, type Surroundings } from "../cli-under-test.ts";

type Fetch = NonNullable<Surroundings["fetch"]>;

const cli = new CliUnderTest();
let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster();
  // This also creates the registry, so that the first command need not wait for that.
  await createNamespaces(cluster.url, ["default"]);
});

afterAll(() => cluster.stop());

const verify = (proxy: Fetch, ...args: readonly string[]) =>
  cli.run(["verify", ...args], { env: { QUORUMKV_URL: cluster.url }, fetch: proxy });

/** With these options, the command sends all its requests on a slow machine too. */
const unhurried = ["--time", "10m"];

/** Runs something before the request of this number. */
function before(count: number, run: () => Promise<void>): () => Promise<void> {
  let requests = 0;
  return async () => {
    if (++requests === count) await run();
  };
}

test("The calculated price is about that of all operations of the cluster", async () => {
  /** Waits until the counts are constant. The scrapes of `asleep` would add to the price. */
  const dollars = async (previous = -1): Promise<number> => {
    const { requests, rows, time } = dollarsOf(await cluster.counts());
    const sum = (requests + rows + time) / 1e6;
    if (sum === previous) return sum;
    await new Promise((resolve) => setTimeout(resolve, 1500));
    return dollars(sum);
  };
  await asleep(cluster);
  const spent = await dollars();
  const { code, stdout } = await verify(fetch, ...unhurried, "--json");
  const result = JSON.parse(stdout) as { requests: number; calculated_dollars: number };
  const price = (await dollars()) - spent + (workerDollars * result.requests) / 1e6;
  expect(result.calculated_dollars).toBeGreaterThan(0.6 * price);
  expect(result.calculated_dollars).toBeLessThan(1.4 * price);
  expect(code).toBe(0);
});

test("The loss of the leader is no violation", async () => {
  // Replica 1 creates and leads each new namespace.
  const kill = before(100, () => cluster.kill("1"));
  const restart = before(250, () => cluster.restart("1"));
  const { code, stdout } = await verify(
    async (url, init) => {
      await kill();
      await restart();
      return fetch(url, init);
    },
    ...unhurried,
  );
  expect(stdout).toMatch(/^history +linearizable\nreplicas +the states of all 3 are equal/m);
  expect(code).toBe(0);
});

test("A replica that is away leaves the comparison undecided", async () => {
  const kill = before(100, () => cluster.kill("1"));
  const { code, stdout } = await verify(
    async (url, init) => {
      await kill();
      return fetch(url, init);
    },
    ...unhurried,
  );
  await cluster.restart("1");
  expect(stdout).toMatch(
    /^history +linearizable\nreplicas +not decided: replica 1 in local does not respond$/m,
  );
  expect(code).toBe(5);
});

test("A replica with another state is a violation", async () => {
  const { code, stdout } = await verify(async (url, init) => {
    const response = await fetch(url, init);
    if (!url.endsWith("/cluster")) return response;
    const text = await response.text();
    const [hash] = /(?<="stateHash": ")[^"]+/.exec(text)!;
    return new Response(text.replace(hash, `${hash.slice(0, -1)}x`), response);
  });
  expect(stdout).toMatch(/^replicas +DIFFERENT: the state hashes at entry \d+ differ: 2\.\w+x at/m);
  expect(code).toBe(1);
});

/** @param url the URL of a namespace. */
async function changeLeader(url: string): Promise<void> {
  const { leader } = await (await retryingFetch(`${url}/cluster`)).json<{ leader: string }>();
  const body = JSON.stringify({ replica: leader === "2" ? "3" : "2" });
  const response = await retryingFetch(`${url}/cluster/leader`, { method: "POST", body });
  expect(response.status, await response.text()).toBe(200);
}

test("--cold recognises restarted replicas, and a write that wakes them", async () => {
  let idleTimes = 0;
  const proxy: Fetch = async (url, init) => {
    // Only before the cold write, the replicas lose their memory as by an eviction.
    if (url.endsWith("/livez") && ++idleTimes === 1) {
      for (const id of ["1", "2", "3"]) await cluster.kill(id);
      for (const id of ["1", "2", "3"]) await cluster.restart(id);
    }
    const response = await fetch(url, init);
    // A change of the leader wakes the namespace. Whether the write itself does depends on the speed of the machine.
    if (idleTimes === 1 && init?.method === "PUT") await changeLeader(url.split("/keys/")[0]!);
    return response;
  };
  const { code, stdout } = await verify(proxy, "--cold", "--idle", "10ms", "--json");
  expect(JSON.parse(stdout)).toMatchObject({
    write: { replicas: 3, restarted_replicas: 3, woke_namespace: true },
    read: { replicas: 3, restarted_replicas: 0 },
  });
  expect(code).toBe(0);
});
