// @module-tag long
/** Workers of their own: groups that are upgraded from a release, or whose members change then. */
import { afterEach, expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import {
  type Build,
  previousRelease,
  RollingCluster,
} from "../support/clusters/rolling-cluster.ts";
import { isWritten } from "../support/clients/store-client.ts";
import { expectNoLoss, progress, smallLog, start } from "./suites/writers.ts";

let cluster: RollingCluster;

/**
 * Restarts a replica with this build after the leader has compacted its log beyond the replica's, so
 * that the replica needs a snapshot.
 */
async function restartBySnapshot(id: string, leader: string, build: Build): Promise<void> {
  const behind = (await cluster.replica(id, "1")).lastLogIndex!;
  await cluster.kill(id);
  const isCompacted = async (): Promise<boolean> => {
    // On a busy machine, the writers alone would need minutes to fill the log.
    await cluster.clients[0].put("filler", "x".repeat(4000));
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

afterEach(() => cluster.stop());

test.each([previousRelease])(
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
    await expectNoLoss(cluster, writers);
    await cluster.transferLeadership("3", "3");
    expect((await cluster.clients[1].get("before")).body).toBe("1");
  },
);

test.each([previousRelease])(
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
      await cluster.clients[1].changeMembers(method, path, body);
      await progress(writer);
    }
    await writer.stop();
    const { replicas } = await cluster.settled("1");
    expect(replicas.map(({ id }) => id)).toEqual(["1", "3", "6"]);
    await expectNoLoss(cluster, [writer]);
  },
);
