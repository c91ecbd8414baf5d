/** Watches at a quiescent replica, which may be cut off from its group without noticing, until the check of an edge wakes it. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { replicaOrigin, replicaPaths } from "../../../src/protocol/replica-call.ts";
import { positionRequest } from "../../../src/protocol/watch/messages.ts";
import { eventually } from "../../support/eventually.ts";
import { putRequest } from "../group-under-test.ts";
import { QuietGroup } from "../quiet-group.ts";
import { requestWatch, TestSocket } from "../watch-under-test.ts";

const minuteMs = 60_000;
let group: QuietGroup;

beforeEach(async () => {
  const deployed = { HEARTBEAT_MS: "500", ELECTION_MIN_MS: "2000", ELECTION_MAX_MS: "4000" };
  group = await QuietGroup.found({ ...deployed, SLEEP_AFTER_MS: "2000" });
  await group.send("1", [putRequest("a", "1")]);
  // The erasure after the put has an alarm.
  await group.pass(24 * 60 * minuteMs);
  await group.wake();
  await group.pass(minuteMs);
});

afterEach(() => {
  vi.useRealTimers();
});

const alarms = (): Promise<(number | null)[]> =>
  Promise.all(group.ids.map((id) => group.alarm(id)));

test.each([
  ["A follower", "2"],
  ["A leader", "1"],
])("%s that is cut off while quiescent ends its watches once it is woken", async (_, id) => {
  const socket = await TestSocket.open(group, id);
  const stream = (await requestWatch(group, id)).text();
  await group.cutOff(id);
  await group.status(id, true);
  await group.pass(minuteMs);
  expect((await socket.closed).code).toBe(1012);
  expect(await stream).toContain("event: progress");
});

test("A follower that is cut off while evicted from memory ends its watches once it is woken", async () => {
  const socket = await TestSocket.open(group, "2");
  await group.evict();
  await group.cutOff("2");
  await group.status("2", true);
  await group.pass(minuteMs);
  expect((await socket.closed).code).toBe(1012);
});

test("A connected replica keeps its watches without an alarm", async () => {
  const socket = await TestSocket.open(group, "2");
  await group.pass(minuteMs);
  const counts = await group.during(() => group.pass(55 * minuteMs));
  expect(counts.alarmsRung).toBe(0);
  expect(await alarms()).toEqual([null, null, null]);
  await group.send("1", [putRequest("a", "2")]);
  await group.pass(1000);
  expect(socket.events).toEqual(["2 put a"]);
});

test("[H9] An evicted replica shows its position on a socket, and wakes nothing", async () => {
  const { webSocket } = await group
    .stub("2")
    .fetch(replicaOrigin + replicaPaths.client, { headers: { Upgrade: "websocket" } });
  webSocket!.accept();
  const messages: string[] = [];
  webSocket!.addEventListener("message", ({ data }) => void messages.push(data as string));
  for (const revision of [1, 2]) {
    await group.evict();
    const counts = await group.during(async () => {
      webSocket!.send(positionRequest);
      await eventually("the position arrives", () => messages.length === revision);
      await group.pass(20 * minuteMs);
    });
    expect(JSON.parse(messages.at(-1)!).position).toMatchObject({ revision, voters: "1,2,3" });
    expect(counts).toMatchObject({ messages: 1, requests: 0, alarmsSet: 0, rowsWritten: 0 });
    await group.send("1", [putRequest("a", "2")]);
    await group.pass(minuteMs);
  }
});
