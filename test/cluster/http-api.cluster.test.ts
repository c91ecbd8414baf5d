/** Tests every row of the tables and lists about the HTTP API in docs on a real cluster. */
import { setTimeout as sleep } from "node:timers/promises";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { ApiDescription } from "../support/manual/api-description.ts";
import { leaderOf, settled, inOneTerm } from "../support/clusters/cluster-status.ts";
import { documentedRows } from "../support/manual/documented-rows.ts";
import { HttpApi } from "../support/clients/http-api.ts";
import { retryingFetch, createNamespaces } from "../support/clients/retrying-fetch.ts";

let cluster: Cluster;
let api: HttpApi;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3, backups: true });
  api = new HttpApi(cluster.url, "default", await ApiDescription.of(cluster.url));
});

afterAll(() => cluster.stop());

const MiB = 1024 * 1024;
const put = (key: string) => ({ op: "put", key, value: "1" });

let timeOfEarlierValue: Promise<string> | undefined;

/** Reads at a time between two writes of the key "a". */
async function readEarlier(method: string, path: string, body?: string) {
  const old = new HttpApi(cluster.url, "kept-times");
  timeOfEarlierValue ??= (async () => {
    await old.send("PUT", "/history?keep=1h");
    await old.put("a", "earlier");
    await sleep(100);
    const time = new Date().toISOString();
    await sleep(100);
    await old.put("a", "later");
    return time;
  })();
  return old.send(method, `${path}?at=${await timeOfEarlierValue}`, body);
}

/** A test for each row, by the name of its table and its id: see `documentedRows`. */
const rows: Readonly<Record<string, () => Promise<void>>> = {
  "endpoints: /v1/ns": async () => {
    const created = new HttpApi(cluster.url, "n1", await ApiDescription.of(cluster.url));
    await created.answers("", "GET 404", "PUT 201", "PUT 200", "GET 200", "HEAD 200");
    await created.answers("?confirm=n1", "DELETE 204", "DELETE 404");
    expect((await api.ask("GET", "/v1/ns")).json).toMatchObject({ list_complete: true });
  },
  "endpoints: /client/v4/accounts/{account}/storage/kv/namespaces": async () => {
    const namespaces = `${cluster.url}/client/v4/accounts/any/storage/kv/namespaces`;
    await createNamespaces(cluster.url, ["kv"]);
    const written = await retryingFetch(`${namespaces}/kv/values/a`, { method: "PUT", body: "1" });
    expect(await written.json()).toMatchObject({ success: true });
    expect((await new HttpApi(cluster.url, "kv").get("a")).text).toBe("1");
    expect(await (await retryingFetch(namespaces)).json()).toMatchObject({ success: true });
  },
  "endpoints: /ui": async () => {
    const { status, text } = await api.ask("GET", "/ui");
    expect([status, text]).toEqual([200, expect.stringContaining("ui/app.js")]);
  },
  "namespace methods: PUT": async () => {
    const { json } = await api.ask("PUT", "/v1/ns/n2");
    expect(json).toMatchObject({ replicas: 3, regions: ["local", "local", "local"] });
  },
  "namespace methods: GET": async () => {
    const startSeconds = Math.floor(Date.now() / 1000);
    await new HttpApi(cluster.url, "n3").put("a", "1");
    const { json } = await api.ask("GET", "/v1/ns/n3");
    const { created } = json as { created: number };
    expect(created).toBeGreaterThanOrEqual(startSeconds);
    expect(created).toBeLessThanOrEqual(Math.ceil(Date.now() / 1000));
  },
  "namespace methods: DELETE": async () => {
    const old = new HttpApi(cluster.url, "n4");
    const tag = (await old.put("a", "1")).headers.get("ETag")!;
    await api.fails("bad_parameter", "DELETE", "/v1/ns/n4?confirm=other");
    await old.answers("?confirm=n4", "DELETE 204");
    await old.answers("", "GET 404");
    expect((await old.get("a")).status).toBe(404);
    expect((await old.put("a", "1", { "If-Match": tag })).status).toBe(412);
    expect((await old.put("a", "1")).status).toBe(201);
    expect((await old.put("a", "1", { "If-Match": tag })).status).toBe(412);
  },
  "namespace fields: regions": async () => {
    const body = '{"regions":["weur","oc"]}';
    const { json } = await api.ask("PUT", "/v1/ns/n5", body);
    expect(json).toMatchObject({ regions: ["weur", "oc", "weur"] });
    expect((await api.ask("PUT", "/v1/ns/n5", body)).status).toBe(200);
    await api.fails("membership_conflict", "PUT", "/v1/ns/n5", '{"regions":["oc"]}');
  },
  "namespace fields: replicas": async () => {
    const { json } = await api.ask("PUT", "/v1/ns/n6", '{"replicas":5}');
    expect(json).toMatchObject({ replicas: 5 });
    expect((await new HttpApi(cluster.url, "n6").put("a", "1")).status).toBe(201);
    await api.fails("membership_conflict", "PUT", "/v1/ns/n6", '{"replicas":3}');
  },
  "namespace fields: history": async () => {
    for (const [history, seconds] of [
      ['"24h"', 86_400],
      ["null", null],
    ] as const) {
      const { json } = await api.ask("PUT", "/v1/ns/n7", `{"history":${history}}`);
      expect(json).toMatchObject({ history: seconds });
    }
  },
  "namespace fields: jurisdiction": async () => {
    const { json } = await api.ask("PUT", "/v1/ns/eu.n8", '{"jurisdiction":"eu"}');
    expect(json).toMatchObject({ namespace: "eu.n8", jurisdiction: "eu" });
    await api.fails("bad_body", "PUT", "/v1/ns/n8", '{"jurisdiction":"eu"}');
  },
  "namespace fields: placement": async () => {
    for (const placement of ["auto", "advise"]) {
      const body = JSON.stringify({ regions: ["weur", "oc", "enam"], placement });
      expect((await api.ask("PUT", "/v1/ns/placed", body)).json).toMatchObject({ placement });
    }
  },
  "namespace fields: create": async () => {
    const body = '{"create":false,"history":"1h"}';
    await api.fails("namespace_not_found", "PUT", "/v1/ns/configured", body);
    expect((await api.ask("PUT", "/v1/ns/configured")).status).toBe(201);
    expect((await api.ask("PUT", "/v1/ns/configured", body)).json).toMatchObject({ history: 3600 });
  },
  "parameters of /v1/ns: prefix": async () => {
    await api.ask("PUT", "/v1/ns/n9");
    const { json } = await api.ask("GET", "/v1/ns?prefix=n9");
    expect(json).toMatchObject({ namespaces: [{ name: "n9" }] });
  },
  "parameters of /v1/ns: limit": async () => {
    const { json } = await api.ask("GET", "/v1/ns?limit=1");
    expect((json as { namespaces: unknown[] }).namespaces).toHaveLength(1);
  },
  "parameters of /v1/ns: cursor": async () => {
    await api.ask("PUT", "/v1/ns/n10a");
    await api.ask("PUT", "/v1/ns/n10b");
    const first = await api.ask("GET", "/v1/ns?prefix=n10&limit=1");
    const { cursor } = first.json as { cursor: string };
    const next = await api.ask("GET", `/v1/ns?prefix=n10&limit=1&cursor=${cursor}`);
    expect(next.json).toMatchObject({ namespaces: [{ name: "n10b" }], cursor: null });
  },
  "parameters of /v1/ns/{namespace}: confirm": () =>
    api.fails("bad_parameter", "DELETE", "/v1/ns/default"),

  "endpoints: …/keys/{key}": () =>
    api.answers("/keys/r1", "PUT 201", "GET 200", "HEAD 200", "DELETE 204"),
  "endpoints: …/keys": async () => {
    await api.answers("/keys?prefix=r2", "GET 200", "HEAD 200", "DELETE 200");
    const lines = { Accept: "application/x-ndjson" };
    const { text } = await api.send("GET", "/keys?prefix=r2", null, lines);
    expect(JSON.parse(text)).toMatchObject({ done: true, count: 0 });
  },
  "endpoints: …/txn": async () => {
    expect(await api.transact(put("r3"))).toMatchObject([{ created: true }]);
  },
  "endpoints: …/append": async () => {
    const { json } = await api.send("POST", "/append?prefix=log/&ttl=1h", "hello");
    const { key } = json as { key: string };
    expect(key).toMatch(/^log\/\d{16}$/);
    const { text, headers } = await api.get(key);
    expect([text, headers.has("KV-Expires")]).toEqual(["hello", true]);
  },
  "endpoints: …/get": async () => {
    const { json } = await api.send("POST", "/get", '{"keys":["nothing"]}');
    expect(json).toMatchObject({ keys: [{ name: "nothing", found: false }] });
  },
  "endpoints: …/watch": () => api.answers("/watch?wait=50ms", "GET 200"),
  "endpoints: …/leases": async () => {
    const { json } = await api.send("POST", "/leases?ttl=60s");
    const path = `/leases/${(json as { lease: string }).lease}`;
    await api.answers(path, "GET 200", "HEAD 200", "PUT 200", "DELETE 200", "GET 404");
  },
  "endpoints: …/locks/{key}": async () => {
    const { json } = await api.send("POST", "/locks/r4?ttl=60s");
    const path = `/locks/r4?token=${(json as { token: number }).token}`;
    await api.answers(path, "DELETE 204", "DELETE 412");
  },
  "endpoints: …/history": async () => {
    await api.answers("/history?keep=1h", "PUT 200");
    await api.answers("/history", "GET 200", "HEAD 200", "DELETE 200");
  },
  "endpoints: …/history/{key}": async () => {
    const old = new HttpApi(cluster.url, "kept-values");
    await old.send("PUT", "/history?keep=1h");
    for (const value of ["1", "2"]) await old.put("a", value);
    const { json } = await old.send("GET", "/history/a?limit=1");
    expect(json).toMatchObject({ values: [{ value: "2" }], list_complete: false });
    const next = await old.send("GET", `/history/a?cursor=${json.cursor}`);
    expect(next.json).toMatchObject({ values: [{ value: "1" }], list_complete: true });
  },
  "endpoints: …/export": async () => {
    const other = new HttpApi(cluster.url, "exported");
    await other.put("a", "1");
    await other.send("PUT", "/history?keep=1h");
    await other.answers("/keys/a", "DELETE 204");
    const { text } = await other.send("GET", "/export?revision=1");
    await other.delete("a");
    expect((await other.send("POST", "/import", text)).json).toMatchObject({ imported: 1 });
    expect((await other.get("a")).text).toBe("1");
  },
  "endpoints: …/backups": async () => {
    const { status, json } = await api.send("POST", "/backups");
    expect(status).toBe(201);
    const { id } = json as { id: string };
    await api.answers("/backups", "GET 200", "HEAD 200");
    await api.answers(`/backups/${id}`, "GET 200", "HEAD 200", "POST 201");
    await api.answers(`/backups/${id}/0001.ndjson.gz`, "GET 200", "HEAD 200");
    expect((await api.ask("GET", "/v1/backups?deleted=false")).json.namespaces).not.toEqual([]);
    const { json: all } = await api.ask("GET", "/v1/backups");
    expect(all).toEqual({ namespaces: [{ name: "default" }] });
    await api.answers(`/backups/${id}`, "DELETE 204", "GET 404");
  },
  "endpoints: …/compact": async () => {
    const other = new HttpApi(cluster.url, "eu.erased", await ApiDescription.of(cluster.url));
    await other.answers("/compact", "POST 404");
    await other.put("a", "1");
    await settled({ status: () => cluster.status("eu.erased") });
    const { json } = await other.send("POST", "/compact");
    const stage = expect.not.stringMatching("unreachable");
    expect(json).toMatchObject({ replicas: ["1", "2", "3"].map((id) => ({ id, stage })) });
  },
  "parameters of /compact: index": async () => {
    const other = new HttpApi(cluster.url, "polled", await ApiDescription.of(cluster.url));
    await other.put("a", "1");
    const { index } = (await other.send("POST", "/compact")).json as { index: number };
    await other.put("a", "2");
    expect((await other.send("POST", `/compact?index=${index}`)).json).toMatchObject({ index });
    await other.answers(`/compact?index=${index + 1000}`, "POST 400");
  },
  "endpoints: …/cluster": () => api.answers("/cluster", "GET 200", "HEAD 200"),
  "endpoints: …/cluster/leader": async () => {
    const leader = await leaderOf(cluster);
    const body = JSON.stringify({ replica: leader });
    expect((await api.send("POST", "/cluster/leader", body)).json).toMatchObject({ leader });
  },
  "endpoints: …/cluster/members": () =>
    api.answers("/cluster/members", "GET 200", "HEAD 200", "POST 400"),
  "endpoints: …/cluster/members/{id}": () => api.answers("/cluster/members/99", "DELETE 404"),
  "endpoints: …/cluster/top": async () => {
    expect((await api.send("GET", "/cluster/top")).json).toHaveProperty("writes.callers");
  },
  "endpoints: …/cluster/check": async () => {
    expect((await api.send("POST", "/cluster/check")).json).toHaveProperty("intact");
  },
  "parameters of /cluster/check: cursor": () => api.answers("/cluster/check?cursor=x", "POST 400"),
  "endpoints: …/cluster/optimize": () => api.answers("/cluster/optimize", "POST 200"),
  "parameters of /cluster/optimize: dry_run": async () => {
    const { json } = await api.send("POST", "/cluster/optimize?dry_run=true");
    expect(json).toMatchObject({ next: null, reason: expect.stringContaining("placement is off") });
  },
  "endpoints: …/cluster/rebuild": () => api.answers("/cluster/rebuild", "POST 400"),
  "endpoints: …/replicas/{id}/keys/{key}": () =>
    inOneTerm(cluster, async ({ leader, replicas, term }) => {
      const follower = replicas.find(({ id }) => id !== leader)!.id;
      const all = ["PUT 201", "GET 200", "HEAD 200", "DELETE 204"];
      await api.answers(`/replicas/${leader}/keys/r5-${term}`, ...all);
      const sentOn = ["PUT 307", "GET 307", "HEAD 307", "DELETE 307"];
      await api.answers(`/replicas/${follower}/keys/r5-${term}`, ...sentOn);
    }),
  "endpoints: /livez": async () => {
    for (const path of ["/livez", "/readyz?ns=default&verbose", "/"]) {
      expect((await api.ask("GET", path)).text).toMatch(/\S/);
      expect((await api.ask("HEAD", path)).status).toBe(200);
    }
  },
  "endpoints: /v1/status": async () => {
    const { json } = await api.ask("GET", "/v1/status?prefix=default&count=true");
    expect(json.namespaces).toMatchObject([{ name: "default", keys_complete: true }]);
  },
  "endpoints: /metrics": async () => {
    const response = await retryingFetch(`${cluster.url}/metrics?ns=default`);
    expect(response.headers.get("Content-Type")).toBe("text/plain; version=0.0.4; charset=utf-8");
    expect(await response.text()).toContain('\nquorumkv_up{namespace="default"} 1\n');
  },
  "endpoints: /openapi.json": async () => {
    for (const path of ["/openapi.json", "/docs"]) {
      expect((await api.ask("GET", path)).text).toContain("/v1/ns/{namespace}/keys/{key}");
      expect((await api.ask("HEAD", path)).status).toBe(200);
    }
  },

  "key methods: PUT": async () => {
    expect((await api.put("m1", "a")).status).toBe(201);
    expect((await api.put("m1", "b")).status).toBe(200);
  },
  "key methods: GET": async () => {
    await api.put("m2", "abc");
    expect((await api.get("m2", { Range: "bytes=0-0" })).text).toBe("abc");
    await api.fails("key_not_found", "GET", "/v1/ns/default/keys/nothing");
  },
  "key methods: HEAD": async () => {
    await api.put("m3", "abc");
    const { headers, size } = await api.send("HEAD", "/keys/m3");
    expect([headers.get("Content-Length"), size]).toEqual(["3", 0]);
  },
  "key methods: DELETE": () => api.answers("/keys/nothing", "DELETE 204"),

  "key paths: a%2Fb": async () => {
    await api.put("p1/a/b", "1");
    expect((await api.get("p1%2Fa%2Fb")).text).toBe("1");
  },
  "key paths: a%252Fb": () => api.storesAs("p2/a%252Fb", "p2/a%2Fb"),
  "key paths: a+b": () => api.storesAs("p3/a+b", "p3/a+b"),
  "key paths: a%2F%2Fb": async () => {
    await api.storesAs("p5%2F%2Fb", "p5//b");
    expect((await api.get("p5%2Fb")).status).toBe(404);
  },
  "key paths: a": async () => {
    const keys = ["p4", "p4%2F", "%2Fp4"];
    for (const key of keys) await api.put(key, key);
    for (const key of keys) expect((await api.get(key)).text).toBe(key);
  },

  "conditions: If-Match": async () => {
    const tag = (await api.put("c1", "a")).headers.get("ETag")!;
    expect((await api.put("c1", "b", { "If-Match": tag })).status).toBe(200);
    expect((await api.put("c1", "c", { "If-Match": tag })).status).toBe(412);
    expect((await api.delete("c1", { "If-Match": tag })).status).toBe(412);
  },
  "conditions: If-Match list": async () => {
    const tag = (await api.put("c5", "a")).headers.get("ETag")!;
    expect((await api.get("c5", { "If-Match": `"0", ${tag}` })).text).toBe("a");
    expect((await api.get("c5", { "If-Match": '"0"' })).status).toBe(412);
    expect((await api.put("c5", "b", { "If-Match": `"0", W/${tag}` })).status).toBe(200);
  },
  "conditions: If-Match any": async () => {
    expect((await api.get("c2", { "If-Match": "*" })).status).toBe(404);
    expect((await api.put("c2", "a", { "If-Match": "*" })).status).toBe(412);
    await api.put("c2", "a");
    expect((await api.put("c2", "b", { "If-Match": "*" })).status).toBe(200);
  },
  "conditions: write If-None-Match": async () => {
    expect((await api.put("c3", "a", { "If-None-Match": "*" })).status).toBe(201);
    expect((await api.put("c3", "b", { "If-None-Match": "*" })).status).toBe(412);
  },
  "conditions: read If-None-Match": async () => {
    const tag = (await api.put("c4", "a")).headers.get("ETag")!;
    expect((await api.get("c4", { "If-None-Match": `"0", ${tag}` })).status).toBe(304);
    expect((await api.get("c4", { "If-None-Match": '"0"' })).text).toBe("a");
  },

  "response headers: ETag": async () => {
    const { headers } = await api.put("h1", "a");
    expect(headers.get("ETag")).toBe(`"${headers.get("KV-Revision")}"`);
    expect((await api.get("h1")).headers.get("ETag")).toBe(headers.get("ETag"));
  },
  "response headers: KV-Revision": async () => {
    // Keys of other rows can expire meanwhile, and have revisions too.
    const alone = new HttpApi(cluster.url, "h2");
    const revision = Number((await alone.put("a", "1")).headers.get("KV-Revision"));
    expect(Number((await alone.get("nothing")).headers.get("KV-Revision"))).toBe(revision);
    expect(Number((await alone.delete("a")).headers.get("KV-Revision"))).toBe(revision + 1);
    expect(Number((await alone.delete("a")).headers.get("KV-Revision"))).toBe(revision + 1);
  },
  "response headers: KV-Create-Revision": async () => {
    const first = (await api.put("h3", "a")).headers.get("KV-Revision");
    await api.put("h3", "b");
    expect((await api.get("h3")).headers.get("KV-Create-Revision")).toBe(first);
  },
  "response headers: KV-Version": async () => {
    for (const value of ["a", "b", "c"]) await api.put("h4", value);
    expect((await api.get("h4")).headers.get("KV-Version")).toBe("3");
  },
  "response headers: KV-Deleted": async () => {
    await api.put("h5", "a");
    expect((await api.delete("h5")).headers.get("KV-Deleted")).toBe("1");
    expect((await api.delete("h5")).headers.get("KV-Deleted")).toBe("0");
  },
  "response headers: KV-Metadata": async () => {
    await api.put("h6", "a", { "KV-Metadata": '{"by": "ann"}' });
    expect((await api.get("h6")).headers.get("KV-Metadata")).toBe('{"by": "ann"}');
  },
  "response headers: KV-Expires": async () => {
    const expires = Math.ceil(Date.now() / 1000) + 1000;
    await api.send("PUT", `/keys/h7?expires=${expires}`, "a");
    expect((await api.get("h7")).headers.get("KV-Expires")).toBe(String(expires));
  },
  "response headers: KV-Lease": async () => {
    const { lease } = (await api.send("POST", "/leases?ttl=60s")).json as { lease: string };
    await api.send("PUT", `/keys/h8?lease=${lease}`, "a");
    expect((await api.get("h8")).headers.get("KV-Lease")).toBe(lease);
  },
  "response headers: KV-Replaced": async () => {
    const old = new HttpApi(cluster.url, "kept-header");
    await old.send("PUT", "/history?keep=1h");
    await old.put("a", "1");
    await old.put("a", "2");
    const { headers } = await old.send("GET", "/keys/a?revision=1");
    expect(Number(headers.get("KV-Replaced"))).toBeCloseTo(Date.now() / 1000, -3);
  },
  "response headers: KV-Sequence": async () => {
    const first = await api.put("h10", "a", { "KV-Request-Id": "other" });
    const floor = first.headers.get("KV-Sequence")!;
    const id = { "KV-Request-Id": "mine" };
    const revision = (await api.put("h10", "b", id)).headers.get("KV-Revision");
    await api.put("h10", "c");
    const again = await api.put(`h10?retry_floor=${floor}`, "b", id);
    expect(again.headers.get("KV-Revision")).toBe(revision);
    expect(again.headers.get("KV-Sequence")).toBe(String(Number(floor) + 2));
    expect((await api.once.put("h10", "d")).headers.has("KV-Sequence")).toBe(false);
  },
  "response headers: Idempotency-Replayed": async () => {
    const name = { "Idempotency-Key": "h9" };
    expect((await api.put("h9", "a", name)).headers.has("Idempotency-Replayed")).toBe(false);
    const again = await api.put("h9", "a", name);
    expect(again.headers.get("Idempotency-Replayed")).toBe("true");
    expect(again.status).toBe(201);
  },
  "response headers: KV-Consistency": async () => {
    expect((await api.get("nothing")).headers.get("KV-Consistency")).toBe("linearizable");
  },
  "response headers: KV-Staleness-Ms": async () => {
    expect((await api.get("nothing")).headers.get("KV-Staleness-Ms")).toBe("0");
  },
  "response headers: KV-Cache": async () => {
    await api.put("h-cache", "a");
    const read = async () =>
      (await api.send("GET", "/keys/h-cache?consistency=bounded&max_staleness=1h")).headers;
    expect((await read()).get("KV-Cache")).toBe("miss");
    // The edge does not keep the response of a replica that is behind.
    await expect.poll(async () => (await read()).get("KV-Cache")).toBe("hit");
    expect((await api.get("h-cache")).headers.has("KV-Cache")).toBe(false);
  },
  "response headers: KV-Bookmark": async () => {
    expect((await api.put("h12", "a")).headers.get("KV-Bookmark")).toMatch(/\.default$/);
    expect((await api.get("nothing")).headers.get("KV-Bookmark")).toMatch(/\.default$/);
  },
  "response headers: KV-Served-By": async () => {
    expect((await api.get("nothing")).headers.get("KV-Served-By")).toMatch(/^local\/\w+\/[123]$/);
  },
  "response headers: Retry-After": async () => {
    await api.send("POST", "/locks/h16?ttl=60s");
    const held = await api.send("POST", "/locks/h16?ttl=60s");
    expect(held.headers.get("Retry-After")).toBe("1");
  },
  "response headers: Server-Timing": async () => {
    expect((await api.get("nothing")).headers.get("Server-Timing")).toMatch(
      /^edge;dur=\d+(, search;dur=\d+)?, attempts;desc=\d+$/,
    );
  },
  // Cloudflare's network adds this header, so the store only exposes it.
  "response headers: Date": async () => {
    const { headers } = await api.get("nothing", { Origin: "http://localhost:3000" });
    expect(headers.get("Access-Control-Expose-Headers")!.split(",")).toContain("Date");
  },
  "response headers: Location": () =>
    inOneTerm(cluster, async ({ leader, replicas }) => {
      const follower = replicas.find(({ id }) => id !== leader)!.id;
      const { headers } = await api.send("GET", `/replicas/${follower}/keys/a?timeout=2s`);
      const path = `/v1/ns/default/replicas/${leader}/keys/a?timeout=2s`;
      expect(headers.get("Location")).toBe(path);
    }),
  "fixed response headers: X-Content-Type-Options": async () => {
    expect((await api.get("nothing")).headers.get("X-Content-Type-Options")).toBe("nosniff");
  },
  "fixed response headers: Content-Security-Policy": async () => {
    await api.put("h13", "a");
    expect((await api.get("h13")).headers.get("Content-Security-Policy")).toBe("sandbox");
  },
  "fixed response headers: Cache-Control": async () => {
    await api.put("h11", "a");
    expect((await api.get("h11")).headers.get("Cache-Control")).toBe("no-store, no-transform");
    expect((await api.get("nothing")).headers.get("Cache-Control")).toBe("no-store");
  },

  "request headers: KV-Consistency": async () => {
    const level = { "KV-Consistency": "any" };
    expect((await api.get("nothing", level)).headers.get("KV-Consistency")).toBe("any");
    await api.fails("bad_parameter", "PUT", "/v1/ns/default/keys/a", "a", level);
  },
  "request headers: KV-Lock-Id": async () => {
    const lock = () => api.send("POST", "/locks/h15?ttl=60s", "a", { "KV-Lock-Id": "holder" });
    const { token } = (await lock()).json as { token: number };
    expect((await lock()).json).toMatchObject({ code: "lock_held", own_token: token });
  },
  "request headers: Last-Event-ID": async () => {
    const revision = (await api.put("h14", "a")).headers.get("KV-Revision")!;
    await api.put("h14", "b");
    const { json } = await api.send("GET", "/watch?key=h14&wait=30s", null, {
      "Last-Event-ID": revision,
    });
    expect(json).toMatchObject({ events: [{ value: "b" }] });
  },

  "common parameters: consistency": async () => {
    await api.put("q0", "a");
    await settled(cluster);
    for (const level of ["linearizable", "session", "any"]) {
      const { headers, status } = await api.send("GET", `/keys/q0?consistency=${level}`);
      expect([status, headers.has("KV-Consistency")]).toEqual([200, true]);
    }
    await api.fails("bad_parameter", "PUT", "/v1/ns/default/keys/a?consistency=any", "a");
  },
  "common parameters: max_staleness": async () => {
    const bounded = "/keys/q0?consistency=bounded";
    expect((await api.send("GET", `${bounded}&max_staleness=2s`)).status).toBeLessThan(405);
    await api.fails("bad_parameter", "GET", `/v1/ns/default${bounded}`);
  },
  "common parameters: stale_if_error": async () => {
    const bounded = "/keys/q0?consistency=bounded&max_staleness=2s";
    for (const bound of ["2", "1h", "any"])
      expect((await api.send("GET", `${bounded}&stale_if_error=${bound}`)).status).toBe(200);
    for (const bound of ["1s", "61m", "always"])
      await api.fails("bad_parameter", "GET", `/v1/ns/default${bounded}&stale_if_error=${bound}`);
    await api.fails("bad_parameter", "GET", "/v1/ns/default/keys/q0?stale_if_error=1h");
  },
  "common parameters: timeout": async () => {
    for (const timeout of ["800", "800ms", "2s", "50", "5000"]) {
      expect((await api.send("GET", `/keys?prefix=q0&timeout=${timeout}`)).status).toBe(200);
    }
    for (const timeout of ["49", "5001"]) {
      expect((await api.send("GET", `/keys?timeout=${timeout}`)).status).toBe(400);
    }
  },
  "parameters of /keys/{key}: ttl": async () => {
    for (const ttl of ["60", "90s", "1500ms", "5m", "2h", "7d"]) {
      expect((await api.send("PUT", `/keys/q1?ttl=${ttl}`, "a")).status).toBeLessThan(202);
    }
  },
  "parameters of /keys/{key}: expires": async () => {
    const soon = (Date.now() + 600_000) / 1000;
    expect((await api.send("PUT", `/keys/q2?expires=${soon}`, "a")).status).toBe(201);
    expect((await api.send("PUT", "/keys/q2?expires=1", "a")).json).toMatchObject({
      code: "bad_parameter",
    });
  },
  "parameters of /keys/{key}: lease": async () => {
    const { json } = await api.send("PUT", "/keys/q3?lease=nobody", "a");
    expect(json).toMatchObject({ code: "lease_not_found" });
  },
  "parameters of /keys/{key}: revision": async () => {
    const old = new HttpApi(cluster.url, "kept");
    await old.send("PUT", "/history?keep=1h");
    await old.put("a", "1");
    await old.put("a", "2");
    expect((await old.send("GET", "/keys/a?revision=1")).text).toBe("1");
  },
  "parameters of /keys/{key}: at": async () => {
    expect((await readEarlier("GET", "/keys/a")).text).toBe("earlier");
  },
  "parameters of /keys: at": async () => {
    expect((await readEarlier("GET", "/keys")).json).toMatchObject({ revision: 1 });
  },
  "parameters of /get: at": async () => {
    const { json } = await readEarlier("POST", "/get", '{"keys":["a"]}');
    expect(json).toMatchObject({ keys: [{ value: "earlier" }] });
  },
  "parameters of /history: at": async () => {
    expect((await readEarlier("GET", "/history")).json).toMatchObject({
      revision: 2,
      revision_at: 1,
    });
  },
  "parameters of /export: at": async () => {
    expect((await readEarlier("GET", "/export")).text).toContain('"earlier"');
  },
  "parameters of /export: prefix": async () => {
    const partial = new HttpApi(cluster.url, "partial-export");
    for (const key of ["inside", "outside"]) await partial.put(key, "1");
    const { text } = await partial.send("GET", "/export?prefix=in");
    expect([text.includes('"inside"'), text.includes('"outside"')]).toEqual([true, false]);
  },
  "parameters of /get: revision": async () => {
    const old = new HttpApi(cluster.url, "kept-get");
    await old.send("PUT", "/history?keep=1h");
    await old.put("a", "1");
    await old.put("a", "2");
    const { json } = await old.send("POST", "/get?revision=1", '{"keys":["a"]}');
    expect(json).toMatchObject({ keys: [{ value: "1" }], revision: 1 });
  },
  "parameters of /leases: ttl": async () => {
    expect((await api.send("POST", "/leases?ttl=2m")).json).toMatchObject({ ttl: 120 });
    await api.fails("bad_parameter", "POST", "/v1/ns/default/leases");
  },
  "parameters of /locks/{key}: ttl": async () => {
    expect((await api.send("POST", "/locks/q4?ttl=2m")).json).toMatchObject({ ttl: 120 });
    await api.fails("bad_parameter", "POST", "/v1/ns/default/locks/q4");
  },
  "parameters of /locks/{key}: wait": async () => {
    await api.send("POST", "/locks/q5?ttl=1s");
    const { json } = await api.send("POST", "/locks/q5?ttl=60s&wait=30s");
    expect(json).toMatchObject({ lock: "q5", ttl: 60 });
  },
  "parameters of /v1/status: prefix": async () => {
    expect((await api.ask("GET", "/v1/status?prefix=nowhere")).json.namespaces).toEqual([]);
  },
  "parameters of /v1/status: limit": async () => {
    await new HttpApi(cluster.url, "status-limit").put("a", "1");
    expect((await api.ask("GET", "/v1/status?limit=1")).json.namespaces).toHaveLength(1);
  },
  "parameters of /v1/status: cursor": async () => {
    for (const name of ["paged-a", "paged-b"]) await new HttpApi(cluster.url, name).put("a", "1");
    const { cursor } = (await api.ask("GET", "/v1/status?prefix=paged-&limit=1")).json;
    const { json } = await api.ask("GET", `/v1/status?prefix=paged-&cursor=${cursor}`);
    expect(json).toMatchObject({ namespaces: [{ name: "paged-b" }], cursor: null });
  },
  "parameters of /v1/status: count": async () => {
    await new HttpApi(cluster.url, "status-count").put("a", "1");
    const { json } = await api.ask("GET", "/v1/status?prefix=status-count&count=true");
    expect(json.namespaces).toMatchObject([{ keys: 1 }]);
  },
  "parameters of /metrics: ns": async () => {
    const { text } = await api.ask("GET", "/metrics?ns=default&ns=nowhere");
    expect(text).toContain('quorumkv_exists{namespace="default"} 1\n');
    expect(text).toContain('quorumkv_exists{namespace="nowhere"} 0\n');
    expect((await api.ask("GET", "/metrics")).text).toContain("\nquorumkv_store_namespaces ");
    await api.fails("bad_namespace", "GET", "/metrics?ns=default&ns=-");
  },
  "parameters of /readyz: ns": async () => {
    expect((await api.ask("GET", "/readyz?ns=default")).text).toBe("ok\n");
    await api.fails("bad_namespace", "GET", "/readyz?ns=-");
  },
  "parameters of /readyz: verbose": async () => {
    const { text } = await api.ask("GET", "/readyz?ns=default&verbose");
    expect(text).toMatch(/^\[\+\]config ok\n\[\+\]read in default ok\n\[!\].*\nok\n$/);
  },

  "outcomes: not_applied": async () => {
    const { json } = await api.put("nothing", "a", { "If-Match": "*" });
    expect(json).toMatchObject({ outcome: "not_applied" });
  },
  "parameters of /import: key_column": async () => {
    const table = Buffer.from("code,country\ncolumns/AT,Österreich\n", "latin1");
    const query = "key_column=code&value_column=country&encoding=windows-1252&overwrite";
    expect((await api.send("POST", `/import?${query}`, table)).json).toMatchObject({ imported: 1 });
    expect((await api.send("GET", "/keys/columns/AT")).text).toBe("Österreich");
  },
  "parameters of /import: replace": async () => {
    const head = '{"format":"quorumkv-export","version":1,"namespace":"a","revision":1}';
    const half = `${head}\n{"key":"new","value":"1"}\n`;
    const other = new HttpApi(cluster.url, "replaced");
    await other.put("old", "1");
    const { json } = await other.send("POST", "/import?replace", half);
    expect(json).toMatchObject({ outcome: "not_applied" });
    expect(await other.names("prefix=")).toEqual(["old"]);
    const whole = `${half}{"done":true,"count":1,"revision":1}\n`;
    expect((await other.send("POST", "/import?replace", whole)).status).toBe(200);
    expect(await other.names("prefix=")).toEqual(["new"]);
  },

  "local: GET /_local": async () => {
    expect((await api.ask("GET", "/_local")).json).toEqual(noFaults);
  },
  "local: GET /_local/counts": async () => {
    expect(await cluster.counts()).toMatchObject({ starts: expect.any(Number) });
  },
  "local: POST /_local/replicas/{id}/kill": () => injectFault("replicas/3/kill", { killed: ["3"] }),
  "local: POST /_local/replicas/{id}/restart": () => injectFault("replicas/3/restart", noFaults),
  "local: POST /_local/replicas/{id}/pause": () =>
    injectFault("replicas/3/pause", { paused: ["3"] }),
  "local: POST /_local/replicas/{id}/slow": () =>
    injectFault("replicas/3/slow?ms=20", { paused: ["3"], slow: { 3: 20 } }),
  "local: POST /_local/replicas/{id}/resume": () => injectFault("replicas/3/resume", noFaults),
  "local: POST /_local/partition": async () => {
    const groups = [["1"], ["2", "3"]];
    await injectFault("partition", { groups }, JSON.stringify({ groups }));
  },
  "local: POST /_local/heal": () => injectFault("heal", noFaults),

  "parameters of /keys: prefix": async () =>
    expect(await api.names("prefix=list/")).toEqual(listed),
  "parameters of /keys: start": async () => {
    expect(await api.names("start=list/b&end=list/d")).toEqual(["list/b/1", "list/b/2", "list/c"]);
  },
  "parameters of /keys: revision": async () => {
    const old = new HttpApi(cluster.url, "kept-list");
    await old.send("PUT", "/history?keep=1h");
    await old.put("a", "1");
    await old.put("b", "1");
    expect(await old.names("revision=1")).toEqual(["a"]);
  },
  "parameters of /keys: limit": async () => {
    expect(await api.names("prefix=list/&limit=2")).toEqual(listed.slice(0, 2));
  },
  "parameters of /keys: cursor": async () => {
    const { json } = await api.send("GET", "/keys?prefix=list/&limit=2");
    const { cursor } = json as { cursor: string };
    expect(await api.names(`prefix=list/&cursor=${cursor}`)).toEqual(listed.slice(2));
  },
  "parameters of /keys: reverse": async () => {
    expect(await api.names("prefix=list/&reverse")).toEqual(listed.toReversed());
  },
  "parameters of /keys: delimiter": async () => {
    const { json } = await api.send("GET", "/keys?prefix=list/&delimiter=/");
    expect(json).toMatchObject({ prefixes: ["list/b/"], keys: [{}, {}, {}] });
  },
  "parameters of /keys: values": async () => {
    const { json } = await api.send("GET", "/keys?prefix=list/a&values");
    expect(json).toMatchObject({ keys: [{ name: "list/a", value: "1" }] });
  },
  "parameters of /keys: count": async () => {
    const { json } = await api.send("GET", "/keys?prefix=list/&count");
    expect(json).toMatchObject({ count: listed.length, count_complete: true, cursor: null });
  },
  "parameters of /keys: except_suffix": async () => {
    const { json } = await api.send("GET", "/keys?prefix=list/&count&delimiter=/&except_suffix=/a");
    expect(json).toMatchObject({ count: 2, count_complete: true });
  },

  "transaction conditions: revision": async () => {
    const revision = Number((await api.put("t1", "x")).headers.get("KV-Revision"));
    expect(await api.holds({ key: "t1", revision })).toBe(true);
    expect(await api.holds({ key: "t1", revision: revision + 1 })).toBe(false);
    expect(await api.holds({ key: "nothing", revision: 0 })).toBe(true);
  },
  "transaction conditions: create_revision": async () => {
    const created = Number((await api.put("t2", "x")).headers.get("KV-Revision"));
    await api.put("t2", "y");
    expect(await api.holds({ key: "t2", create_revision: created })).toBe(true);
  },
  "transaction conditions: version": async () => {
    for (const value of ["x", "y"]) await api.put("t-version", value);
    expect(await api.holds({ key: "t-version", version: 2 })).toBe(true);
    expect(await api.holds({ key: "t-version", version: { lt: 2 } })).toBe(false);
    expect(await api.holds({ key: "nothing", version: 0 })).toBe(true);
  },
  "transaction conditions: exists": async () => {
    expect(await api.holds({ key: "nothing", exists: false })).toBe(true);
    expect(await api.holds({ key: "nothing", exists: true })).toBe(false);
  },
  "transaction conditions: value": async () => {
    await api.put("t3", "x");
    expect(await api.holds({ key: "t3", value: "x" })).toBe(true);
    expect(await api.holds({ key: "t3", value_b64: "eA==" })).toBe(true);
    expect(await api.holds({ key: "t3", value: "y" })).toBe(false);
  },
  "transaction conditions: listed": async () => {
    const revision = Number((await api.put("t4/a", "x")).headers.get("KV-Revision"));
    const condition = { key: "t4/", listed: { end: "t40", count: 1, revision } };
    expect(await api.holds(condition)).toBe(true);
    await api.put("t4/b", "x");
    expect(await api.holds(condition)).toBe(false);
  },
  "consistency: linearizable": async () => {
    const { headers } = await api.send("GET", "/keys/q0?consistency=linearizable");
    expect(headers.get("KV-Consistency")).toBe("linearizable");
  },
  "consistency: bounded": async () => {
    const { headers } = await api.send("GET", "/keys/q0?consistency=bounded&max_staleness=1m");
    expect(["bounded", "linearizable"]).toContain(headers.get("KV-Consistency"));
    expect(Number(headers.get("KV-Staleness-Ms"))).toBeLessThan(60_000);
  },
  "consistency: session": async () => {
    const bookmark = (await api.put("q9", "mine")).headers.get("KV-Bookmark")!;
    const { text } = await api.send("GET", "/keys/q9?consistency=session", null, {
      "KV-Bookmark": bookmark,
    });
    expect(text).toBe("mine");
  },
  "consistency: any": async () => {
    const { headers } = await api.send("GET", "/keys/q0?consistency=any");
    expect(headers.has("KV-Served-By")).toBe(true);
  },

  "transaction operations: get": async () => {
    await api.put("t4", "x");
    expect(
      await api.transact({ op: "get", key: "t4" }, { op: "get", key: "nothing" }),
    ).toMatchObject([{ found: true, value: "x" }, { found: false }]);
  },
  "transaction operations: put": async () => {
    expect(
      await api.transact({
        op: "put",
        key: "t5",
        value: "x",
        content_type: "a/b",
        metadata: [1],
        ttl: "1h",
      }),
    ).toEqual([{ op: "put", key: "t5", created: true }]);
    expect((await api.get("t5")).headers.get("Content-Type")).toBe("a/b");
  },
  "transaction operations: append": async () => {
    expect(await api.transact({ op: "append", prefix: "t5-log/", value: "x" })).toEqual([
      { op: "append", key: expect.stringMatching(/^t5-log\/\d{16}$/) },
    ]);
  },
  "transaction operations: delete": async () => {
    await api.put("t6", "x");
    expect(await api.transact({ op: "delete", key: "t6" })).toMatchObject([{ deleted: 1 }]);
    expect(await api.transact({ op: "delete", key: "t6" })).toMatchObject([{ deleted: 0 }]);
  },
  "transaction operations: delete_prefix": async () => {
    await api.transact(put("t7/a"), put("t7/b"));
    expect(await api.transact({ op: "delete_prefix", prefix: "t7/" })).toMatchObject([
      { deleted: 2 },
    ]);
  },
  "transaction operations: increment": async () => {
    expect(await api.transact({ op: "increment", key: "t8" })).toMatchObject([{ value: 1 }]);
    expect(await api.transact({ op: "increment", key: "t8", by: -3 })).toMatchObject([
      { value: -2 },
    ]);
  },
  "transaction operations: touch": async () => {
    await api.send("PUT", "/keys/t9?ttl=1h", "x");
    expect(await api.transact({ op: "touch", key: "t9" })).toMatchObject([{ found: true }]);
    expect((await api.get("t9")).headers.has("KV-Expires")).toBe(false);
  },

  "parameters of /watch: key": async () => {
    await api.transact(put("w1"), put("w1/a"));
    expect(await api.watched("key=w1")).toEqual(["w1"]);
    expect(await api.watched("prefix=w1")).toEqual(["w1", "w1/a"]);
  },
  "parameters of /watch: from": async () => {
    const from = (await api.put("w2", "a")).headers.get("KV-Revision");
    await api.put("w2", "b");
    const { json } = await api.send("GET", `/watch?key=w2&from=${from}&wait=30s`);
    expect(json).toMatchObject({ events: [{ value: "b" }] });
  },
  "parameters of /watch: wait": async () => {
    const { json } = await api.send("GET", "/watch?key=nobody&wait=50ms");
    expect(json).toMatchObject({ events: [] });
  },

  "watch events: type": async () => {
    await api.put("w3", "a");
    await api.delete("w3");
    const { json } = await api.send("GET", "/watch?key=w3&from=0&wait=30s");
    expect(json).toMatchObject({ events: [{ type: "put" }, { type: "delete" }] });
  },
  "watch events: version": async () => {
    for (const value of ["a", "b"]) await api.put("w4", value);
    const { json } = await api.send("GET", "/watch?key=w4&from=0&wait=30s");
    expect(json).toMatchObject({ events: [{ version: 1 }, { version: 2 }] });
  },
  "watch events: omitted": async () => {
    await api.put("w5", "a".repeat(64 * 1024 + 1));
    const { json } = await api.send("GET", "/watch?key=w5&from=0&wait=30s");
    expect(json).toMatchObject({ events: [{ omitted: true }] });
  },

  "limits: key": async () => {
    expect((await api.put("k".repeat(2048), "a")).status).toBe(201);
    expect((await api.put("k".repeat(2049), "a")).status).toBe(414);
    expect((await api.put("", "a")).status).toBe(400);
  },
  "limits: metadata": async () => {
    const json = (length: number): string => `"${"m".repeat(length - 2)}"`;
    expect((await api.put("l2", "a", { "KV-Metadata": json(1024) })).status).toBe(201);
    expect((await api.put("l2", "a", { "KV-Metadata": json(1025) })).status).toBe(400);
  },
  "limits: expiry": async () => {
    for (const [ttl, status] of [
      ["3660d", 201],
      ["1s", 200],
      ["999ms", 400],
      ["3661d", 400],
    ]) {
      expect((await api.send("PUT", `/keys/l3?ttl=${ttl}`, "a")).status, String(ttl)).toBe(status);
    }
  },
  "limits: idempotency key": async () => {
    expect((await api.put("l4", "a", { "Idempotency-Key": "i".repeat(255) })).status).toBe(201);
    expect((await api.put("l4", "a", { "Idempotency-Key": "i".repeat(256) })).status).toBe(400);
  },
  "limits: transaction": async () => {
    const many = (count: number) => Array.from({ length: count }, () => ({ op: "get", key: "a" }));
    expect((await api.send("POST", "/txn", JSON.stringify({ then: many(128) }))).status).toBe(200);
    expect((await api.send("POST", "/txn", JSON.stringify({ then: many(129) }))).status).toBe(400);
    const conditions = (count: number) =>
      Array.from({ length: count }, () => ({ key: "nothing", exists: false }));
    for (const [count, status] of [
      [128, 200],
      [129, 400],
    ] as const) {
      const body = JSON.stringify({ if: conditions(count), then: [] });
      expect((await api.send("POST", "/txn", body)).status).toBe(status);
    }
    expect((await api.send("POST", "/txn", " ".repeat(MiB + 1))).status).toBe(413);
  },
  "limits: content type": async () => {
    expect((await api.put("l5", "a", { "Content-Type": "t".repeat(256) })).status).toBe(201);
    expect((await api.put("l5", "a", { "Content-Type": "t".repeat(257) })).status).toBe(400);
  },
  "limits: namespace": async () => {
    expect((await new HttpApi(cluster.url, "n".repeat(63)).get("a")).status).toBe(404);
    expect((await new HttpApi(cluster.url, "n".repeat(64)).get("a")).status).toBe(400);
    const inJurisdiction = new HttpApi(cluster.url, "eu.orders");
    expect((await inJurisdiction.put("a", "1")).status).toBe(201);
    expect((await inJurisdiction.get("a")).text).toBe("1");
    expect((await new HttpApi(cluster.url, "orders").get("a")).status).toBe(404);
  },
  "limits: listed ranges": async () => {
    const statusOf = async (length: number, count: number): Promise<number> => {
      const all = Array.from({ length }, () => ({
        key: "t5/",
        listed: { end: "t50", count, revision: 1 },
      }));
      return (await api.send("POST", "/txn", JSON.stringify({ if: all, then: [] }))).status;
    };
    expect([await statusOf(16, 0), await statusOf(17, 0)]).toEqual([200, 400]);
    expect([await statusOf(1, 1000), await statusOf(1, 1001)]).toEqual([412, 400]);
  },
  "limits: deleted keys": async () => {
    for (let from = 0; from < 1001; from += 91) {
      await api.transact(...Array.from({ length: 91 }, (_, i) => put(`many/${from + i}`)));
    }
    const refusal = await api.send(
      "POST",
      "/txn",
      '{"then":[{"op":"delete_prefix","prefix":"many/"}]}',
    );
    expect(refusal.json).toMatchObject({ code: "too_many_keys", operation: 0 });
    expect((await api.send("DELETE", "/keys?prefix=many/")).json).toMatchObject({
      deleted: 1000,
      complete: false,
    });
    expect((await api.send("DELETE", "/keys?prefix=many/")).json).toMatchObject({
      deleted: 1,
      complete: true,
    });
  },

  "errors: bad_namespace": () => api.fails("bad_namespace", "GET", "/v1/ns/-/keys/a"),
  "errors: bad_key": () => api.fails("bad_key", "GET", "/v1/ns/a/keys/%ff"),
  "errors: bad_parameter": () => api.fails("bad_parameter", "GET", "/v1/ns/a/keys/a?b=c"),
  "errors: bad_content_type": () =>
    api.fails("bad_content_type", "PUT", "/v1/ns/a/keys/a", "a", { "Content-Type": "é" }),
  "errors: bad_body": () => api.fails("bad_body", "POST", "/v1/ns/a/txn", "{"),
  "errors: bad_condition": () =>
    api.fails("bad_condition", "PUT", "/v1/ns/a/keys/a", "a", { "If-Match": "x" }),
  "errors: bad_metadata": () =>
    api.fails("bad_metadata", "PUT", "/v1/ns/a/keys/a", "a", { "KV-Metadata": "{" }),
  "errors: bad_idempotency_key": () =>
    api.fails("bad_idempotency_key", "PUT", "/v1/ns/a/keys/a", "a", { "Idempotency-Key": '""' }),
  "errors: bad_bookmark": () =>
    api.fails("bad_bookmark", "GET", "/v1/ns/a/keys/a?consistency=session", null, {
      "KV-Bookmark": "x",
    }),
  "errors: future_revision": () =>
    api.fails("future_revision", "GET", "/v1/ns/a/keys/a?revision=99999"),
  "errors: bad_cursor": () => api.fails("bad_cursor", "GET", "/v1/ns/a/keys?cursor=x"),
  "errors: unsupported_condition": () =>
    api.fails("unsupported_condition", "PUT", "/v1/ns/a/keys/a", "a", {
      "If-Unmodified-Since": "Sat, 28 Nov 2026 12:00:00 GMT",
    }),
  "errors: unsupported_header": async () => {
    for (const [name, value] of [
      ["Content-Encoding", "gzip"],
      ["Content-Range", "bytes 0-0/2"],
      ["Range", "bytes=0-0"],
    ] as const) {
      await api.fails("unsupported_header", "PUT", "/v1/ns/a/keys/a", "a", { [name]: value });
    }
  },
  "errors: origin_not_allowed": () =>
    api.fails("origin_not_allowed", "POST", "/v1/ns/a/txn", '{"then":[]}', {
      Origin: "https://shop.example",
    }),
  "errors: key_not_found": () => api.fails("key_not_found", "GET", "/v1/ns/a/keys/nothing"),
  "errors: namespace_not_found": () =>
    api.fails("namespace_not_found", "GET", "/v1/ns/never-used/cluster"),
  "errors: lease_not_found": () => api.fails("lease_not_found", "PUT", "/v1/ns/a/leases/0"),
  "errors: backup_not_found": () =>
    api.fails("backup_not_found", "GET", "/v1/ns/default/backups/1"),
  "errors: replica_not_found": () =>
    api.fails("replica_not_found", "GET", "/v1/ns/a/replicas/9/keys/a"),
  "errors: route_not_found": () => api.fails("route_not_found", "GET", "/v9"),
  "errors: method_not_allowed": () => api.fails("method_not_allowed", "POST", "/v1/ns/a/keys/a"),
  "errors: membership_conflict": () =>
    inOneTerm(cluster, () =>
      api.fails("membership_conflict", "POST", "/v1/ns/default/cluster/rebuild", rebuildBody),
    ),
  "errors: lock_held": async () => {
    await api.send("POST", "/locks/e1?ttl=60s");
    await api.fails("lock_held", "POST", "/v1/ns/default/locks/e1?ttl=60s");
  },
  "errors: key_locked": async () => {
    await api.send("POST", "/locks/locked?ttl=60s");
    await api.fails("key_locked", "PUT", "/v1/ns/default/keys/locked");
  },
  "errors: not_a_lock": async () => {
    await api.put("e2", "a value");
    await api.fails("not_a_lock", "POST", "/v1/ns/default/locks/e2?ttl=60s&wait=10s");
  },
  "errors: not_a_number": async () => {
    await api.put("e2", "two");
    await api.fails("not_a_number", "POST", "/v1/ns/default/txn", incrementBody("e2"));
  },
  "errors: out_of_range": async () => {
    await api.put("e3", "9007199254740991");
    await api.fails("out_of_range", "POST", "/v1/ns/default/txn", incrementBody("e3"));
  },
  "errors: out_of_bounds": async () => {
    const body = JSON.stringify({ then: [{ op: "increment", key: "e6", by: -1, min: 0 }] });
    await api.fails("out_of_bounds", "POST", "/v1/ns/default/txn", body);
  },
  "errors: precondition_failed": () =>
    api.fails("precondition_failed", "PUT", "/v1/ns/a/keys/nothing", "a", { "If-Match": "*" }),
  "errors: body_too_large": () =>
    api.fails("body_too_large", "POST", "/v1/ns/a/get", " ".repeat(MiB + 1)),
  "errors: key_too_long": () =>
    api.fails("key_too_long", "GET", `/v1/ns/a/keys/${"k".repeat(2049)}`),
  "errors: idempotency_key_reused": async () => {
    await api.put("e4", "a", { "Idempotency-Key": "e4" });
    await api.fails("idempotency_key_reused", "PUT", "/v1/ns/default/keys/e4", "b", {
      "Idempotency-Key": "e4",
    });
  },
  "errors: retry_after_restore": async () => {
    const write = ["PUT", "/v1/ns/restored/keys/a", "1", { "Idempotency-Key": "a" }] as const;
    await api.ask(...write);
    const foreign = await api.ask("GET", "/v1/ns/restored/export");
    const body = foreign.text.replace('"namespace":"restored"', '"namespace":"other"');
    await api.ask("POST", "/v1/ns/restored/import?replace", body);
    const { status, json } = await api.ask(...write);
    expect([status, json]).toMatchObject([
      409,
      { code: "retry_after_restore", outcome: "unknown" },
    ]);
  },
  "errors: misconfigured": async () => {
    const broken = await startCluster({ vars: { HEARTBEAT_MS: "soon" } });
    try {
      await new HttpApi(broken.url).fails("misconfigured", "GET", "/v1/ns/a/keys/a");
    } finally {
      await broken.stop();
    }
  },
  "errors: no_leader": () =>
    whileKilled(2, () => api.once.fails("no_leader", "GET", "/v1/ns/default/keys/a?timeout=1s")),
  "errors: unavailable": () =>
    whileKilled(1, (leader) =>
      api.once.fails("unavailable", "GET", `/v1/ns/default/replicas/${leader}/keys/a?timeout=1s`),
    ),
  "errors: outcome_unknown": () =>
    whileKilled(1, async (leader) => {
      const { json } = await api.once.send("PUT", `/replicas/${leader}/keys/a?timeout=1s`, "a");
      expect(json).toMatchObject({ code: "outcome_unknown", status: 500, outcome: "unknown" });
    }),
  "errors: compacted": () => api.fails("compacted", "GET", "/v1/ns/default/keys/a?revision=1"),
};

/** Runs a task while this number of replicas is killed, the leader among them. */
async function whileKilled(count: number, work: (leader: string) => Promise<void>): Promise<void> {
  const leader = (await settled(cluster)).leader!;
  const others = ["1", "2", "3"].filter((id) => id !== leader);
  const killed = [leader, ...others].slice(0, count);
  for (const id of killed) await cluster.kill(id);
  await work(leader);
  for (const id of killed) await cluster.restart(id);
  await settled(cluster);
}

const noFaults = { killed: [], paused: [], groups: null };

/** Changes the faults, and compares those in force with the expected ones. */
async function injectFault(path: string, inForce: object, body?: string): Promise<void> {
  const { json } = await api.ask("POST", `/_local/${path}`, body);
  const { warnings = [], ...faults } = json as { warnings?: string[] };
  expect(faults).toEqual({ ...noFaults, ...inForce });
  // Other cases create namespaces with their own regions, whose members have other ids.
  for (const warning of warnings)
    expect(warning).toMatch(/^namespace (?!default )\S+ has no replica /);
}

const rebuildBody = JSON.stringify({
  survivor: "1",
  lost: ["2", "3"],
  confirm: "I accept that acknowledged writes may be lost",
});
const incrementBody = (key: string): string => JSON.stringify({ then: [{ op: "increment", key }] });

const listed = ["list/a", "list/b/1", "list/b/2", "list/c", "list/ä"];

/** Rows that another row or another test covers, such as those that need faults or much time. */
const elsewhere: Readonly<Record<string, string>> = {
  "close codes: 1008": "test/replica/watch/sockets.workerd.test.ts",
  "close codes: 1012": "test/replica/watch/sockets.workerd.test.ts",
  "close codes: 1013": "test/edge/access/token-end.slow.test.ts",
  "close codes: 4410": "test/replica/watch/sockets.workerd.test.ts",
  "endpoints: /": "endpoints: /livez",
  "endpoints: /docs": "endpoints: /openapi.json",
  "endpoints: /problems/{name}": "test/edge/api-docs/document.test.ts",
  "endpoints: /readyz": "endpoints: /livez",
  "endpoints: /v1/backups": "endpoints: …/backups",
  "parameters of /v1/backups: deleted": "endpoints: …/backups",
  "endpoints: /v1/ns/{namespace}": "endpoints: /v1/ns",
  "endpoints: /v1/tokens": "test/edge/access/tokens.slow.test.ts",
  "endpoints: /v1/tokens/{id}": "test/edge/access/tokens.slow.test.ts",
  "parameters of /v1/tokens/{id}: tokenExpires": "test/service/tokens/revocations.slow.test.ts",
  "endpoints: …/backups/{id}": "endpoints: …/backups",
  "endpoints: …/backups/{id}/{file}": "endpoints: …/backups",
  "endpoints: …/import": "endpoints: …/export",
  "endpoints: …/leases/{id}": "endpoints: …/leases",
  "errors: forbidden": "test/edge/access/routes.slow.test.ts",
  "errors: rate_limited": "test/edge/access/tokens.slow.test.ts",
  "errors: unauthorized": "test/edge/access/tokens.slow.test.ts",
  "errors: internal_error": "test/edge/app.test.ts",
  "errors: not_ready": "test/edge/cluster/transfer-leadership.slow.test.ts",
  "errors: overloaded": "test/routing/attempts/outcomes.test.ts",
  "errors: backup_damaged": "test/edge/backups/restore.test.ts",
  "errors: append_out_of_order": "test/service/writes/append.slow.test.ts",
  "errors: backup_locked": "test/service/data/locked-bucket.slow.test.ts",
  "errors: response_discarded": "test/service/writes/idempotency-window.slow.test.ts",
  "errors: response_too_large": "test/service/writes/taken-values.slow.test.ts",
  "errors: result_forgotten": "test/service/writes/used-keys.slow.test.ts",
  "errors: retry_with_other_permissions": "test/service/writes/used-keys.slow.test.ts",
  "errors: restore_in_progress": "test/edge/export/restore.slow.test.ts",
  "errors: restore_lost": "test/edge/export/restore.slow.test.ts",
  "errors: revisions_exhausted": "test/edge/high-revisions.test.ts",
  "errors: bad_time_floor": "test/edge/request/request-id.test.ts",
  "request headers: KV-Sequence": "test/edge/request/request-id.test.ts",
  "time floors: bad_parameter": "test/service/writes/client-floors.slow.test.ts",
  "time floors: bad_time_floor": "test/service/writes/client-floors.slow.test.ts",
  "parameters of /v1/ns/{namespace}: backups": "test/client/namespaces.slow.test.ts",
  "parameters of /v1/ns/{namespace}: revoke_tokens": "test/cluster/access.cluster.test.ts",
  "errors: wrong_piece": "test/edge/export/restore.slow.test.ts",
  "errors: overwrite_required": "test/service/data/unnamed-losses.slow.test.ts",
  "errors: history_not_kept": "test/service/data/unnamed-losses.slow.test.ts",
  "parameters of /import: drop_history": "test/service/data/unnamed-losses.slow.test.ts",
  "errors: storage_full": "test/routing/attempts/outcomes.test.ts",
  "errors: too_many_keys": "limits: deleted keys",
  "errors: too_many_leases": "test/edge/api/leases.test.ts",
  "errors: too_many_uploads": "test/edge/large-value.slow.test.ts",
  "errors: upload_lost": "test/edge/large-value.slow.test.ts",
  "errors: value_too_large": "test/cluster/largest-value.cluster.test.ts",
  "limits: value": "test/cluster/largest-value.cluster.test.ts",
  "limits: access token": "test/edge/access/tokens.slow.test.ts",
  "limits: last writes": "test/kv/dedup/dedup-window.slow.test.ts",
  "limits: bulk calls of Workers KV": "test/edge/workers-kv/bulk.slow.test.ts",
  "limits: JSON": "test/service/load/hostile-json.slow.test.ts",
  "limits: leases": "test/edge/api/leases.test.ts",
  "limits: members": "test/raft/membership.test.ts",
  "limits: uploads": "test/kv/staging/uploads.test.ts",
  "limits: watches": "test/replica/watch/streams.workerd.test.ts",
  "outcomes: applied": "test/edge/export/importer.slow.test.ts",
  "outcomes: unknown": "errors: outcome_unknown",
  "parameters of /export: revision": "endpoints: …/export",
  "parameters of /history/{key}: cursor": "endpoints: …/history/{key}",
  "parameters of /history/{key}: limit": "endpoints: …/history/{key}",
  "parameters of /history: keep": "endpoints: …/history",
  "local: POST /_local/cron": "test/cluster/backups.cluster.test.ts",
  "parameters of /history: retry_floor": "response headers: KV-Sequence",
  "parameters of /history: time_floor": "test/edge/request/request-id.test.ts",
  "backups: /v1/backups": "endpoints: …/backups",
  "backups: …/backups": "endpoints: …/backups",
  "backups: …/backups/{id}": "endpoints: …/backups",
  "backups: …/backups/{id}/{file}": "endpoints: …/backups",
  "parameters of /backups: safety": "test/edge/backups/scheduled.slow.test.ts",
  "parameters of /import: backup": "test/edge/backups/restore.test.ts",
  "parameters of /export: salvage": "test/service/data/salvage.slow.test.ts",
  "parameters of /import: dry_run": "test/edge/export/foreign-files.test.ts",
  "parameters of /import: whole_row": "test/edge/export/foreign-files.test.ts",
  "parameters of /import: other_columns": "test/edge/export/foreign-files.test.ts",
  "parameters of /import: format": "test/edge/export/dumps.slow.test.ts",
  "parameters of /import: overwrite": "test/service/data/import-conflicts.slow.test.ts",
  "parameters of /import: written": "test/service/data/import-conflicts.slow.test.ts",
  "parameters of /import: attempt": "test/service/data/import-attempts.slow.test.ts",
  "parameters of /import: skip": "test/service/data/import-attempts.slow.test.ts",
  "parameters of /import: value_column": "parameters of /import: key_column",
  "parameters of /import: encoding": "parameters of /import: key_column",
  "parameters of /cluster/optimize: step": "test/edge/placement/optimize.test.ts",
  "parameters of /v1/tokens: deleted": "test/admin/operations.slow.test.ts",
  "parameters of /v1/tokens/{id}: tokenName": "test/admin/operations.slow.test.ts",
  "parameters of /import: piece": "test/edge/export/restore.slow.test.ts",
  "parameters of /import: restore": "test/edge/export/restore.slow.test.ts",
  "parameters of /keys: all": "test/edge/api/list.slow.test.ts",
  "parameters of /keys: end": "parameters of /keys: start",
  "parameters of /keys: retry_floor": "response headers: KV-Sequence",
  "parameters of /keys: time_floor": "test/edge/request/request-id.test.ts",
  "parameters of /keys/{key}: retry_floor": "response headers: KV-Sequence",
  "parameters of /keys/{key}: time_floor": "test/edge/request/request-id.test.ts",
  "parameters of /leases: retry_floor": "response headers: KV-Sequence",
  "parameters of /leases: time_floor": "test/edge/request/request-id.test.ts",
  "parameters of /leases/{id}: retry_floor": "response headers: KV-Sequence",
  "parameters of /leases/{id}: time_floor": "test/edge/request/request-id.test.ts",
  "parameters of /locks/{key}: token": "endpoints: …/locks/{key}",
  "limits: append": "test/replica/writes/appends.test.ts",
  "parameters of /append: prefix": "endpoints: …/append",
  "parameters of /append: ttl": "endpoints: …/append",
  "parameters of /append: retry_floor": "response headers: KV-Sequence",
  "parameters of /append: time_floor": "test/edge/request/request-id.test.ts",
  "parameters of /v1/ns/{namespace}: retry_floor": "test/service/writes/late-copies.slow.test.ts",
  "parameters of /v1/ns/{namespace}: time_floor": "test/service/writes/late-copies.slow.test.ts",
  "parameters of /locks/{key}: retry_floor": "test/service/writes/late-copies.slow.test.ts",
  "parameters of /locks/{key}: time_floor": "test/service/writes/late-copies.slow.test.ts",
  "parameters of /import: retry_floor": "test/service/writes/late-copies.slow.test.ts",
  "parameters of /import: time_floor": "test/service/writes/late-copies.slow.test.ts",
  "parameters of /v1/left-regions/{region}: retry_floor":
    "test/service/writes/late-copies.slow.test.ts",
  "parameters of /v1/left-regions/{region}: time_floor":
    "test/service/writes/late-copies.slow.test.ts",
  "parameters of /txn: retry_floor": "response headers: KV-Sequence",
  "parameters of /txn: time_floor": "test/edge/request/request-id.test.ts",
  "parameters of /watch: lastEventId": "test/edge/api/watch.test.ts",
  "parameters of /watch: token": "test/edge/access/tokens.slow.test.ts",
  "parameters of /watch: prefix": "parameters of /watch: key",
  "endpoints: /v1/left-regions": "test/service/placement/left-regions.slow.test.ts",
  "endpoints: /v1/left-regions/{region}": "test/service/placement/left-regions.slow.test.ts",
  "parameters of /v1/status: deleted": "test/service/placement/left-regions.slow.test.ts",
  "parameters of /cluster/members: deleted": "test/service/placement/left-regions.slow.test.ts",
  "parameters of /cluster/members/{id}: deleted":
    "test/service/placement/left-regions.slow.test.ts",
  "parameters of /cluster/rebuild: deleted": "test/service/placement/left-regions.slow.test.ts",
  "rights: read": "test/edge/access/routes.slow.test.ts",
  "rights: write": "test/edge/access/routes.slow.test.ts",
  "rights: append": "test/edge/access/append.test.ts",
  "rights: watch": "test/edge/access/routes.slow.test.ts",
  "rights: admin": "test/edge/access/routes.slow.test.ts",
  "rights: monitor": "test/edge/access/routes.slow.test.ts",
  "request headers: Accept": "endpoints: …/keys",
  "request headers: Cache-Control": "test/service/reads/stale-if-error.slow.test.ts",
  "request headers: Idempotency-Key": "response headers: Idempotency-Replayed",
  "request headers: If-Match": "conditions: If-Match",
  "request headers: If-None-Match": "conditions: write If-None-Match",
  "request headers: KV-Bookmark": "consistency: session",
  "request headers: KV-Metadata": "response headers: KV-Metadata",
  "request headers: KV-Request-Id": "response headers: KV-Sequence",
  "request headers: Prefer": "test/edge/backups/writer.slow.test.ts",
  "request headers: Upgrade": "test/cluster/watch.cluster.test.ts",
  "watch events: current_ms": "test/service/watches/age-proofs.slow.test.ts",
  "watch events: id": "test/replica/watch/server-sent.test.ts",
};

test("Responses have their length and are not compressed", async () => {
  const value = "x".repeat(5000);
  await api.put("plain", value, { "Content-Type": "text/plain" });
  for (const path of ["/keys/plain", "/keys?prefix=plain"]) {
    const { headers } = await api.send("GET", path, null, { "Accept-Encoding": "gzip, br" });
    expect(headers.get("Content-Encoding")).toBeNull();
    expect(Number(headers.get("Content-Length"))).toBeGreaterThan(0);
  }
});

test("A second cluster on the same port is refused", async () => {
  const port = Number(new URL(cluster.url).port);
  await expect(startCluster({ port })).rejects.toThrow(/port \d+: .*EADDRINUSE/);
});

describe("docs", () => {
  beforeAll(async () => {
    await api.transact(...listed.map(put));
  });

  test.each(documentedRows().map((row) => [row]))("%s", async (row) => {
    const shown = elsewhere[row];
    if (shown === undefined) {
      expect(Object.keys(rows)).toContain(row);
      await rows[row]!();
    } else if (shown.startsWith("test/")) {
      const code = row.replace("errors: ", "");
      const text = readFileSync(join(import.meta.dirname, "../..", shown), "utf8");
      if (row !== code) expect(text).toContain(code);
    } else {
      expect(Object.keys(rows)).toContain(shown);
    }
  });
});
