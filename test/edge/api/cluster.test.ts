import { describe, expect, test } from "vitest";
import type { ReplicaStatus } from "../../../src/protocol/management.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { createUsageCounts } from "../../../src/replica/object/metering.ts";
import { votersNamed } from "../../support/edge/fake-group.ts";
import { EdgeUnderTest, gist } from "../edge-under-test.ts";
import { inVirtualTime } from "../virtual-time.ts";

const members = votersNamed(["1", "2", "3"]);
const counts = { ...createUsageCounts(), requests: 7, rowsWritten: 12 };

function status(id: string, role: string, term: number, leader: string | null): ReplicaStatus {
  return {
    id,
    region: "local",
    role,
    term,
    leader,
    commitIndex: 9,
    lastApplied: 8,
    firstLogIndex: 3,
    lastLogIndex: 10,
    logBytes: 700,
    storageBytes: 90_000,
    maxStorageBytes: 8_000_000_000,
    revision: 5,
    stateHash: "abc",
    diverged: false,
    members,
    membersIndex: 0,
    nextId: "4",
    epoch: 1,
    lastLogTerm: 1,
    counts,
  };
}

/** An edge whose replicas return these statuses. Others are unreachable. */
function edgeWith(statuses: Readonly<Record<string, ReplicaStatus | "uninitialised" | "hangs">>) {
  const edge = new EdgeUnderTest();
  for (const [id, said] of Object.entries(statuses)) {
    if (said === "hangs") edge.group.statuses.set(id, said);
    else if (said === "uninitialised") edge.group.statuses.set(id, { type: said });
    else edge.group.statuses.set(id, { type: "status", ...said });
  }
  return edge;
}

interface ClusterBody {
  readonly namespace: string;
  readonly leader: string | null;
  readonly term: number | null;
  readonly asleep: boolean;
  readonly replicas: readonly { readonly id: string; readonly reachable: boolean }[];
}

async function clusterOf(edge: EdgeUnderTest): Promise<ClusterBody> {
  const response = await edge.send("GET", "/cluster");
  expect(response.status).toBe(200);
  expect(response.headers.get("Content-Type")).toBe("application/json");
  return response.json<ClusterBody>();
}

test("the status of a cluster contains the status of each replica", async () => {
  const edge = edgeWith({
    1: status("1", "follower", 4, "2"),
    2: status("2", "leader", 4, "2"),
    3: status("3", "follower", 4, "2"),
  });
  const {
    members: _,
    membersIndex: _i,
    nextId: _n,
    epoch: _e,
    lastLogTerm: _t,
    ...second
  } = status("2", "leader", 4, "2");
  const body = await clusterOf(edge);
  expect(body).toMatchObject({ namespace: edge.group.namespace, leader: "2", term: 4 });
  expect(body.replicas.map(({ id }) => id)).toEqual(["1", "2", "3"]);
  expect(body.replicas[1]).toEqual({ ...second, reachable: true, membership: "voter", load: null });
  expect(edge.group.calls).toEqual([]);
});

test("an unreachable replica is listed with nulls", async () => {
  const edge = edgeWith({ 1: status("1", "leader", 1, "1"), 2: "uninitialised" });
  const nothing = {
    region: "local",
    membership: "voter",
    role: null,
    term: null,
    leader: null,
    commitIndex: null,
    lastApplied: null,
    firstLogIndex: null,
    lastLogIndex: null,
    logBytes: null,
    storageBytes: null,
    maxStorageBytes: null,
    revision: null,
    stateHash: null,
    diverged: null,
    counts: null,
    load: null,
  };
  expect((await clusterOf(edge)).replicas.slice(1)).toEqual([
    // A member that the group has not contacted yet.
    { id: "2", reachable: true, ...nothing, role: "none" },
    {
      id: "3",
      reachable: false,
      ...nothing,
      lastError: { message: "replica 3 is dead", time: expect.any(Number) },
    },
  ]);
});

test("a replica that does not respond within 1.5 s is unreachable", async () => {
  const edge = edgeWith({ 1: status("1", "leader", 1, "1"), 2: "hangs" });
  const { value, tookMs } = await inVirtualTime(() => clusterOf(edge));
  expect(value.replicas.map(({ reachable }) => reachable)).toEqual([true, false, false]);
  expect(tookMs).toBe(1500);
});

describe("the status of a sleeping namespace", () => {
  /** A replica that was evicted from memory knows only its vote. */
  const evicted = (id: string, vote: string | null, more: Partial<ReplicaStatus> = {}) => ({
    ...status(id, "follower", 4, null),
    lastApplied: 10,
    vote,
    ...more,
  });

  async function sleepingCluster(...replicas: readonly (ReplicaStatus | null)[]) {
    const found = replicas.flatMap((each) => (each === null ? [] : [[each.id, each] as const]));
    const edge = edgeWith(Object.fromEntries(found));
    for (const [id] of found) edge.group.asleep.add(id);
    const woken: string[] = [];
    edge.group.respond = (id, path) => {
      if (path === replicaPaths.status && edge.group.asleep.has(id)) woken.push(id);
      return null;
    };
    return { ...(await clusterOf(edge)), woken };
  }

  test("names the replica that leads when it wakes, and does not wake it", async () => {
    const cluster = await sleepingCluster(evicted("1", "2"), evicted("2", "2"), evicted("3", null));
    expect(cluster).toMatchObject({ asleep: true, leader: "2", term: 4, woken: [] });
    const roles = [{ role: "follower" }, { role: "leader" }, { role: "follower" }];
    expect(cluster.replicas).toMatchObject(roles.map(({ role }) => ({ role, leader: "2" })));
  });

  test("is the same while the leader is still in memory, or a follower is lost", async () => {
    const leader = evicted("2", "2", { role: "leader", leader: "2" });
    expect(await sleepingCluster(evicted("1", "1"), leader, null)).toMatchObject({
      asleep: true,
      leader: "2",
      woken: [],
    });
  });

  test.each([
    ["its leader is lost", [evicted("1", "2"), null, evicted("3", "2")]],
    ["a majority is lost", [null, evicted("2", "2"), null]],
    ["a log is behind", [evicted("1", "2", { lastLogIndex: 9 }), evicted("2", "2"), null]],
    ["a state is behind", [evicted("1", "2", { lastApplied: 9 }), evicted("2", "2"), null]],
    ["two states differ", [evicted("1", "2", { stateHash: "b" }), evicted("2", "2"), null]],
    ["a state has diverged", [evicted("1", "2", { diverged: true }), evicted("2", "2"), null]],
    ["two replicas voted for themselves", [evicted("1", "1"), evicted("2", "2"), null]],
    ["its votes are unknown", [evicted("1", null), evicted("2", null), null]],
  ] as const)("wakes it if %s", async (_, replicas) => {
    const { asleep, woken } = await sleepingCluster(...replicas);
    expect(asleep).toBe(false);
    expect(woken.length).toBeGreaterThan(0);
  });
});

describe("the leader of a cluster", () => {
  test("is the one of the newest term if an older one has not noticed yet", async () => {
    const edge = edgeWith({
      1: status("1", "leader", 3, "1"),
      2: status("2", "leader", 4, "2"),
      3: status("3", "follower", 4, "2"),
    });
    expect(await clusterOf(edge)).toMatchObject({ leader: "2", term: 4 });
  });

  test("is null if the only leader has an older term", async () => {
    const edge = edgeWith({
      1: status("1", "leader", 3, "1"),
      2: status("2", "candidate", 4, null),
    });
    expect(await clusterOf(edge)).toMatchObject({ leader: null, term: null });
  });

  test("is null if its state has diverged, which the status shows", async () => {
    const wrong = { ...status("1", "leader", 3, "1"), diverged: true };
    const edge = edgeWith({ 1: wrong, 2: status("2", "follower", 3, "1") });
    const { leader, replicas } = await clusterOf(edge);
    expect(leader).toBeNull();
    expect(replicas).toMatchObject([{ diverged: true }, { diverged: false }, { diverged: null }]);
  });

  test("is null if the leader that all follow is unreachable", async () => {
    const edge = edgeWith({
      2: status("2", "follower", 3, "1"),
      3: status("3", "follower", 3, "1"),
    });
    expect(await clusterOf(edge)).toMatchObject({ leader: null, term: null });
  });
});

describe("if no replica knows the namespace", () => {
  const unknown = "404 namespace_not_found not_applied";

  test("returns 404 if all replicas respond", async () => {
    const edge = edgeWith({ 1: "uninitialised", 2: "uninitialised", 3: "uninitialised" });
    expect(await gist(await edge.send("GET", "/cluster"))).toBe(unknown);
  });

  test("returns the status if no replica is reachable, since the namespace may exist", async () => {
    const { leader, term, replicas } = await clusterOf(edgeWith({}));
    expect([leader, term]).toEqual([null, null]);
    expect(replicas.map(({ id, reachable }) => [id, reachable])).toEqual([
      ["1", false],
      ["2", false],
      ["3", false],
    ]);
  });

  test("returns the status if the founding replica is unreachable", async () => {
    const { replicas } = await clusterOf(edgeWith({ 2: "uninitialised", 3: "uninitialised" }));
    expect(replicas.map(({ reachable }) => reachable)).toEqual([false, true, true]);
  });
});

describe("the members of a cluster", () => {
  const founded = (...ids: string[]) => votersNamed(ids, "weur");
  const idsOf = async (edge: EdgeUnderTest): Promise<string[]> =>
    (await clusterOf(edge)).replicas.map(({ id, reachable }) => (reachable ? id : `(${id})`));

  test("are the founding ones if the settings name fewer", async () => {
    const five = founded("1", "2", "3", "4", "5");
    const edge = edgeWith({
      2: { ...status("2", "follower", 4, "5"), members: five },
      5: { ...status("5", "leader", 4, "5"), region: "weur", members: five },
    });
    expect(await idsOf(edge)).toEqual(["(1)", "2", "(3)", "(4)", "5"]);
    expect(await clusterOf(edge)).toMatchObject({
      leader: "5",
      replicas: { 0: { region: "weur" } },
    });
  });

  test("are the founding ones if the settings name more", async () => {
    const one = founded("1");
    const edge = edgeWith({ 1: { ...status("1", "leader", 1, "1"), members: one } });
    expect(await idsOf(edge)).toEqual(["1"]);
  });
});

test.each([
  ["?timeout=100", 100],
  ["?timeout=5s", 1500],
])("a status request with %s waits %d ms for a replica", async (query, ms) => {
  const edge = edgeWith({ 1: status("1", "leader", 1, "1"), 2: "hangs" });
  const { value, tookMs } = await inVirtualTime(() => edge.send("GET", `/cluster${query}`));
  expect([value.status, tookMs]).toEqual([200, ms]);
});

test.each(["?consistency=linearizable", "?timeout=soon"])(
  "a status request does not accept %s",
  async (query) => {
    const edge = edgeWith({});
    expect(await gist(await edge.send("GET", `/cluster${query}`))).toBe(
      "400 bad_parameter not_applied",
    );
    expect(edge.group.got).toEqual([]);
  },
);

test("a status request creates no namespace and changes nothing", async () => {
  const edge = edgeWith({ 1: "uninitialised", 2: "uninitialised", 3: "uninitialised" });
  await edge.send("GET", "/cluster");
  expect([edge.group.calls, edge.group.pokes]).toEqual([[], []]);
});

test("HEAD returns the headers without a body", async () => {
  const edge = edgeWith({ 1: status("1", "leader", 1, "1") });
  const response = await edge.send("HEAD", "/cluster");
  expect([response.status, response.body]).toEqual([200, null]);
});
