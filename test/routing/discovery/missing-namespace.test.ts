/** The evidence that an edge needs before it finds a namespace missing. */
import { describe, expect, test } from "vitest";
import { Deadline } from "../../../src/base/deadline.ts";
import { ReplicaGroupClient } from "../../../src/routing/calls/client.ts";
import { confirmMissing } from "../../../src/routing/discovery/missing-namespace.ts";
import { KnownGroup } from "../../../src/routing/known/known-group.ts";
import type { EdgeBindings } from "../../../src/base/bindings.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import type { StatusResult } from "../../../src/protocol/management.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { statusOf, votersNamed } from "../../support/edge/fake-group.ts";
import { EdgeUnderTest, gist } from "../../edge/edge-under-test.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

/** An object that `refers` has a referral to the voters 4, 5 and 6. One that is `slow` is empty, and responds after 800 ms. */
type State = "empty" | "slow" | "fenced" | "refers" | "member" | "removed" | "down" | "hangs";

/** By id. All other objects are empty. */
type States = Readonly<Record<string, State>>;

function statusIn(state: State, id: string): StatusResult {
  const members = votersNamed(["4", "5", "6"]);
  if (state === "member") return statusOf(id, "follower", null);
  if (state === "removed") return { type: "left", id, members };
  if (state === "refers") return { type: "left", id, members, hasReferral: true, isNoMember: true };
  return { type: "uninitialised", ...(state === "fenced" && { isFenced: true }) };
}

interface Options {
  readonly namespace?: string;
  /** The state of the namespace in the registry. With null, the caller cannot ask it. */
  readonly registry?: "nothing" | "a record" | "hangs" | null;
  readonly isNeededSoon?: boolean;
  /** True if the isolate has seen a group. */
  readonly hasSeenGroup?: boolean;
  readonly vars?: Partial<EdgeBindings>;
}

async function confirm(states: States, options: Options = {}) {
  const { namespace = "shop", registry = "nothing", isNeededSoon = false, vars } = options;
  const paths = new Set<string>();
  const respond = async (id: string, url: string, { signal }: RequestInit): Promise<Response> => {
    const state = states[id] ?? "empty";
    paths.add(new URL(url).pathname);
    if (state === "down") throw new Error(`${id} is down`);
    await new Promise((resolve, reject) => {
      if (state !== "hangs") setTimeout(resolve, state === "slow" ? 800 : 10);
      signal!.addEventListener("abort", () => reject(signal!.reason as Error));
    });
    return new Response(toBytes(statusIn(state, id)));
  };
  const REPLICA = {
    idFromName: (name: string) => name.split("/")[1],
    get: (id: string) => ({ fetch: (url: string, init: RequestInit) => respond(id, url, init) }),
  } as unknown as DurableObjectNamespace;
  let registryReads = 0;
  const { value: isMissing, tookMs } = await inVirtualTime(() => {
    const env = { REPLICA, REPLICAS: "3", REGIONS: "wnam,enam,weur", ...vars };
    const known = new KnownGroup();
    if (options.hasSeenGroup === true)
      known.noteStatus({ ...statusOf("3", "follower", null), membersIndex: 5 });
    const isUnregistered = (): Promise<boolean> => {
      registryReads++;
      // The read of a registry that hangs ends with the request.
      const ms = registry === "hangs" ? 5000 : 20;
      return new Promise((resolve) => setTimeout(() => resolve(registry === "nothing"), ms));
    };
    const group = new ReplicaGroupClient(env, namespace, { known });
    const evidence = {
      isUnregistered,
      firstCalls: null,
      asked: isNeededSoon ? isUnregistered() : null,
    };
    return confirmMissing(group, registry && evidence, new Deadline(5000));
  });
  expect([...paths], "no object stores anything").toEqual([replicaPaths.status]);
  return { isMissing, tookMs, registryReads };
}

const mainDown = { "signpost-enam": "down", "signpost-weur": "down" } as const;
const mainRefers = { "signpost-enam": "refers", "signpost-weur": "refers" } as const;

describe("[B5] A namespace", () => {
  test.each<[string, States]>([
    ["all replicas and signposts are empty", {}],
    ["one main signpost is down", { "signpost-enam": "down" }],
    ["the voters in the referral of a replica are empty", { 1: "refers" }],
    ["the voters in the referral of a signpost are empty", mainRefers],
  ])("is missing without a read of the registry if %s", async (_, states) => {
    for (const registry of ["a record", null] as const)
      expect(await confirm(states, { registry })).toMatchObject({
        isMissing: true,
        registryReads: 0,
      });
  });

  test.each<[string, States]>([
    ["replica 1 is down", { 1: "down" }],
    ["a replica hangs", { 3: "hangs" }],
    ["both main signposts are down", mainDown],
    ["a voter in the referral of a replica is down", { 1: "refers", 6: "down" }],
  ])("is missing only if the registry agrees when %s", async (_, states) => {
    expect(await confirm(states)).toMatchObject({ isMissing: true, registryReads: 1 });
    for (const registry of ["a record", "hangs", null] as const)
      expect((await confirm(states, { registry })).isMissing, String(registry)).toBe(false);
  });

  test.each<[string, States]>([
    ["a replica is a member", { 3: "member" }],
    ["a replica was removed", { 3: "removed" }],
    ["only a minority responds", { 2: "down", 3: "hangs" }],
    ["a voter in the referral of a replica is a member", { 1: "refers", 6: "member" }],
    ["most voters in the referral of a replica are down", { 1: "refers", 5: "down", 6: "down" }],
  ])("is not missing, whatever the registry knows, if %s", async (_, states) => {
    for (const isNeededSoon of [false, true])
      expect((await confirm(states, { isNeededSoon })).isMissing).toBe(false);
  });

  test.each(["member", "down"] as const)(
    "is not missing if its replicas are empty, and a signpost names a voter that is %s",
    async (state) => {
      const states = { ...mainRefers, 6: state };
      expect((await confirm(states, { registry: "a record" })).isMissing).toBe(false);
    },
  );

  test("that the isolate has seen is missing only if every member responds", async () => {
    expect((await confirm({ 3: "down" }, { hasSeenGroup: true })).isMissing).toBe(false);
    expect((await confirm({}, { hasSeenGroup: true })).isMissing).toBe(true);
  });

  test("is missing as soon as either the registry or a slow replica has responded", async () => {
    const byRegistry = await confirm({ 3: "slow" });
    expect(byRegistry.isMissing).toBe(true);
    expect(byRegistry.tookMs).toBeLessThan(400);
    for (const registry of ["hangs", "a record"] as const) {
      const byReplica = await confirm({ 3: "slow" }, { registry });
      expect(byReplica.isMissing).toBe(true);
      expect(byReplica.tookMs).toBeLessThan(1200);
    }
  });

  test("is not missing for a batch of reads, which does not wait for a slow replica", async () => {
    const { isMissing, tookMs } = await confirm({ 3: "slow" }, { registry: null });
    expect(isMissing).toBe(false);
    expect(tookMs).toBeLessThan(400);
  });

  test.each([
    ["nothing", { "signpost-enam": "hangs", "signpost-weur": "hangs" }, 20],
    ["a record", {}, 20],
    ["hangs", {}, 20],
  ] as const)(
    "is missing for a client that needs the registry soon, and reads it at once: %s",
    async (registry, states, tookMs) => {
      const found = await confirm(states, { registry, isNeededSoon: true });
      expect(found).toEqual({ isMissing: true, registryReads: 1, tookMs });
    },
  );
});

describe("[B6] The registry", () => {
  test.each<[boolean, string, States]>([
    [true, "all replicas are empty", {}],
    [
      true,
      "all replicas are empty, so that no further signpost is asked",
      { "signpost-oc": "refers", 6: "member" },
    ],
    [true, "a replica is down, and no signpost has a referral", { 3: "down" }],
    [
      true,
      "a replica is down, and so is one main signpost",
      { 3: "down", "signpost-weur": "down" },
    ],
    [true, "all voters in a referral are empty", mainRefers],
    [true, "a replica is fenced, and replica 1 is empty", { 2: "fenced" }],
    [false, "a replica is fenced, and replica 1 is down", { 1: "down", 2: "fenced" }],
    [
      false,
      "a replica is down, and a further signpost names a member",
      { 3: "down", "signpost-oc": "refers", 6: "member" },
    ],
    [false, "a voter in a referral is down", { ...mainRefers, 6: "down" }],
    [false, "both main signposts are down", mainDown],
    [false, "only a minority responds", { 2: "down", 3: "down" }],
    [false, "a replica is a member", { 3: "member" }],
  ])("is missing: %s, if %s", async (isMissing, _, states) => {
    const found = await confirm(states, { namespace: systemNamespace });
    expect(found).toMatchObject({ isMissing, registryReads: 0 });
  });

  test("is missing only after a slow replica has responded", async () => {
    const found = await confirm({ 3: "slow" }, { namespace: systemNamespace });
    expect(found.isMissing).toBe(true);
    expect(found.tookMs).toBeGreaterThanOrEqual(800);
  });
});

describe("[B5] A result of the empty state", () => {
  const others = ["2", "3"];
  const afterwards = {
    "the namespace is still missing": () => {},
    "others have created the group without replica 1": ({ group }: EdgeUnderTest) => {
      group.script("2", "leads").script("3", "follows 2");
      group.statuses
        .set("2", statusOf("2", "leader", "2"))
        .set("3", statusOf("3", "follower", "2"));
      const value = new Uint8Array(1);
      group.table.apply({
        type: "put",
        key: "a",
        value,
        contentType: null,
        requestId: "r",
        floor: 0,
      });
    },
    "the other replicas have failed": ({ group }: EdgeUnderTest) => {
      for (const id of others) group.script(id, "is dead");
    },
  };

  /** Sends requests at once, just after the edge has found all replicas empty. The registry is unreachable. */
  async function sendAfter(change: keyof typeof afterwards, methods: readonly string[]) {
    const edge = new EdgeUnderTest();
    const { group } = edge;
    for (const id of ["1", ...others]) group.script(id, "has no group");
    const { value: responses } = await inVirtualTime(async () => {
      expect(await gist(await edge.get("a"))).toBe("404 key_not_found not_applied");
      afterwards[change](edge);
      group.latencyMs = 10;
      group.emptyStateBatches.length = 0;
      return Promise.all(methods.map((method) => edge.send(method, "/keys/a")));
    });
    const gists = await Promise.all(responses.map(gist));
    return { gists: [...new Set(gists)], sizes: group.emptyStateBatches, table: group.table };
  }

  test.each([
    ["the namespace is still missing", "204", 0],
    ["others have created the group without replica 1", "204", 2],
    ["the other replicas have failed", "503 no_leader not_applied", 0],
  ] as const)(
    "counts for a delete only with the evidence: %s",
    async (change, expected, revision) => {
      const { gists, sizes, table } = await sendAfter(change, ["DELETE"]);
      expect([gists, sizes[0], table.revision]).toEqual([[expected], 1, revision]);
    },
  );

  test.each([
    ["the namespace is still missing", "404 key_not_found not_applied"],
    ["others have created the group without replica 1", "200"],
    ["the other replicas have failed", "503 no_leader not_applied"],
  ] as const)("counts for reads only with the evidence: %s", async (change, expected) => {
    const single = await sendAfter(change, ["GET"]);
    expect([single.gists, single.sizes[0]]).toEqual([[expected], 1]);
    const batch = await sendAfter(change, Array(8).fill("GET"));
    expect(batch.gists).toEqual([expected]);
    if (expected.startsWith("404")) expect(Math.max(...batch.sizes)).toBeGreaterThan(1);
  });
});
