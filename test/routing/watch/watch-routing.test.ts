/** Which replica serves a watch, and the calls that it takes, whatever carries the events. */
import { describe, expect, test } from "vitest";
import type { Region } from "../../../src/base/regions.ts";
import { fromBytes } from "../../../src/protocol/codec.ts";
import type { StatusResult } from "../../../src/protocol/management.ts";
import { replicaPaths, watchRequestHeader } from "../../../src/protocol/replica-call.ts";
import type { WatchRequest } from "../../../src/protocol/watch/messages.ts";
import { statusOf, votersNamed } from "../../support/edge/fake-group.ts";
import { EdgeUnderTest, problemIn } from "../../edge/edge-under-test.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

/** Where a replica differs from one that follows the leader 1, has the revision 7, and accepts watches. */
type Replica =
  | "is unreachable"
  | "is uninitialised"
  | "is full"
  | `has changes after ${number}`
  | Partial<Extract<StatusResult, { type: "status" }>>;

const regions = ["wnam", "weur", "apac"] as const;
const members = regions.flatMap((region, i) => votersNamed([String(i + 1)], region));

/** A group in three regions, of which the first has the leader. */
class WatchedGroup extends EdgeUnderTest {
  /** All calls in order, like `status 2`. */
  readonly calls: string[] = [];
  /** The revisions after which the replicas were asked to begin, and the waits. */
  readonly starts: (number | null)[] = [];
  readonly waits: (number | null)[] = [];
  /** The time after which a replica is lost. */
  lifeMs: number | null = null;

  constructor(replicas: Readonly<Record<string, Replica>> = {}) {
    super({ regions: regions.join() });
    this.change(replicas);
    const { group } = this;
    group.table.revision = 7;
    group.respond = (id, path, init) => {
      this.calls.push(`${path.slice(1)} ${id}`);
      return path === replicaPaths.watch ? this.#watch(id, init) : null;
    };
  }

  #replicas: Readonly<Record<string, Replica>> = {};

  change(replicas: Readonly<Record<string, Replica>>): void {
    this.#replicas = replicas;
    const { group } = this;
    for (const { id, region } of members) {
      const each = replicas[id] ?? {};
      const role = id === "1" ? "leader" : "follower";
      const more = typeof each === "object" ? each : {};
      const status = { ...statusOf(id, role, "1"), region, term: 2, members, revision: 7, ...more };
      group.show(id, { term: 2 }).script(id, id === "1" ? "leads" : "follows 1");
      group.statuses.set(id, each === "is uninitialised" ? { type: "uninitialised" } : status);
      if (each !== "is unreachable") continue;
      group.script(id, "is dead").statuses.delete(id);
    }
  }

  async #watch(id: string, { body, headers: sent }: RequestInit): Promise<Response> {
    const headers = new Headers(sent);
    const encoded = headers.get(watchRequestHeader);
    const { after, waitMs } = fromBytes<WatchRequest>(
      encoded === null ? (body as Uint8Array) : Buffer.from(encoded, "base64"),
    );
    this.starts.push(after);
    this.waits.push(waitMs);
    const replica = this.#replicas[id] ?? {};
    if (replica === "is unreachable") throw new Error("unreachable");
    if (replica === "is full") return new Response("too many watches", { status: 503 });
    if (typeof replica === "string" && replica.startsWith("has changes")) {
      const revision = Number(replica.split(" ").at(-1));
      return Response.json({ compact_revision: revision }, { status: 410 });
    }
    if (this.lifeMs !== null) {
      await new Promise((resolve) => setTimeout(resolve, this.lifeMs!));
      throw new Error("lost");
    }
    return new Response("events", { headers: { "Content-Type": "text/event-stream" } });
  }

  /** Opens a watch, and ends it at once. */
  async watch(after: number | null, from: Region | null = "weur", query = ""): Promise<Response> {
    this.from = from;
    const headers = after === null ? {} : { "Last-Event-ID": String(after) };
    const response = await this.send("GET", `/watch${query}`, { headers });
    if (response.ok) await response.body?.cancel();
    return response;
  }

  /** The replicas that were asked for a watch. */
  get watched(): string {
    return this.calls
      .filter((call) => call.startsWith("watch"))
      .map((call) => call.slice(6))
      .join(" ");
  }

  /** Lets the isolate know the members and the leader, as any earlier request does. */
  async warm(): Promise<this> {
    await this.watch(null);
    for (const list of [this.calls, this.starts, this.waits]) list.length = 0;
    return this;
  }
}

describe.each([false, true])(
  "If the isolate knows the leader (%s), a watch is served by",
  (isWarm) => {
    test.each<[string, Readonly<Record<string, Replica>>, number | null, Region | null, string]>([
      ["the nearest replica for a client in Europe", {}, 7, "weur", "2"],
      ["the nearest replica for a client in Asia", {}, 7, "apac-ne", "3"],
      ["a follower if the region is unknown", {}, 7, null, "2"],
      ["a follower for a client beside the leader", {}, 7, "wnam", "3"],
      ["the nearest follower if the watch begins now", {}, null, "weur", "2"],
      [
        "a follower that keeps up",
        { 1: { revision: 2000 }, 3: { revision: 1999 } },
        null,
        "weur",
        "3",
      ],
      ["a follower that the leader reaches", { 1: { absent: ["2"] } }, null, "weur", "3"],
      ["the leader if the followers are full", { 2: "is full", 3: "is full" }, 7, "weur", "2 3 1"],
      ["the next replica if one is unreachable", { 2: "is unreachable" }, 7, "weur", "3"],
      ["the next replica if one has too many watches", { 2: "is full" }, 7, "weur", "2 3"],
      ["the next replica if one knows no leader", { 2: { leader: null } }, 7, "weur", "3"],
      ["the next replica if one missed an election", { 2: { term: 1 } }, 7, "weur", "3"],
      [
        "a replica without a leader if no other accepts",
        { 1: "is full", 2: { leader: null }, 3: "is unreachable" },
        7,
        "weur",
        "1 2",
      ],
      [
        "a replica that still has the changes",
        { 3: "has changes after 8", 2: "has changes after 9" },
        7,
        "weur",
        "2 3 1",
      ],
    ])("%s", async (_, replicas, after, from, watched) => {
      const group = new WatchedGroup();
      if (isWarm) await group.warm();
      group.change(replicas);
      const { status, headers } = await group.watch(after, from);
      expect([status, group.watched]).toEqual([200, watched]);
      const id = watched.at(-1)!;
      const role = id === "1" ? "leader" : "follower";
      expect(headers.get("KV-Served-By")).toBe(`${regions[Number(id) - 1]}/${role}/${id}`);
    });

    test.each<[string, Readonly<Record<string, Replica>>, number, object]>([
      [
        "no replica has the changes",
        { 1: "has changes after 9", 2: "has changes after 8", 3: "is unreachable" },
        7,
        { code: "compacted", compact_revision: 8 },
      ],
      [
        "no replica is reachable",
        { 1: "is unreachable", 2: "is unreachable", 3: "is unreachable" },
        7,
        { code: "unavailable", detail: expect.stringContaining("none could be reached in time") },
      ],
      ["the group has not reached its revision", {}, 8, { code: "future_revision", revision: 7 }],
      [
        "no leader can tell whether its revision exists",
        { 1: "is unreachable", 2: { revision: 5 }, 3: "is unreachable" },
        7,
        { code: "no_leader" },
      ],
    ])("none if %s", async (_, replicas, after, expected) => {
      const group = new WatchedGroup();
      if (isWarm) await group.warm();
      group.change(replicas);
      const { value } = await inVirtualTime(() => group.watch(after));
      expect(await problemIn(value)).toMatchObject(expected);
    });
  },
);

test("The leader of a missing namespace serves its watch, though another replica is unreachable", async () => {
  const group = new WatchedGroup({
    1: "is uninitialised",
    2: "is uninitialised",
    3: "is unreachable",
  });
  expect((await group.watch(null, null)).status).toBe(200);
  expect(group.watched).toBe("1");
});

const statuses = ["status 1", "status 2", "status 3"];

test.each<[string, boolean, Readonly<Record<string, Replica>>, readonly string[]]>([
  [
    "a status request also to the leader if the isolate knows nothing",
    false,
    {},
    ["client 2", "client 1", "watch 2"],
  ],
  ["one status request afterwards", true, {}, ["client 2", "watch 2"]],
  [
    "one to each if a replica refuses",
    true,
    { 2: "is full" },
    ["client 2", "watch 2", ...statuses, "watch 3"],
  ],
  [
    "a confirmed read if a replica lags",
    true,
    { 2: { revision: 5 } },
    ["client 2", "client 1", "client 2", "client 3", "watch 2"],
  ],
])("Besides the watch, an edge sends %s", async (_, isWarm, replicas, calls) => {
  const group = new WatchedGroup();
  if (isWarm) await group.warm();
  group.change(replicas);
  await group.watch(7);
  expect(group.calls).toEqual(calls);
});

test("A watch that begins now does not miss what is written while it is being opened", async () => {
  const group = await new WatchedGroup().warm();
  group.change({ 1: { revision: 9 } });
  await group.watch(null);
  expect(group.starts).toEqual([9]);
});

test("Full replicas whose status shows no watches also cause a long Retry-After", async () => {
  const group = new WatchedGroup({ 1: "is full", 2: "is full", 3: "is unreachable" });
  const { value } = await inVirtualTime(() => group.watch(7));
  expect(Number(value.headers.get("Retry-After"))).toBeGreaterThanOrEqual(30);
  expect(await value.json()).toMatchObject({
    code: "unavailable",
    detail: expect.stringContaining("too many watches"),
  });
});

test("No other replica is asked after the client has disconnected", async () => {
  const group = await new WatchedGroup().warm();
  group.change({ 2: "is full" });
  const headers = { "Last-Event-ID": "7" };
  await group.send("GET", "/watch", { headers, signal: AbortSignal.abort() });
  expect(group.watched).toMatch(/^2?$/);
});

test("A long poll waits no longer in total if replicas are lost meanwhile", async () => {
  const group = new WatchedGroup();
  group.lifeMs = 60;
  await inVirtualTime(() => group.watch(7, null, "?wait=60s"));
  expect(group.waits).toEqual([60_000, 59_940, 59_880]);
});
