// @module-tag long
/** Workers of their own: a rollback under load, to each release that the manual calls safe, and to those that refuse to start. */
import { afterEach, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import {
  peerReleases,
  releasesBefore,
  RollingCluster,
} from "../support/clusters/rolling-cluster.ts";
import { expectNoLoss, progress, smallLog, start } from "./suites/writers.ts";

let cluster: RollingCluster;
afterEach(() => cluster.stop());

test.each(peerReleases)("a rollback to %s and the next upgrade lose no write", async (release) => {
  cluster = await RollingCluster.start(["present", "present", "present"], smallLog);
  const writers = cluster.clients.map(start);
  for (const build of [release, "present"] as const) {
    for (const id of ["2", "3", "1"]) {
      await Promise.all(writers.map(progress));
      await cluster.restart(id, build);
    }
  }
  await Promise.all(writers.map(progress));
  await Promise.all(writers.map((writer) => writer.stop()));
  await cluster.settled("1");
  await expectNoLoss(cluster, writers);
});

test.each(releasesBefore("0.3"))(
  "release %s refuses to start on converted tables, and a later upgrade finds every write",
  async (release) => {
    cluster = await RollingCluster.start(["present", "present", "present"], smallLog);
    const writers = cluster.clients.map(start);
    await Promise.all(writers.map(progress));
    for (const id of ["2", "3", "1"]) await cluster.restart(id, release);
    await eventually("all replicas refuse", async () => {
      await cluster.clients[0].once.get("a");
      const refusal = "storage has schema version 8; this code knows 5";
      return ["1", "2", "3"].every((id) => cluster.log(id).includes(refusal));
    });
    for (const id of ["2", "3", "1"]) await cluster.restart(id, "present");
    await Promise.all(writers.map(progress));
    await Promise.all(writers.map((writer) => writer.stop()));
    await cluster.settled("1");
    await expectNoLoss(cluster, writers);
  },
);
