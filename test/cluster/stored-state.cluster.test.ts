/** One workerd for each release: the present code opens the state that replicas of a release have stored. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { Tokens } from "../../src/client/namespaces.ts";
import type { ClusterStatus } from "../../src/cluster/start.ts";
import {
  ann,
  bob,
  firstOrder,
  mails,
  orderOnce,
  orders,
  users,
} from "../fixtures/stored-application.ts";
import {
  type Answered,
  type Exchanges,
  type StoredNamespace,
  type StoredState,
  answerOf,
  changesAt,
  initOf,
  namespaceUrl,
  removedTenant,
  rootToken,
  unpack,
  vars,
  withoutJurisdictions,
} from "../fixtures/stored-state.ts";
import { eventually } from "../support/eventually.ts";
import { reservePort } from "../support/clusters/reserved-ports.ts";
import { PatientClient, fetchFinal, json } from "../support/clients/patient-client.ts";
import { patientTimers, releases, releasesSince } from "../support/clusters/rolling-cluster.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";
import { Workerd } from "../support/clusters/workerd.ts";

const textOf = (body: unknown): string => (typeof body === "string" ? body : JSON.stringify(body));

// Each erasure of `default` waits a minute for an unfinished upload to expire, so the releases run concurrently.
// Vitest's `maxConcurrency` limits the number of processes.
describe.concurrent.each(releases)("release %s", (release) => {
  describe("its stored state", { concurrent: false }, () => defineTests(release));
});

/** The tests share one store, and depend on their order. */
function defineTests(release: (typeof releases)[number]): void {
  const recording = join(import.meta.dirname, `../fixtures/release-${release}`);
  const state = JSON.parse(readFileSync(join(recording, "state.json"), "utf8")) as StoredState;
  const namespaces: Readonly<Record<string, StoredNamespace>> = { default: state, ...state.others };
  const existing = Object.keys(namespaces).filter((name) => namespaces[name]!.members.length > 0);
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-stored-"));
  let workerd: Workerd;
  let client: PatientClient;

  async function start(secrets: Readonly<Record<string, string>> = {}): Promise<void> {
    const script = withoutJurisdictions(await bundleWorker(null));
    const port = await reservePort();
    workerd = new Workerd({
      folder,
      port,
      script,
      vars: { ...vars, ...patientTimers, ...secrets },
    });
    await workerd.start();
    client = new PatientClient(workerd.url);
  }

  beforeAll(async () => {
    unpack(join(recording, "disk.br"), join(folder, "disk"));
    await start();
  });

  afterAll(async () => {
    await workerd.kill();
    rmSync(folder, { recursive: true, force: true });
  });

  const status = async (): Promise<ClusterStatus> =>
    JSON.parse((await client.send("GET", "/cluster")).body) as ClusterStatus;

  async function lead(namespace: string, replica: string): Promise<void> {
    const group = new PatientClient(workerd.url, namespace);
    await eventually(`replica ${replica} leads`, async () => {
      const answer = await group.send("POST", "/cluster/leader", JSON.stringify({ replica }));
      if (answer.status !== 200) throw new Error(answer.body);
      return true;
    });
  }

  async function expectSameAnswers(base: string, exchanges: Exchanges): Promise<void> {
    for (const { request, answer } of exchanges) {
      const { method, path } = request;
      // A restart or a replayed lock gives a lease its full duration again. Pages of keys, namespaces and leases have new fields.
      const differing = /"expires":[\d.]+|,"cursors":\{.*?\}|,"placement_off":".*?"/;
      const isComplete = /,"(?:list|count)_complete":true(?=,"revision")/;
      const compare = (each: Answered): Answered =>
        path === "" || /^\/(?:leases|locks|client)\//.test(path)
          ? { ...each, body: textOf(each.body).replace(differing, "").replace(isComplete, "") }
          : each;
      const response = await fetchFinal(`${base}${path}`, initOf(request));
      let present = answerOf(response);
      if (response.followsUnknownOutcome) {
        // The earlier attempt may have deleted the namespace, or stored the response.
        if (path.startsWith("?confirm=") && present.status === 404) continue;
        const { "idempotency-replayed": _, ...headers } = present.headers;
        if (!("idempotency-replayed" in answer.headers)) present = { ...present, headers };
      }
      expect(compare(present), `${method} ${path}`).toEqual(compare(answer));
    }
  }

  /** Compares the lines of the export, which can have more fields than those of the release. */
  async function expectSameExport(): Promise<void> {
    const recorded = gunzipSync(readFileSync(join(recording, "export.ndjson.gz"))).toString();
    const { body } = await client.send("GET", "/export");
    const [present, old] = [body, recorded].map((text) =>
      text.split("\n").map((line) => JSON.parse(line || "null") as unknown),
    );
    expect(present).toMatchObject(old!);
  }

  async function expectSameNamespace(name: string, except: readonly string[] = []): Promise<void> {
    const { exchanges, changes, watchFrom } = namespaces[name]!;
    const base = namespaceUrl(workerd.url, name);
    const others = name === "default" ? [...except, "/export"] : except;
    await expectSameAnswers(
      base,
      exchanges.filter(({ request }) => !others.includes(request.path)),
    );
    if (name === "default") await expectSameExport();
    // The replica that serves the watch may lag behind.
    await eventually("the watch returns every change", async () => {
      expect(await changesAt(base, watchFrom)).toEqual(changes);
      return true;
    });
  }

  // The replicas of the others are equal, and were not replaced.
  const leaders = existing.flatMap((name) => {
    const { members } = namespaces[name]!;
    return (name === "default" ? members : members.slice(-1)).map((id) => [name, id] as const);
  });
  test.each(leaders)("namespace %s is served completely by replica %s", async (name, replica) => {
    await lead(name, replica);
    await expectSameNamespace(name);
  });

  test.each(existing)("namespace %s is sent completely to a new replica", async (name) => {
    const replaces = namespaces[name]!.members[0]!;
    const group = new PatientClient(workerd.url, name);
    const added = await group.changeMembers("POST", "", { replaces });
    expect(added).toHaveLength(1);
    await lead(name, added[0]!);
    await expectSameNamespace(name, ["/cluster/members"]);
  });

  test.each(existing)("namespace %s is complete after an erasure of its garbage", async (name) => {
    const group = new PatientClient(workerd.url, name);
    const { index } = JSON.parse((await group.send("POST", "/compact")).body) as { index: number };
    await eventually("the erasure is done", async () => {
      const { replicas } = JSON.parse(
        (await group.send("POST", `/compact?index=${index}`)).body,
      ) as {
        replicas: { stage: string }[];
      };
      return replicas.every(({ stage }) => stage === "done");
    });
    // The changes for watches have lost their replaced values.
    const skipped = name === "default" ? ["/cluster/members", "/export"] : ["/cluster/members"];
    const exchanges = namespaces[name]!.exchanges.filter(
      ({ request }) => !skipped.includes(request.path),
    );
    await expectSameAnswers(namespaceUrl(workerd.url, name), exchanges);
    if (name === "default") await expectSameExport();
  });

  const missing = Object.keys(namespaces).filter((name) => !existing.includes(name));
  test.each(missing)("namespace %s remains deleted", (name) => expectSameNamespace(name));

  const { store, revoked } = state;
  if (store !== undefined) {
    test("the registry is complete", () => expectSameAnswers(workerd.url, store.exchanges));

    test("later requests have the same results, as after a restart", async () => {
      for (const [name, { later = [] }] of Object.entries(namespaces)) {
        await expectSameAnswers(namespaceUrl(workerd.url, name), later);
      }
      await expectSameAnswers(workerd.url, store.later);
    });
  }

  const connect = (): QuorumKV =>
    new QuorumKV({ url: workerd.url, namespace: "application", retryMs: 50_000 });

  if (releasesSince("0.5").includes(release)) {
    test("a collection has its records and indexes", async () => {
      const kv = connect();
      const items = [
        { id: "ann@home/1", value: ann },
        { id: "..", value: bob },
      ];
      expect(await users(kv).find("email", ann.email)).toEqual(items[0]);
      expect((await users(kv).list({ index: "team", where: ann.team })).items).toEqual(items);
      await expect(users(kv).put("copy", bob)).rejects.toMatchObject({ code: "not_unique" });
      for (const { id } of items) await users(kv).delete(id);
      expect((await kv.list({ prefix: "users" })).keys).toMatchObject([{ name: "users:indexes" }]);
    });

    test("a queue has its jobs and dead letters, and accepts a receipt of the release", async () => {
      const kv = connect();
      const jobs = mails(kv);
      expect(await jobs.enqueue("again", { once: "welcome/ann" })).toBeNull();
      const ran: string[] = [];
      await jobs.drain(({ data, attempt }) => void ran.push(`${data} ${attempt}`));
      expect(ran.toSorted()).toEqual(["failed once 2", "waiting 1"]);
      expect(await jobs.ack((await kv.get("receipt"))!)).toBe(true);
      const left = await kv.list({ prefix: "mails:data/", values: true });
      expect(left.keys).toMatchObject([{ value: '"delayed"' }]);
      expect((await jobs.dead.list()).items).toMatchObject([
        { value: { data: "dead", attempts: 2, error: "Error: refused" } },
      ]);
    });
  }

  if (releasesSince("0.6").includes(release)) {
    test("a transaction with an idempotency key returns its stored result, and an index has its date", async () => {
      const kv = connect();
      expect(await orderOnce(kv, "second")).toBe("first");
      const { items } = await orders(kv).list({ index: "at", where: firstOrder.at });
      expect(items).toEqual([{ id: "first", value: firstOrder }]);
    });
  }

  test("accepts new writes at the next revisions", async () => {
    const { revision } = await json<{ revision: number }>(client.succeed("GET", "/keys"));
    const put = await client.put("new", "1", "?ttl=1h");
    expect(put).toMatchObject({ status: 201 });
    expect(put.headers.get("KV-Revision")).toBe(String(revision + 1));
    expect((await client.put("a", "3")).status).toBe(200);
    expect((await client.get("a", `?revision=${revision}`)).body).toBe("2");
    expect((await client.get("a")).body).toBe("3");
    await eventually("all replicas are equal", async () => {
      const { replicas: all } = await status();
      const shown = all.map(({ lastApplied, stateHash }) => `${lastApplied} ${stateHash}`);
      return all.length === state.members.length && new Set(shown).size === 1;
    });
  });

  test("is listed after a PUT of its namespace, and can be deleted", async () => {
    const { namespace } = await status();
    const names = async (): Promise<string> =>
      (await fetchFinal(`${workerd.url}/v1/ns?prefix=${namespace}`)).body;
    // Release 0.1 had no registry.
    if (store === undefined) expect(await names()).not.toContain(namespace);
    expect(await client.send("PUT", "")).toMatchObject({ status: 200 });
    const created = {
      "0.1": "null",
      "0.2": "4102444800",
      "0.3": "4102444801.455",
      "0.4": "4102444800.73",
      "0.5": "4102444802.296",
      "0.6": "4102444802.155",
      "0.7": "4102444801.023",
      "0.8": "4102444801.124",
      "0.9": "4102444800.403",
      "0.10": "4102444801.897",
      "0.11": "4102444801.056",
      "0.12": "4102444800.321",
      "0.13": "4102444800.366",
      "0.14": "4102444800.754",
    }[release];
    expect(await names()).toContain(`{"name":"${namespace}","created":${created}`);
    const tag = (await client.get("a")).headers.get("ETag")!;
    await client.deleteNamespace();
    expect(await names()).not.toContain(namespace);
    expect((await client.get("a")).status).toBe(404);
    expect((await client.put("a", "1")).status).toBe(201);
    expect((await client.send("PUT", "/keys/a", "2", { "If-Match": tag })).status).toBe(412);
  });

  if (revoked !== undefined) {
    test("a revoked token remains revoked", async () => {
      await workerd.kill();
      await start({ KV_ROOT_TOKEN: rootToken });
      const headers = { Authorization: `Bearer ${rootToken}` };
      const response = fetchFinal(`${workerd.url}/v1/tokens`, { headers });
      expect(await json(response)).toEqual({ revoked: [{ id: revoked }] });
    });
  }

  if (releasesSince("0.11").includes(release)) {
    test("the tokens that a deletion has revoked remain revoked", async () => {
      // The clock of the recording is ahead, so a new token is older than the deletion.
      const tokens = new Tokens(workerd.url, { token: rootToken, retryMs: 50_000 });
      const { token } = await tokens.create({
        namespaces: [removedTenant, "default"],
        prefixes: [""],
        can: ["read"],
        ttl: "1h",
      });
      const headers = { Authorization: `Bearer ${token}` };
      const get = (name: string) =>
        fetchFinal(`${namespaceUrl(workerd.url, name)}/keys/a`, { headers });
      expect(await get(removedTenant)).toMatchObject({ status: 401 });
      expect(await get("default")).toMatchObject({ status: 200 });
    });
  }
}
