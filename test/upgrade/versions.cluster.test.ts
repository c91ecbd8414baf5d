/** Workers of their own: groups that are upgraded from a release, or whose members change then. */
import { afterEach, expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import {
  type Build,
  RollingCluster,
  releases,
  releasesBefore,
} from "../support/rolling-cluster.ts";
import { type StoreClient, Writer, isWritten, findMissingKeys } from "../support/store-client.ts";

let cluster: RollingCluster;
afterEach(() => cluster.stop());

/** Enough for a machine that is much slower, on which a log is compacted late. */
const smallLog = { LOG_BYTES: "20000" };

/** Waits until a writer has stored some more keys. */
const progress = (writer: Writer): Promise<void> => writer.progress(20);

const start = (each: StoreClient, n: number): Writer => new Writer(each, `writer-${n}`).start();

/** Every acknowledged write can be read through its writer's edge. */
async function expectNoLoss(writers: readonly Writer[]): Promise<void> {
  for (const [i, { acknowledged }] of writers.entries()) {
    expect(acknowledged.size).toBeGreaterThan(10);
    expect(await findMissingKeys(cluster.clients[i]!, acknowledged)).toEqual([]);
  }
}

/**
 * Restarts a replica with this build after the leader has compacted its log beyond the replica's, so
 * that the replica needs a snapshot.
 */
async function restartBySnapshot(id: string, leader: string, build: Build): Promise<void> {
  const behind = (await cluster.replica(id, "1")).lastLogIndex!;
  await cluster.kill(id);
  const isCompacted = async (): Promise<boolean> => {
    const { role, firstLogIndex } = await cluster.replica(leader, "1");
    if (role !== "leader") await cluster.transferLeadership(leader, "1");
    return firstLogIndex! > behind + 1;
  };
  await eventually(`replica ${leader} has compacted its log`, isCompacted);
  await cluster.restart(id, build);
  await eventually(`replica ${id} has caught up`, async () => {
    const { firstLogIndex, lastApplied } = await cluster.replica(id, "1");
    const { commitIndex } = await cluster.replica(leader, "1");
    return firstLogIndex! > behind + 1 && commitIndex! - lastApplied! < 50;
  });
}

test.each(releases)(
  "a replica of release %s follows, leads, receives and sends snapshots, and is upgraded during writes",
  async (release) => {
    cluster = await RollingCluster.halfway(release, smallLog);
    for (const client of cluster.clients)
      expect(isWritten(await client.put("before", "1"))).toBe(true);
    await cluster.settled("1");

    // Its vote counts: without it there is no majority.
    await cluster.kill("2");
    for (const client of cluster.clients) {
      expect(isWritten(await client.put("with-two", "2"))).toBe(true);
    }
    await cluster.restart("2", "present");
    await cluster.settled("1");

    // It catches up by log entries after a short absence.
    await cluster.transferLeadership("1", "1");
    await cluster.kill("3");
    for (let i = 0; i < 5; i++) await cluster.clients[0].put(`short-${i}`, "x");
    await cluster.restart("3", release);
    await cluster.settled("3");

    // Both write through replica 1's edge, since replica 3's goes away with it.
    const writers = [cluster.clients[0], cluster.clients[0]].map(start);
    for (const writer of writers) await progress(writer);
    await restartBySnapshot("3", "1", release);
    await cluster.transferLeadership("3", "1");
    await progress(writers[0]!);
    await restartBySnapshot("2", "3", "present");

    // It is upgraded while it is the leader.
    await cluster.restart("3", "present");
    for (const writer of writers) await progress(writer);
    await Promise.all(writers.map((writer) => writer.stop()));
    await cluster.settled("1");
    await expectNoLoss(writers);
    await cluster.transferLeadership("3", "3");
    expect((await cluster.clients[1].get("before")).body).toBe("1");
  },
);

test.each(releasesBefore("0.3"))(
  "release %s refuses to start on converted tables, and a later upgrade finds every write",
  async (release) => {
    cluster = await RollingCluster.start(["present", "present", "present"], smallLog);
    const writers = cluster.clients.map(start);
    await Promise.all(writers.map(progress));
    for (const id of ["2", "3", "1"]) await cluster.restart(id, release);
    await eventually("all replicas refuse", async () => {
      await cluster.clients[0].get("a");
      const refusal = "storage has schema version 8; this code knows 5";
      return ["1", "2", "3"].every((id) => cluster.log(id).includes(refusal));
    });
    for (const id of ["2", "3", "1"]) await cluster.restart(id, "present");
    await Promise.all(writers.map(progress));
    await Promise.all(writers.map((writer) => writer.stop()));
    await cluster.settled("1");
    await expectNoLoss(writers);
  },
);

/** Changes the members, and waits until the change is complete. */
async function changeMembers(method: string, path: string, body?: object): Promise<void> {
  const text = body && JSON.stringify(body);
  const client = cluster.clients[1];
  const answer = await eventually(`${method} ${path} is accepted`, async () => {
    const each = await client.send(method, `/cluster/members${path}`, text);
    // While another change is in progress.
    if (each.status === 503) throw new Error(each.body);
    return each;
  });
  expect(answer.status, answer.body).toBeLessThan(300);
  await eventually("the members have changed", async () => {
    const members = await client.send("GET", "/cluster/members");
    return !/"role":"(?:learner|leaving)"/.test(members.body) && members.status === 200;
  });
}

test.each(releases)(
  "members change while a replica of release %s is among them",
  async (release) => {
    cluster = await RollingCluster.halfway(release, smallLog);
    const writer = start(cluster.clients[0], 0);
    await progress(writer);
    const steps: readonly [leader: string, method: string, path: string, body?: object][] = [
      // Replica 4 is in replica 1's Worker and runs the present build, replica 6 is in replica 3's.
      ["3", "POST", "", { replaces: "2" }],
      ["1", "POST", "", { region: "local" }],
      ["3", "POST", "", { region: "local" }],
      ["1", "DELETE", "/5"],
      ["6", "DELETE", "/4"],
    ];
    for (const [leader, method, path, body] of steps) {
      await cluster.transferLeadership(leader, "1");
      await changeMembers(method, path, body);
      await progress(writer);
    }
    await writer.stop();
    const { replicas } = await cluster.settled("1");
    expect(replicas.map(({ id }) => id)).toEqual(["1", "3", "6"]);
    await expectNoLoss([writer]);
  },
);
