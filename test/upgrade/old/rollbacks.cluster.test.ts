/** Workers of their own: releases 0.1 and 0.2 cannot start on the tables of the present build. */
import { afterEach, expect, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { releasesBefore, RollingCluster } from "../../support/rolling-cluster.ts";
import { lines } from "../suites/mixed-builds.ts";
import { expectNoLoss, progress, smallLog, start } from "../suites/versions.ts";

let cluster: RollingCluster;
afterEach(() => cluster.stop());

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

test("keys can be replaced and namespaces deleted once no replica runs release 0.1, which cannot start on them afterwards", async () => {
  cluster = await RollingCluster.halfway("0.1");
  const [client] = cluster.clients;
  const restore = ["POST", "/import?replace", lines.join("\n")] as const;
  for (const leader of ["3", "1"]) {
    await cluster.transferLeadership(leader, "1");
    await client.expectRefusal("an older release", ...restore);
    await client.expectRefusal("release after 0.1", "DELETE", "?confirm=default");
  }
  expect((await client.get("first")).body).toBe("of the release");

  await cluster.restart("3", "present");
  await cluster.settled("1");
  // The leader tests every 10 s whether an older member is upgraded.
  const isRestored = async () => (await client.once.send(...restore)).status === 200;
  await eventually("the import is accepted", isRestored, { everyMs: 500 });
  expect((await cluster.clients[1].get("first")).status).toBe(404);
  expect((await cluster.clients[1].get("restored")).body).toBe("x");
  await client.deleteNamespace();
  expect((await client.get("restored")).status).toBe(404);
  await client.succeed("PUT", "/keys/again", "x");
  await cluster.settled("1");

  await cluster.restart("3", "0.1");
  await eventually("replica 3 refuses its tables", async () => {
    await cluster.status("1");
    return cluster.log("3").includes("storage has schema version 8; this code knows 5");
  });
  await client.succeed("PUT", "/keys/without-3", "x");
  await cluster.restart("3", "present");
  await cluster.settled("1");
  expect((await cluster.clients[1].get("without-3")).body).toBe("x");
});
