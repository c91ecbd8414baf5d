/** SQLite keeps copies of the term and the vote, also while the previous release runs. */
import { expect, test } from "vitest";
import { previousRelease } from "../../support/clusters/rolling-cluster.ts";
import { expectIntactReplicas } from "./intact.ts";
import { Deployment, minuteMs } from "./releases.ts";

const termOf = ({ world }: Deployment): number =>
  world.replica("3").disk.exec<{ term: number }>("SELECT term FROM raft").one().term;

const membersOf = async (store: Deployment): Promise<string> =>
  (JSON.parse((await store.ask("GET", "/cluster/members")).text).members as { id: string }[])
    .map(({ id }) => id)
    .join();

test.each(["present", previousRelease] as const)(
  "[V9] Elections before and after each rollback are no damage in tables of the build %s",
  (first) =>
    new Deployment(first).run(async (store) => {
      await store.ask("PUT", "/keys/a", "1");
      const builds = ["present", previousRelease, "present", previousRelease] as const;
      for (const [i, build] of builds.entries()) {
        const term = termOf(store);
        store.deploy(build);
        await store.ask("POST", "/cluster/leader", JSON.stringify({ replica: `${3 - (i % 2)}` }));
        await store.world.pause(minuteMs);
        expect(termOf(store)).toBeGreaterThan(term);
      }
      store.deploy("present");
      await expectIntactReplicas(store);
      expect(await membersOf(store)).toBe("1,2,3");
    }),
);

test("[V9] The previous release rebuilds from a damaged replica whose table has the copies", () =>
  new Deployment("present").run(async (store) => {
    await store.ask("PUT", "/keys/a", "1");
    await store.world.pause(minuteMs);
    store.deploy(previousRelease);
    for (const id of ["1", "2"]) store.world.strike(id, "dead");
    store.world.replica("3").damage("DROP TABLE membership");
    const confirm = "I accept that acknowledged writes may be lost";
    const body = JSON.stringify({ survivor: "3", lost: ["1", "2"], confirm });
    expect(await store.ask("POST", "/cluster/rebuild", body)).toMatchObject({ status: 200 });
    store.deploy("present");
    expect((await store.ask("GET", "/keys/a")).text).toBe("1");
    store.world.errors.length = 0;
  }));

test("[V9] A replica whose term has changed on its disk is replaced", () =>
  new Deployment("present").run(async (store) => {
    await store.ask("PUT", "/keys/a", "1");
    await store.world.pause(minuteMs);
    // In the original table, SQLite would update the copy too.
    for (const statement of [
      "ALTER TABLE raft RENAME TO original",
      "CREATE TABLE raft AS SELECT * FROM original",
      "UPDATE raft SET term = term - 1",
    ])
      store.world.replica("3").damage(statement);
    await store.ask("PUT", "/keys/a", "2");
    await store.world.pause(10 * minuteMs);
    expect(await membersOf(store)).toMatch(/^1,2,(?!3$)\d+$/);
    store.world.errors.length = 0;
  }));
