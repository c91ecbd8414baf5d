import { reset } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { maxDeleteRangeKeys } from "../../src/kv/command.ts";
import { allKeys } from "../../src/kv/key-range.ts";
import { fromBytes, toBytes } from "../../src/protocol/codec.ts";
import { maxValueBytes } from "../../src/protocol/limits.ts";
import { type PeerRequest, type PeerResponse, peerVersions } from "../../src/protocol/peer.ts";
import { GroupUnderTest, putRequest, toBatch } from "./group-under-test.ts";
import { replicaPaths } from "../../src/protocol/replica-call.ts";

afterEach(() => reset());

const members = ["1", "2", "3"].map((id) => ({ id, region: "local" }));

/** A call from replica 1 to replica 2 without messages. */
const callIn = ({ namespace }: GroupUnderTest): PeerRequest => ({
  version: 9,
  namespace,
  from: "1",
  to: "2",
  members,
  messages: [],
});

const wrongCalls: Record<string, (call: PeerRequest) => object> = {
  "of a newer version": (call) => ({ ...call, version: peerVersions.at(-1)! + 1 }),
  "of a retired version": (call) => ({ ...call, version: peerVersions[0] - 1 }),
  "of no version": (call) => ({ ...call, version: undefined }),
  "for another namespace": (call) => ({ ...call, namespace: "elsewhere" }),
  "for another replica": (call) => ({ ...call, to: "3" }),
  "of a group with more members": (call) => ({
    ...call,
    members: [...members, { id: "4", region: "local" }],
  }),
  "of a group with fewer members": (call) => ({ ...call, members: members.slice(0, 2) }),
};

/** Bodies that neither an edge nor a replica sends. */
const malformedBodies: Record<string, Uint8Array<ArrayBuffer>> = {
  "no bytes": new Uint8Array(0),
  "an undefined type byte": new Uint8Array([0xc1]),
  "a truncated body": toBatch([]).slice(0, -1),
  "a body with a trailing byte": new Uint8Array([...toBatch([]), 1]),
  JSON: Uint8Array.from(new TextEncoder().encode('{"version":2,"requests":[]}')),
  null: toBytes(null),
  "a number": toBytes(1),
  "a string": toBytes("version 1"),
  "a list": toBytes([1, []]),
  "an empty map": toBytes({}),
  "only a version": toBytes({ version: 2 }),
  "a string that claims to be 4 GiB long": new Uint8Array([0xdb, 0xff, 0xff, 0xff, 0xff, 0x61]),
};

const identity = { requestId: "r", floor: 0 };
const list = {
  type: "list",
  range: allKeys,
  order: "ascending",
  fold: null,
  limit: 1,
  values: false,
};
const transactionOf = (branches: object): object => ({
  ...identity,
  type: "transaction",
  if: [],
  then: [],
  else: [],
  ...branches,
});

const lock = { ...putRequest("a", "x"), type: "acquireLock", lock: "n", holder: "h", ttlMs: 1000 };
const heldLock = { ...identity, key: "a", token: 1, keepsOtherKeys: true };

/** Commands like these, once in the log, would stop every replica of the group for ever. */
const wrongRequests: Record<string, unknown> = {
  "of an unknown type": { ...putRequest("a", "x"), type: "increment" },
  "without a type": { ...putRequest("a", "x"), type: undefined },
  "to read, with the id of a write": { ...identity, type: "get", key: "a", metadataOnly: false },
  "without a key": { ...putRequest("a", "x"), key: undefined },
  "with a number for a key": { ...putRequest("a", "x"), key: 1 },
  "without a request id": { ...putRequest("a", "x"), requestId: undefined },
  "without a floor": { ...putRequest("a", "x"), floor: undefined },
  "with a string for a floor": { ...putRequest("a", "x"), floor: "0" },
  "without a value": { ...putRequest("a", "x"), value: undefined },
  "with a string for a value": { ...putRequest("a", "x"), value: "x" },
  "with a value longer than a row": {
    ...putRequest("a", "x"),
    value: new Uint8Array(maxValueBytes + 1),
  },
  "with a list for a content type": { ...putRequest("a", "x"), contentType: ["text/plain"] },
  "with an unknown condition": { ...putRequest("a", "x"), condition: { type: "older" } },
  "with a revision condition without a revision": {
    ...putRequest("a", "x"),
    condition: { type: "revision" },
  },
  "with null for a condition": { ...putRequest("a", "x"), condition: null },
  "with a map for metadata": { ...putRequest("a", "x"), metadata: {} },
  "with a TTL of 1 ms": { ...putRequest("a", "x"), expiry: { type: "ttl", ttlMs: 1 } },
  "with an unknown expiry": { ...putRequest("a", "x"), expiry: { type: "never" } },
  "with a fractional expiry time": {
    ...putRequest("a", "x"),
    expiry: { type: "at", expiresMs: 1.5 },
  },
  "with a number for a lease": { ...putRequest("a", "x"), expiry: { type: "lease", lease: 1 } },
  "with an idempotency key without a fingerprint": {
    ...putRequest("a", "x"),
    idempotency: { name: "n" },
  },
  "that is a range delete without a range": { ...identity, type: "deleteRange", limit: 1 },
  "that is a range delete without an end": {
    ...identity,
    type: "deleteRange",
    range: { from: "a" },
    limit: 1,
  },
  "that is a range delete above the limit": {
    ...identity,
    type: "deleteRange",
    range: allKeys,
    limit: maxDeleteRangeKeys + 1,
  },
  "that is a transaction without an else": { ...identity, type: "transaction", if: [], then: [] },
  "that is a transaction with an item without a condition": transactionOf({ if: [{ key: "a" }] }),
  "that is a transaction with an unknown operation": transactionOf({
    then: [{ type: "append", key: "a" }],
  }),
  "that is a transaction with a fractional increment": transactionOf({
    else: [{ type: "increment", key: "a", by: 0.5 }],
  }),
  "that is a transaction with a fractional limit": transactionOf({
    then: [{ type: "limitedIncrement", key: "a", by: 1, max: 0.5 }],
  }),
  "that is a transaction with a string for a TTL": transactionOf({
    then: [{ type: "limitedIncrement", key: "a", by: 1, ttlMs: "1000" }],
  }),
  "that is a transaction with a touch without a key": transactionOf({ then: [{ type: "touch" }] }),
  "that is a transaction with an unknown expiry": transactionOf({
    then: [{ type: "touch", key: "a", expiry: { type: "never" } }],
  }),
  "that is a transaction with a string for a value": transactionOf({
    then: [{ type: "put", key: "a", value: "x", contentType: null }],
  }),
  "that is a lease with too long a TTL": { ...identity, type: "grant", ttlMs: 1e15 },
  "that is a keep-alive without a lease": { ...identity, type: "keepAlive" },
  "that is a lock without a name": { ...lock, lock: undefined },
  "that is a lock with a number for a holder": { ...lock, holder: 1 },
  "that is a lock without a TTL": { ...lock, ttlMs: undefined },
  "that is a renewal without a token": { ...heldLock, type: "renewLock", token: undefined },
  "that is a release without a name": { ...heldLock, type: "releaseLock" },
  "that is a release with null for a flag": {
    ...heldLock,
    type: "releaseLock",
    lock: "n",
    keepsOtherKeys: null,
  },
  "that is a tick": { ...identity, type: "tick", nowMs: 1 },
  "that advances revisions": { ...identity, type: "advance", revision: 1 },
  "that is a read without a key": { type: "get" },
  "that is a list in an unknown order": { ...list, order: "random" },
  "that is a list with limit 0": { ...list, limit: 0 },
  "that is a list with an empty delimiter": { ...list, fold: { length: 0, delimiter: "" } },
  "that is a query with a delete": {
    type: "query",
    if: [],
    then: [{ type: "delete", key: "a" }],
    else: [],
  },
  "that is a query without a key": { type: "query", if: [], then: [{ type: "get" }], else: [] },
  "that is null": null,
  "that is a number": 7,
};

describe("An invalid call of a peer", () => {
  test("is refused with 4xx, and the group continues", async () => {
    const group = new GroupUnderTest();
    await group.put("a", "x");
    await group.settled();
    const call = callIn(group);
    const right = await group.fetch("2", "POST", replicaPaths.peer, toBytes(call));
    await right.arrayBuffer();
    expect(right.status).toBe(200);
    for (const [name, spoil] of Object.entries(wrongCalls)) {
      const wrong = await group.fetch("2", "POST", replicaPaths.peer, toBytes(spoil(call)));
      expect([400, 409], name).toContain(wrong.status);
      expect(await wrong.text(), name).not.toBe("");
    }
    await group.put("b", "y");
    expect((await group.settled()).revision).toBe(2);
  });

  test("does not create a group", async () => {
    const group = new GroupUnderTest();
    const call = callIn(group);
    for (const [name, spoil] of Object.entries(wrongCalls)) {
      if (name.startsWith("of a group")) continue;
      const response = await group.fetch("2", "POST", replicaPaths.peer, toBytes(spoil(call)));
      await response.arrayBuffer();
      expect(response.ok, name).toBe(false);
    }
    expect(await group.status("2")).toBeNull();
  });
});

describe.each([replicaPaths.client, replicaPaths.peer])("A malformed body to %s", (path) => {
  test("is refused with 400, before and after the group is created", async () => {
    const group = new GroupUnderTest();
    for (const [name, body] of Object.entries(malformedBodies)) {
      const response = await group.fetch("1", "POST", path, body);
      await response.arrayBuffer();
      expect(response.status, name).toBe(400);
    }
    expect(await group.status("1"), "no group was created").toBeNull();
    const { id } = await group.settled();
    for (const [name, body] of Object.entries(malformedBodies)) {
      const response = await group.fetch(id, "POST", path, body);
      await response.arrayBuffer();
      expect(response.status, name).toBe(400);
    }
    await group.put("a", "x");
  });
});

describe("An unknown version", () => {
  test.each([
    [replicaPaths.client, "client", [2]],
    [replicaPaths.transfer, "client", [1]],
    [replicaPaths.peer, "peer", [...peerVersions]],
  ])("of a body to %s is refused with the known ones", async (path, protocol, known) => {
    const group = new GroupUnderTest();
    for (const version of [0, 99, "1", null]) {
      const body = { ...callIn(group), requests: [], to: "2", version };
      const response = await group.fetch("2", "POST", path, toBytes(body));
      expect(response.status).toBe(400);
      expect(await response.json()).toEqual({
        code: "unknown_version",
        protocol,
        version: String(version),
        known,
        detail: `unknown ${protocol} version ${version}; this code knows ${known.join(", ")}`,
      });
    }
    expect(await group.status("2")).toBeNull();
  });

  test("does not include peer version 9, and the response has the same version", async () => {
    const group = new GroupUnderTest();
    const { term } = await group.settled();
    const response = await group.fetch("2", "POST", replicaPaths.peer, toBytes(callIn(group)));
    // The replica reports the time before the first election only if that was recent.
    const { leaderlessMs: _, ...fields } = fromBytes<PeerResponse>(await response.arrayBuffer());
    expect(fields).toEqual({
      version: 9,
      term,
      messages: [],
      wallMs: expect.any(Number),
      storage: expect.any(Number),
    });
  });

  test("of a snapshot chunk is refused, and the replica continues", async () => {
    const group = new GroupUnderTest();
    const { term } = await group.settled();
    const chunk = {
      type: "installSnapshotRequest",
      from: "1",
      to: "2",
      term,
      snapshot: { term, index: 1000 },
      shipment: 1,
      chunk: 0,
      isLast: true,
    };
    const newer = toBytes({ format: 9, state: null, turns: [], rows: [] });
    for (const [data, why] of [
      [newer, expect.stringContaining('"detail":"unknown snapshot version 9; this code knows 8"')],
      ["text", "a chunk must be bytes"],
    ] as const) {
      const call = { ...callIn(group), messages: [{ ...chunk, data }] };
      const response = await group.fetch("2", "POST", replicaPaths.peer, toBytes(call));
      expect([response.status, await response.text()]).toEqual([400, why]);
    }
    await group.put("a", "x");
    expect((await group.settled()).revision).toBe(1);
  });
});

describe("A batch from an edge", () => {
  test("with an invalid request is refused as a whole, and adds nothing to the log", async () => {
    const group = new GroupUnderTest();
    const { id } = await group.settled();
    for (const [name, request] of Object.entries(wrongRequests)) {
      const body = toBatch([putRequest("good", "x"), request]);
      const response = await group.fetch(id, "POST", replicaPaths.client, body);
      await response.arrayBuffer();
      expect(response.status, name).toBe(400);
    }
    await group.put("a", "x");
    expect(await group.settled()).toMatchObject({ revision: 1 });
  });
});

test("Any other path or method returns 404 and creates no group", async () => {
  const group = new GroupUnderTest();
  const calls = [
    ["GET", replicaPaths.client],
    ["GET", replicaPaths.peer],
    ["GET", replicaPaths.checkLeader],
    ["POST", replicaPaths.status],
    ["POST", "/"],
    ["PUT", "/client/x"],
  ] as const;
  for (const [method, path] of calls) {
    const response = await group.fetch("1", method, path);
    await response.arrayBuffer();
    expect([method, path, response.status]).toEqual([method, path, 404]);
  }
  expect(await group.status("1")).toBeNull();
});

describe("A message that contradicts the state", () => {
  test("aborts the receiver, which restarts with all of its data, and the group continues", async () => {
    const group = new GroupUnderTest();
    await group.put("a", "x");
    const leader = await group.settled();
    const from = group.ids.find((id) => id !== leader.id)!;
    const impostor = {
      type: "appendEntriesRequest",
      from,
      to: leader.id,
      term: leader.term,
      prev: { term: 0, index: 0 },
      entries: [],
      leaderCommit: 0,
      round: 0,
    };
    const envelope = { version: 9, namespace: group.namespace, from, to: leader.id, members };
    const call = group.fetch(
      leader.id,
      "POST",
      replicaPaths.peer,
      toBytes({ ...envelope, messages: [impostor] }),
    );
    await expect(call).rejects.toThrow(/restarts from storage/);
    const { lastLogIndex } = (await group.status(leader.id))!;
    expect(lastLogIndex).toBeGreaterThanOrEqual(leader.lastLogIndex);
    expect(await group.get("a")).toBe("x");
    await group.put("b", "y");
    const { stateHash } = await group.settled();
    expect(await group.status(leader.id)).toMatchObject({ revision: 2, stateHash });
  });
});
