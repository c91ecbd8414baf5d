/** Workers of their own: compactions and changes of the history during an upgrade from a release. */
import { afterEach, expect, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { fetchFinal, json } from "../../support/patient-client.ts";
import { releasesBefore, RollingCluster } from "../../support/rolling-cluster.ts";

let cluster: RollingCluster;
afterEach(() => cluster.stop());

/** Starts a compaction, and polls it until the replicas have these stages. */
async function compactUntil(expected: string): Promise<void> {
  let query = "";
  await eventually(
    `the stages are ${expected}`,
    async () => {
      const url = `${cluster.url("1")}/v1/ns/default/compact${query}`;
      const response = await fetch(url, { method: "POST" });
      const body = (await response.json()) as { index: number; replicas: { stage: string }[] };
      if (!response.ok) return false;
      query = `?index=${body.index}`;
      return body.replicas.map(({ stage }) => stage).join(" ") === expected;
    },
    { everyMs: 100 },
  );
}

test.each(releasesBefore("0.4"))(
  "a replica of release %s is unsupported as a follower and as the leader, until its upgrade",
  async (release) => {
    cluster = await RollingCluster.halfway(release);
    const kv = cluster.connect("1");
    for (const leader of ["3", "1"]) {
      await cluster.transferLeadership(leader, "1");
      await eventually("the value is written", () => kv.put("a", "secret"));
      await kv.delete("a");
      await compactUntil("done done unsupported");
    }
    await cluster.restart("3", "present");
    await compactUntil("done done done");
  },
);

test.each(["awake", "evicted"])(
  "a replica of release 0.3 keeps up when an %s leader changes the retention time",
  async (state) => {
    cluster = await RollingCluster.halfway("0.3", { SLEEP_AFTER_MS: "300" });
    await cluster.transferLeadership("1", "1");
    const url = `${cluster.url("1")}/v1/ns/default/history`;
    const keep = (time: string): Promise<unknown> =>
      eventually(`the history is kept for ${time}`, async () => {
        return (await fetch(`${url}?keep=${time}`, { method: "PUT" })).ok;
      });
    await keep("1h");
    if (state === "evicted") {
      await cluster.asleep();
      // After a write to a sleeping group, the next instance of the leader continues its term.
      await eventually("the value is written", () => cluster.connect("1").put("a", "1"));
      await cluster.asleep();
      await cluster.restart("1", "present");
    }
    await keep("2h");
    // Only a replica with the whole log can become the leader.
    await cluster.transferLeadership("3", "1");
    expect(await json(fetchFinal(url))).toMatchObject({ keep: 7200 });
  },
);
