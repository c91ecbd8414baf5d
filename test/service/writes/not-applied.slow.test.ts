/**
 * The outcome `not_applied` promises that a request has changed nothing, and will change nothing later. These tests
 * compare all that clients can see before and after requests with several steps.
 */
import { describe, expect, test } from "vitest";
import { durableObjectName, replicaPaths } from "../../../src/protocol/replica-call.ts";
import type { ClientBatch } from "../../../src/protocol/client.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { bearer, createToken, guardedWorld, rootToken } from "../../world/access-control.ts";
import type { LinkFault, ObservedCall } from "../../world/network.ts";
import type { World, TimedResponse, WorldRequest } from "../../world/world.ts";
import { streamOf } from "../../support/stream.ts";

type Existence = "existing" | "deleted" | "missing";
type HttpRequest = readonly [method: string, path: string, init?: WorldRequest];

/** A namespace of one test, with the leases that the test knows in it. */
interface Namespace {
  readonly name: string;
  /** Its path in the HTTP API. */
  readonly ns: string;
  /** Its path in the REST API of Workers KV. */
  readonly kv: string;
  readonly leases: string[];
}

/** Prepares a namespace, and returns the request to test. */
type Scenario = (namespace: Namespace, world: World) => HttpRequest | Promise<HttpRequest>;

/** The world takes paths that begin with /v1 as they are. */
const kvNamespaces = "/v1/../client/v4/accounts/a/storage/kv/namespaces";

const large = "x".repeat(1_100_000);

const withRoot = (init: WorldRequest = {}): WorldRequest => ({
  ...init,
  headers: { ...bearer(rootToken).headers, ...(init.headers as Record<string, string>) },
});

/** Sends a request from the region that the faults of a test leave alone. */
const send = (world: World, ...[method, path, init]: HttpRequest): Promise<TimedResponse> =>
  world.succeed("wnam", method, path, withRoot(init));

function inStore(work: (world: World) => Promise<void>): Promise<void> {
  const world = guardedWorld({ vars: { SLEEP_AFTER_MS: "1000" } });
  return world.run(async () => {
    await send(world, "PUT", "/v1/ns/other");
    await work(world);
  });
}

async function prepare(world: World, name: string, existence: Existence): Promise<Namespace> {
  const ns = `/v1/ns/${name}`;
  if (existence !== "missing") await send(world, "PUT", `${ns}/keys/a`, { body: "text" });
  if (existence === "deleted") await send(world, "DELETE", `${ns}?confirm=${name}`);
  return { name, ns, kv: `${kvNamespaces}/${name}`, leases: [] };
}

/** Returns all that clients can see of a namespace. */
async function observe(world: World, { name, ns, leases }: Namespace): Promise<object> {
  const read = async (path: string): Promise<Record<string, unknown>> => {
    const { status, text } = await world.ask("wnam", "GET", path, withRoot());
    expect([200, 404], text).toContain(status);
    return JSON.parse(text) as Record<string, unknown>;
  };
  const { code, created, regions, history, placement } = await read(ns);
  const { keys, revision } = await read(`${ns}/keys`);
  const { result: entries } = await read(`${kvNamespaces}?per_page=1000`);
  const entry = (entries as { readonly id: string }[]).find(({ id }) => id === name);
  const found = await Promise.all(leases.map((lease) => read(`${ns}/leases/${lease}`)));
  const leaseKeys = found.map((lease) => lease["keys"]);
  return { code, created, regions, history, placement, keys, revision, entry, leaseKeys };
}

interface Failure {
  readonly status: number;
  readonly outcome: string;
  readonly detail: string;
}

function toFailure({ status, text }: TimedResponse): Failure {
  type Fields = { readonly outcome: string; readonly detail?: string; readonly message?: string };
  const body = JSON.parse(text) as Fields & { readonly errors?: readonly Fields[] };
  const { outcome, detail, message } = body.errors?.[0] ?? body;
  return { status, outcome, detail: detail ?? message! };
}

/** Checks that the outcome and the detail of a failure agree with the states before and after its request. */
function checkOutcome({ outcome, detail }: Failure, before: object, after: object): void {
  const isCreation = detail.endsWith("the write itself was not applied");
  if (outcome === "not_applied" && !isCreation) return expect(after, detail).toEqual(before);
  expect(detail).not.toContain("nothing was changed");
  // A write may have created its namespace, which is then empty.
  if (outcome === "not_applied")
    expect((after as { keys?: unknown }).keys ?? [], detail).toEqual([]);
}

const lines = (...objects: readonly object[]): string =>
  objects.map((each) => `${JSON.stringify(each)}\n`).join("");

const header = { format: "quorumkv-export", version: 1, namespace: "source", revision: 1 };
const headerWithHistory = { ...header, settings: { history: 3600 } };
const item = { key: "b", value: "1" };
const trailer = { done: true, count: 1, revision: 1 };

/** An export that is cut off after a line so long that the store uploads its value before it reads on. */
const endingInLargeItem = (first: object): string =>
  lines(first, { key: "b", value: large + large }).trimEnd();

const put =
  (body: string, headers: Record<string, string> = {}, query = ""): Scenario =>
  ({ ns }) => ["PUT", `${ns}/keys/b${query}`, { body, headers }];

const post =
  (path: string, body: string | object): Scenario =>
  ({ ns }) => ["POST", ns + path, { body: typeof body === "string" ? body : JSON.stringify(body) }];

/** Releases the lock of a named holder, whose lease has another key, after `disturb`. */
const release =
  (disturb: (ns: string) => HttpRequest | null, tokenOffset = 0): Scenario =>
  async ({ ns, leases }, world) => {
    const init = { headers: { "KV-Lock-Id": "holder" } };
    const { text } = await send(world, "POST", `${ns}/locks/job?ttl=1h`, init);
    const { token, lease } = JSON.parse(text) as { token: number; lease: string };
    leases.push(lease);
    await send(world, "PUT", `${ns}/keys/progress?lease=${lease}`);
    const disturbance = disturb(ns);
    if (disturbance !== null) await send(world, ...disturbance);
    return ["DELETE", `${ns}/locks/job?token=${token + tokenOffset}`];
  };

const deleteLockKey = (ns: string): HttpRequest => ["DELETE", `${ns}/keys/job`];

/** Sends a large value with a token that expires between the first parts and the end. */
const putWithExpiringToken: Scenario = async ({ name, ns }, world) => {
  const { token } = await createToken(world, { namespaces: [name], can: ["write"], ttl: "30s" });
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield new TextEncoder().encode(large);
    await world.pause(40_000);
  }
  const body = streamOf(chunks());
  return ["PUT", `${ns}/keys/b`, { body, ...bearer(token), duplex: "half" } as WorldRequest];
};

const all = ["existing", "deleted", "missing"] as const;
const absent = ["deleted", "missing"] as const;
const ifExists = { "If-Match": "*" };

describe("A refused request", () => {
  const harmless: [name: string, readonly Existence[], status: number, Scenario][] = [
    ["conditional put", all, 412, put("1", ifExists)],
    ["large conditional put", all, 412, put(large, ifExists)],
    ["large put with several ETags", ["deleted"], 412, put(large, { "If-Match": '"1", "2"' })],
    [
      "put with an Idempotency-Key",
      ["existing", "deleted"],
      412,
      put("1", { ...ifExists, "Idempotency-Key": "k" }),
    ],
    ["put with a bad lease", all, 404, put("1", {}, "?lease=7")],
    ["large put with a bad lease", absent, 404, put(large, {}, "?lease=7")],
    [
      "transaction",
      all,
      412,
      post("/txn", { if: [{ key: "b", exists: true }], then: [{ op: "put", ...item }] }),
    ],
    [
      "increment",
      all,
      409,
      post("/txn", {
        then: [
          { op: "put", ...item },
          { op: "increment", key: "c", by: 2, max: 1 },
        ],
      }),
    ],
    ["renewal of a lease", all, 404, ({ ns }) => ["PUT", `${ns}/leases/7`]],
    ["release of a free lock", all, 412, ({ ns }) => ["DELETE", `${ns}/locks/job?token=1`]],
    ["release with another token", ["existing"], 412, release(deleteLockKey, 1)],
    ["import with an invalid line", all, 400, post("/import", lines(header, item, { key: "" }))],
    [
      "restore without its last line",
      all,
      400,
      post("/import?replace", lines(headerWithHistory, item)),
    ],
    [
      "restore with a wrong count",
      all,
      400,
      post("/import?replace", lines(headerWithHistory, trailer)),
    ],
    [
      "first piece with an invalid line",
      all,
      400,
      post("/import?replace&restore=r&piece=1", lines(headerWithHistory, { key: "" })),
    ],
    [
      "first piece with a wrong count",
      all,
      400,
      post("/import?replace&restore=r&piece=1", lines(headerWithHistory, trailer)),
    ],
    [
      "second piece without the first",
      all,
      409,
      post("/import?replace&restore=r&piece=2", lines(item)),
    ],
    [
      "large restore without settings",
      ["existing"],
      400,
      post("/import?replace", endingInLargeItem(header)),
    ],
    [
      "bulk put with an invalid key",
      all,
      400,
      ({ kv }) => ["PUT", `${kv}/bulk`, { body: JSON.stringify([item, { key: "" }]) }],
    ],
    [
      "configuration with other members",
      ["existing", "deleted"],
      409,
      ({ ns }) => ["PUT", ns, { body: '{"replicas":5,"history":"1h"}' }],
    ],
    [
      "deletion of the namespace",
      absent,
      404,
      ({ name, ns }) => ["DELETE", `${ns}?confirm=${name}`],
    ],
    ["large put whose token expires", ["existing"], 401, putWithExpiringToken],
  ];

  const created = "the namespace was created; nothing else was changed";
  const released = "the lock was released, and its lease was revoked";
  const effective: [
    name: string,
    readonly Existence[],
    status: number,
    Scenario,
    detail: string,
  ][] = [
    [
      "large restore with settings",
      ["missing"],
      400,
      post("/import?replace", endingInLargeItem(headerWithHistory)),
      "the namespace was created, and the retention time",
    ],
    [
      "large restore with settings",
      ["existing"],
      400,
      post("/import?replace", endingInLargeItem(headerWithHistory)),
      "the retention time of the history was set",
    ],
    [
      "large import",
      ["missing"],
      400,
      post("/import", endingInLargeItem(header)),
      "1 keys had been imported, and stay",
    ],
    ["release of a deleted lock", ["existing"], 412, release(deleteLockKey), released],
  ];

  const onlyCreating: typeof effective = [
    [
      "put with an Idempotency-Key",
      ["missing"],
      412,
      put("1", { ...ifExists, "Idempotency-Key": "k" }),
      `the key has no value; ${created}`,
    ],
    ["large put whose token expires", ["missing"], 401, putWithExpiringToken, created],
    [
      "large restore without settings",
      absent,
      400,
      post("/import?replace", endingInLargeItem(header)),
      created,
    ],
  ];

  /** Sends the request of a scenario to a namespace in each of some states, and checks its failure. */
  async function refuse(
    existences: readonly Existence[],
    scenario: Scenario,
    check: (failure: Failure, before: object, after: object) => void,
  ): Promise<void> {
    await inStore(async (world) => {
      for (const existence of existences) {
        const namespace = await prepare(world, existence, existence);
        const [method, path, init] = await scenario(namespace, world);
        const before = await observe(world, namespace);
        const failure = toFailure(await world.ask("enam", method, path, withRoot(init)));
        const after = await observe(world, namespace);
        checkOutcome(failure, before, after);
        check(failure, before, after);
      }
    });
  }

  test.each(harmless)("changes nothing: %s in %j", (_, existences, status, scenario) =>
    refuse(existences, scenario, (failure, before, after) => {
      expect(failure).toMatchObject({ status, outcome: "not_applied" });
      expect(after).toEqual(before);
    }),
  );

  test.each(effective)("names what stays: %s in %j", (_, existences, status, scenario, detail) =>
    refuse(existences, scenario, (failure, before, after) => {
      expect(failure).toMatchObject({ status, outcome: "applied" });
      expect(failure.detail).toContain(detail);
      expect(after).not.toEqual(before);
    }),
  );

  test.each(onlyCreating)(
    "is not applied, and names the creation: %s in %j",
    (_, existences, status, scenario, detail) =>
      refuse(existences, scenario, (failure, before, after) => {
        expect(failure).toMatchObject({ status, outcome: "not_applied" });
        expect(failure.detail).toContain(detail);
        expect(after).not.toEqual(before);
      }),
  );

  test("changes nothing if it repeats a release that has left the lease to other keys", () =>
    inStore(async (world) => {
      const namespace = await prepare(world, "locks", "existing");
      const scope = { namespaces: ["locks"], can: ["write"], prefixes: ["job"] } as const;
      const { token } = await createToken(world, scope);
      const [method, path] = await release(deleteLockKey)(namespace, world);
      for (const outcome of ["applied", "not_applied"]) {
        const response = await world.ask("enam", method, path, bearer(token));
        expect(toFailure(response)).toMatchObject({ status: 412, outcome });
      }
    }));

  test.each(absent)(
    "has changed nothing if it loses the race for a lock in a %s namespace",
    (existence) =>
      inStore(async (world) => {
        const { ns } = await prepare(world, "race", existence);
        const acquire = (isolate: number): Promise<TimedResponse> =>
          world.ask("enam", "POST", `${ns}/locks/job?ttl=1h`, withRoot({ isolate }));
        const responses = await Promise.all([0, 0, 1, 2, 3].map(acquire));
        const lost = responses.filter(({ status }) => status !== 200).map(toFailure);
        expect(lost.map(({ status, outcome }) => `${status} ${outcome}`)).toEqual(
          Array(4).fill("409 not_applied"),
        );
        expect(lost.filter(({ detail }) => detail.includes("created"))).toEqual([]);
      }),
  );
});

describe("A request that loses its replicas after any write", () => {
  const configure: Scenario = ({ ns }) => [
    "PUT",
    ns,
    { body: '{"history":"1h","placement":"auto"}' },
  ];
  const manyKeys = Array.from({ length: 130 }, (_, n) => ({ key: `k${n}`, value: "1" }));
  const bulkDelete: Scenario = async ({ kv }, world) => {
    await send(world, "PUT", `${kv}/bulk`, { body: JSON.stringify(manyKeys) });
    return ["POST", `${kv}/bulk/delete`, { body: JSON.stringify(manyKeys.map(({ key }) => key)) }];
  };
  /** Deletes a namespace whose first deletion has left its name in the list. */
  const deleteAgain: Scenario = async ({ name, ns }, world) => {
    const request = ["DELETE", `${ns}?confirm=${name}`] as const;
    world.observeCalls(({ from, request: call }) => {
      if (from === "weur" && JSON.stringify(call).includes("deleteNamespace"))
        cutOff(world, "weur", systemNamespace, "limit");
    });
    expect(toFailure(await world.ask("weur", ...request, withRoot())).outcome).toBe("applied");
    world.observeCalls(null);
    world.mend();
    world.forget("weur");
    return request;
  };

  const scenarios: [name: string, Existence, Scenario][] = [
    ["put", "missing", put("1")],
    ["put", "deleted", put("1")],
    ["release", "existing", release(deleteLockKey)],
    ["restore", "existing", post("/import?replace", lines(headerWithHistory, item, trailer))],
    ["import", "existing", post("/import?overwrite", lines(...manyKeys))],
    ["configuration", "missing", configure],
    ["configuration", "existing", configure],
    ["deletion", "existing", ({ name, ns }) => ["DELETE", `${ns}?confirm=${name}`]],
    ["second deletion", "existing", deleteAgain],
    [
      "creation with a title",
      "missing",
      ({ name }) => ["POST", kvNamespaces, { body: JSON.stringify({ title: name }) }],
    ],
    [
      "change of the title",
      "existing",
      ({ name, kv }) => ["PUT", kv, { body: JSON.stringify({ title: `The ${name}` }) }],
    ],
    ["bulk deletion", "existing", bulkDelete],
    ["transfer of the leadership", "existing", post("/cluster/leader", { replica: "2" })],
    ["new member", "existing", post("/cluster/members", { region: "apac", replaces: "3" })],
  ];

  /** Gives all calls from the edge of a region to the first replicas of a namespace a fault. */
  function cutOff(world: World, region: string, namespace: string, fault: LinkFault): void {
    for (const id of ["1", "2", "3", "4"])
      world.links.set(`${region} ${durableObjectName(namespace, id)}`, fault);
  }

  const isWrite = ({ path, request }: ObservedCall): boolean =>
    path === replicaPaths.client
      ? ((request as ClientBatch).requests ?? []).some((each) => "requestId" in each)
      : [replicaPaths.bootstrap, replicaPaths.members, replicaPaths.transfer].includes(
          path as never,
        );

  /** Cuts the edge off when a replica has handled a certain write of the request. Returns null if there is none. */
  async function interrupt(
    world: World,
    { name }: Namespace,
    [method, path, init]: HttpRequest,
    { lastWrite, fault }: { readonly lastWrite: number; readonly fault: LinkFault },
  ): Promise<TimedResponse | null> {
    let writes = 0;
    world.forget("enam");
    world.observeCalls((call) => {
      if (call.from !== "enam" || !isWrite(call) || ++writes !== lastWrite) return;
      for (const each of [name, systemNamespace]) cutOff(world, "enam", each, fault);
    });
    const response = await world.ask("enam", method, path, withRoot(init));
    world.observeCalls(null);
    world.mend();
    return writes < lastWrite ? null : response;
  }

  test.each(scenarios)("reports a true outcome: %s, %s namespace", (_, existence, scenario) =>
    inStore(async (world) => {
      let failures = 0;
      // With "limit" the write succeeds, and the next step is certainly not applied. "response" leaves it in doubt.
      for (const fault of ["limit", "response"] as const) {
        for (let lastWrite = 1; ; lastWrite++) {
          const namespace = await prepare(world, `${fault}${lastWrite}`, existence);
          const request = await scenario(namespace, world);
          const before = await observe(world, namespace);
          const response = await interrupt(world, namespace, request, { lastWrite, fault });
          if (response === null) break;
          if (response.status < 300) continue;
          failures++;
          // Nothing may change later either.
          await world.pause(5000);
          checkOutcome(toFailure(response), before, await observe(world, namespace));
        }
      }
      expect(failures).toBeGreaterThan(0);
    }),
  );
});
