/** The bootstrap replica of a namespace without a group, with peers that the test plays. */
import { describe, expect, test } from "vitest";
import type { ClientRequest } from "../../../src/protocol/client.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import type { Settings } from "../../../src/protocol/settings.ts";
import { MissingNamespace } from "../../../src/replica/missing/missing-namespace.ts";
import { get } from "../../support/driver-harness.ts";

/** The statuses that the other replicas return; null for one that is unreachable. */
type Statuses = Record<string, "uninitialised" | "status" | "left" | null>;

/** @param replicas the number in the settings. If others exist, they are in separate Workers. */
function founderAmong(statuses: Statuses, replicas?: number): MissingNamespace {
  const ids = ["1", ...Object.keys(statuses)];
  const members = ids.slice(0, replicas).map((id) => ({ id, region: "local" }));
  const urls = new Map(ids.map((id) => [id, `https://${id}.example`]));
  const remoteReplicas = replicas === undefined ? null : { urls, secret: "" };
  const settings = { members, heartbeatMs: 10, remoteReplicas } as unknown as Settings;
  const call = (to: string): Promise<Response> => {
    const type = statuses[to];
    if (type === null) return Promise.reject(new Error(`${to} is unreachable`));
    return Promise.resolve(new Response(toBytes({ type })));
  };
  return new MissingNamespace(settings, call, { namespace: "shop", id: "1" });
}

const read = async (founder: MissingNamespace) =>
  founder.execute({ version: 2, requests: [get()], isFirstAttempt: true });

describe("A bootstrap replica without storage", () => {
  test("serves reads once all replicas know of no group", async () => {
    const founder = founderAmong({ 2: "uninitialised", 3: "uninitialised" });
    expect((await read(founder))?.results).toEqual([{ type: "absent", revision: 0 }]);
  });

  test("[B5] lets the edge ask the registry unless all replicas know of no group", async () => {
    const founder = founderAmong({ 2: "uninitialised", 3: null });
    const batch = { version: 2, requests: [get()] } as const;
    expect(await founder.execute(batch)).toMatchObject({
      results: [{ type: "notLeader" }],
      unreachable: ["3"],
    });
    const confirmed = await founder.execute({ ...batch, isMissing: true });
    expect(confirmed?.results).toEqual([{ type: "absent", revision: 0 }]);
  });

  test("serves no read while it reaches no majority, and finds the group later", async () => {
    const statuses: Statuses = { 2: null, 3: null };
    const founder = founderAmong(statuses);
    expect((await read(founder))?.results).toEqual([{ type: "notLeader", leader: null }]);
    statuses["2"] = "status";
    expect(await read(founder)).toBeNull();
  });
});

const put: ClientRequest = {
  type: "put",
  key: "a",
  value: new Uint8Array(),
  contentType: null,
  requestId: "r",
  floor: 0,
};

describe("A bootstrap replica whose Worker was created anew lets no second group begin", () => {
  test.each<[number, Statuses]>([
    [1, { 2: "status", 3: "status" }],
    [1, { 2: null, 3: "left" }],
    [3, { 2: "uninitialised", 3: null, 4: "status", 5: "status" }],
  ])("if the settings have %i replicas and the others are %j", async (replicas, statuses) => {
    const founder = founderAmong(statuses, replicas);
    expect(await founder.execute({ version: 2, requests: [put] })).toBeNull();
  });
});

test("[B5] A bootstrap replica asks again for each read, since others can create the group", async () => {
  const statuses: Statuses = { 2: "uninitialised", 3: "uninitialised" };
  const founder = founderAmong(statuses);
  const first = read(founder);
  for (const id of ["2", "3"]) statuses[id] = "status";
  expect(await read(founder)).toBeNull();
  expect((await first)?.results).toEqual([{ type: "absent", revision: 0 }]);
});

test("A write that would store something gets `missing`, so that the edge creates the group", async () => {
  const founder = founderAmong({ 2: "uninitialised", 3: "uninitialised" });
  const served = await founder.execute({ version: 2, requests: [put], isFirstAttempt: true });
  expect(served?.results).toEqual([{ type: "missing" }]);
});
