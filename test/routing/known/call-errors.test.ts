/** The conclusions and log lines of an edge after failed calls. */
import { Deadline, pause } from "../../../src/base/deadline.ts";
import { afterEach, expect, test, vi } from "vitest";
import type { EdgeBindings } from "../../../src/base/bindings.ts";
import { ReplicaGroupClient } from "../../../src/routing/calls/client.ts";
import { sendClientBatch } from "../../../src/routing/calls/client-batch.ts";
import { ConfirmedRead } from "../../../src/routing/attempts/confirmed-read.ts";
import { KnownGroup } from "../../../src/routing/known/known-group.ts";
import { createForWrite } from "../../../src/edge/namespaces/create.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { EdgeUnderTest, gist } from "../../edge/edge-under-test.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";
import { Group } from "../../../src/routing/group.ts";

afterEach(() => vi.restoreAllMocks());

test("A creation that turns out to be needless does not mark the registry as unreachable", async () => {
  const started: string[] = [];
  const get = (name: string) => ({
    async fetch(_: string, { signal }: Request): Promise<Response> {
      const [namespace, replica] = name.split("/");
      const isRegistry = namespace === systemNamespace;
      if (isRegistry) started.push(replica!);
      // The registry is still starting when the creation ends.
      await pause(isRegistry ? 800 : 10, signal);
      signal.throwIfAborted();
      const servedBy = { replica, region: "local", role: "none", term: 0, epoch: 1 };
      const empty = { version: 2, results: [], servedBy, sequence: 0, revision: 0 };
      return new Response(toBytes(isRegistry ? empty : { type: "left", id: "1", members: [] }));
    },
  });
  const env = { REGIONS: "local", REPLICA: { idFromName: String, get } };
  const group = new ReplicaGroupClient(env as unknown as EdgeBindings, "shop");
  const { value, tookMs } = await inVirtualTime(() =>
    createForWrite(new Group(group), false, new Deadline(5000)),
  );
  expect([value, tookMs, started]).toEqual([null, 10, ["1", "2", "3"]]);
  const { health } = group.ofNamespace(systemNamespace);
  expect(["1", "2", "3"].filter((id) => health.isUnreachable(id))).toEqual([]);
});

test.each([
  ["a read", (bug: Error) => vi.spyOn(ConfirmedRead.prototype, "at").mockRejectedValue(bug)],
  [
    "a response",
    (bug: Error) =>
      vi.spyOn(KnownGroup.prototype, "noteBatch").mockImplementation(() => {
        throw bug;
      }),
  ],
])(
  "A bug in %s is logged once, although the request fails as in an outage",
  async (name, plant) => {
    const edge = EdgeUnderTest.withLeader();
    await edge.cacheLeader("1");
    const logged = vi.spyOn(console, "error").mockReturnValue();
    plant(new TypeError(`a bug in ${name}`));
    const { value } = await inVirtualTime(() => edge.send("GET", "/keys/a?timeout=500"));
    expect(value.status).toBe(503);
    expect(logged.mock.calls).toEqual([[expect.stringContaining(`TypeError: a bug in ${name}\n`)]]);
  },
);

test("A Worker that Cloudflare refuses with 429 is no busy relay, so the write is retried", async () => {
  const edge = EdgeUnderTest.withLeader();
  await edge.cacheLeader("1");
  edge.group.respond = vi
    .fn<NonNullable<typeof edge.group.respond>>(() => null)
    .mockReturnValueOnce(new Response("error code: 1027", { status: 429 }));
  const { value } = await inVirtualTime(() => edge.send("PUT", "/keys/a", { body: "1" }));
  expect(await gist(value)).toMatch(/^20/);
});

test.each([
  ["unknown request type compact", false],
  ["unknown type compact of request", false],
  ["not a MessagePack body", true],
])("The refusal '%s' with status 400 counts as an error: %s", async (text, isError) => {
  const warn = vi.spyOn(console, "warn").mockReturnValue();
  const error = vi.spyOn(console, "error").mockReturnValue();
  const get = () => ({ fetch: async () => new Response(text, { status: 400 }) });
  const env = { REGIONS: "local", REPLICA: { idFromName: String, get } };
  const group = new ReplicaGroupClient(env as unknown as EdgeBindings, "shop");
  await expect(sendClientBatch(group, "1", [], new Deadline(60_000))).rejects.toThrow(text);
  expect(group.errors.lastOf("1") !== null).toBe(isError);
  expect(String([warn.mock.calls, error.mock.calls]).includes(text)).toBe(isError);
});

test("[W7] A cancelled read keeps a leader that has just responded", async () => {
  const get = () => ({
    async fetch(_: string, { signal }: Request): Promise<never> {
      await pause(5000, signal);
      throw signal.reason;
    },
  });
  const env = { REGIONS: "local", REPLICA: { idFromName: String, get } };
  const group = new ReplicaGroupClient(env as unknown as EdgeBindings, "shop");
  await inVirtualTime(async () => {
    group.known.leader.observeHint("1", 1);
    group.health.noteResponse("1", Date.now());
    const hedge = new AbortController();
    setTimeout(() => hedge.abort(), 10);
    const read = new ConfirmedRead(
      group,
      [{ type: "get", key: "a", metadataOnly: false }],
      new Deadline(2000, hedge.signal),
    );
    await expect(read.at("1", { canConfirm: true })).rejects.toThrow("no replica");
    expect(group.known.leader.id).toBe("1");
  });
});
