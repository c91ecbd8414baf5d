/** The clients and the next step that `GET /v1/ns/{ns}` shows. */
import { expect, test } from "vitest";
import type { EdgeBindings } from "../../../src/base/bindings.ts";
import type { Region } from "../../../src/base/regions.ts";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import type { ClientBatch } from "../../../src/protocol/client.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import type { MemberStatus, ReplicaStatus } from "../../../src/protocol/management.ts";
import type { CountsByRegion, ReplicaMetrics } from "../../../src/protocol/metrics.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { statusOf } from "../../support/edge/fake-group.ts";
import { RealStore } from "../../support/edge/real-store.ts";
import { EdgeUnderTest } from "../edge-under-test.ts";

interface Replica {
  /** Left out by releases that do not count clients. */
  readonly clients?: CountsByRegion;
  readonly joinedMs?: number;
  readonly status?: Partial<ReplicaStatus>;
  readonly isAsleep?: boolean;
}

interface Described {
  readonly placement?: string;
  readonly placement_off?: string;
  readonly clients?: Readonly<Record<string, { readonly ms: object }>>;
  readonly next?: { readonly type: string; readonly ms: object } | null;
}

interface Options {
  readonly vars?: Partial<EdgeBindings>;
  readonly members?: readonly MemberStatus[];
}

const voters = (...regions: readonly string[]): readonly MemberStatus[] =>
  regions.map((region, i) => ({ id: String(i + 1), region, role: "voter", replaces: null }));

/** Describes a namespace whose replica 1 leads, unless the replicas say otherwise. Null: one does not respond. */
async function describeGroup(
  replicas: readonly (Replica | null)[],
  { vars = {}, members = voters("wnam", "enam", "weur") }: Options = {},
): Promise<Described> {
  const { group, fetch } = withRegistry(EdgeUnderTest.withLeader());
  const calls: string[] = [];
  group.respond = (id, path, { body }) => {
    const isDescription =
      path === replicaPaths.client && fromBytes<ClientBatch>(body as Uint8Array).describe === true;
    if (!isDescription) {
      if (path !== replicaPaths.client) calls.push(path);
      return null;
    }
    const replica = replicas[Number(id) - 1] ?? null;
    if (replica === null) throw new Error(`replica ${id} does not respond`);
    const { status, isAsleep = false, ...metrics } = replica;
    const role = id === "1" ? "leader" : "follower";
    const description = {
      status: { ...statusOf(id, role, "1"), members, ...status },
      metrics: { isAsleep, ...metrics } as ReplicaMetrics,
    };
    return new Response(toBytes({ version: 2, results: [], description }));
  };
  const response = await fetch(`/v1/ns/${group.namespace}`, vars);
  expect(response.status).toBe(200);
  // Any other call could wake a replica.
  expect(calls).toEqual([]);
  return response.json<Described>();
}

/** Adds a registry of namespaces to an edge. */
function withRegistry(edge: EdgeUnderTest) {
  const registry = new RealStore(systemNamespace).env.REPLICA;
  const objects = edge.group.env().REPLICA as object as typeof registry;
  const REPLICA = {
    idFromName: (name: string) => name,
    get: (name: string) => (name.startsWith(`${systemNamespace}/`) ? registry : objects).get(name),
  };
  const env = { REPLICA: REPLICA as object as DurableObjectNamespace };
  return {
    group: edge.group,
    fetch: (path: string, vars: Partial<EdgeBindings>) => edge.fetch(path, {}, { ...env, ...vars }),
  };
}

const from = (region: Region, writes = 500, reads = 500): Replica => ({
  clients: [[region, [writes, reads, 0]]],
});
const quiet: Replica = { clients: [] };

test("The counts of all replicas are added, and the next step makes requests faster", async () => {
  const { placement, clients, next } = await describeGroup([
    from("apac-ne", 300, 600),
    { clients: [["apac-ne", [10.4, 39.7, 0]]] },
    { clients: [["weur", [0, 0, 0.4]]] },
  ]);
  expect(placement).toBe("advise");
  expect(clients).toEqual({
    "apac-ne": {
      writes: 310,
      reads: 640,
      near_reads: 0,
      ms: { now: expect.any(Number), best: expect.any(Number) },
    },
  });
  const { now, best } = clients!["apac-ne"]!.ms as { now: number; best: number };
  expect(best).toBeLessThan(now / 2);
  expect(next).toMatchObject({ type: "replace", ms: { now, end: best } });
  const { then } = next!.ms as { then: number };
  expect(then).toBeLessThan(now);
  expect(then).toBeGreaterThan(best);
});

test("A better leader comes first, and the best time is that after all steps", async () => {
  const { clients, next } = await describeGroup([from("weur"), quiet, quiet]);
  const { best } = clients!["weur"]!.ms as { best: number };
  expect(next).toMatchObject({
    type: "lead",
    replica: "2",
    region: "enam",
    leader_region: "enam",
    ms: { end: best },
  });
  expect(best).toBeLessThan((next!.ms as { then: number }).then);
});

test.each<[string, readonly (Replica | null)[], Options]>([
  ["without requests", [quiet, quiet, quiet], {}],
  [
    "in the best regions",
    [from("enam"), quiet, quiet],
    { members: voters("enam", "wnam", "weur") },
  ],
  ["while a replica does not respond", [from("oc"), quiet, null], {}],
  ["beside a replica that counts no clients", [from("oc"), quiet, {}], {}],
  [
    "while members change",
    [from("oc"), quiet, quiet, quiet],
    {
      members: [
        ...voters("wnam", "enam", "weur"),
        { id: "4", region: "oc", role: "learner", replaces: "3" },
      ],
    },
  ],
  ["without a leader", [{ ...from("oc"), status: { role: "candidate" } }, quiet, quiet], {}],
  [
    "while all replicas are new",
    [
      { ...from("oc"), joinedMs: Date.now() },
      { ...quiet, joinedMs: Date.now() },
      { ...quiet, joinedMs: Date.now() },
    ],
    { members: voters("apac-se", "weur", "apac-ne") },
  ],
])("There is no next step %s", async (_, replicas, options) => {
  expect(await describeGroup(replicas, options)).toMatchObject({ placement: "advise", next: null });
});

test("A sleeping namespace is not woken, and the replica that leads next counts as the leader", async () => {
  const resting = { role: "follower", leader: null, lastLogTerm: 1 };
  const [elected, other] = ["2", "2"].map((vote) => ({
    clients: [["weur", [100, 100, 0]]] as const,
    isAsleep: true,
    status: { ...resting, vote },
  }));
  const asleep = await describeGroup([elected!, other!, other!]);
  const awake = await describeGroup([
    { ...quiet, status: { role: "follower" } },
    { ...from("weur", 300, 300), status: { role: "leader" } },
    quiet,
  ]);
  expect(asleep).toEqual({ ...awake, namespace: expect.any(String) });
});

test.each<[string, Options, string]>([
  ["replicas without a region", { members: voters("wnam", "local", "weur") }, "replica 2"],
  ["LEADER_REGIONS", { vars: { LEADER_REGIONS: "weur" } }, "LEADER_REGIONS"],
])("Placement is off with %s", async (_, options, reason) => {
  const described = await describeGroup([from("oc"), quiet, quiet], options);
  expect(described.placement_off).toContain(reason);
  for (const name of ["placement", "clients", "next"]) expect(described).not.toHaveProperty(name);
});
