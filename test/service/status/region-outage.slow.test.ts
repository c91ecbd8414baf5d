/** `cluster status --all` reports the outage of a region as one problem. */
import { expect, test } from "vitest";
import { Tenants } from "../../world/tenants.ts";

const names = "abcdefgh".split("");

/** The namespaces in the table of problems. */
const rowsOf = (stdout: string): string[] => stdout.match(/^([a-h]|_quorumkv)(?= )/gm) ?? [];

test("A region that does not respond is one problem, and hides no other", () =>
  new Tenants().run(names, async (store) => {
    store.world.strikeRegion("weur", "dead");
    expect(await store.cli("cluster status --all --check")).toMatchObject({
      code: 6,
      stdout: expect.stringMatching(
        /^8 of 8 .*\nRegion weur: 9 of its 9 replicas do not respond\.\nIn 8 namespaces, .*\n.* in one copy\n$/,
      ),
    });
    store.world.replica("2", "b").strike("dead");
    expect(rowsOf((await store.cli("cluster status --all")).stdout)).toEqual(["b"]);
    const json = JSON.parse((await store.cli("cluster status --all --json")).stdout);
    expect(json.unhealthy).toHaveLength(9);
    expect(json.totals.attention).toMatchObject({ no_majority: 1, no_tolerance: 7 });
    expect(json.regions).toEqual([
      { region: "weur", replicas: 9, silent: 9, lagging: 0, isDown: true },
    ]);
  }));

test.each(["weur", "enam"])("%s is one problem if it responds, but is cut off", (region) =>
  new Tenants().run(names, async (store) => {
    const { world } = store;
    for (const [from, one] of world.objects)
      for (const [to, other] of world.objects)
        if ((one.region === region) !== (other.region === region))
          world.links.set(`${from} ${to}`, "request");
    // The other five namespaces sleep, and notice nothing.
    for (let round = 0; round < 20; round++) {
      for (const name of ["a", "b", "c"]) await store.send("PUT", `/v1/ns/${name}/keys/a`, "1");
      await world.pause(300);
    }
    for (const pauseMs of [0, 120_000]) {
      await world.pause(pauseMs);
      const { stdout, code } = await store.cli("cluster status --all --check");
      expect(stdout.match(/^Region .*/gm)).toEqual([
        expect.stringMatching(`^Region ${region}: 3 of its 9 replicas respond, but .* cut off`),
      ]);
      expect({ code, rows: rowsOf(stdout) }).toEqual({ code: 6, rows: [] });
    }
  }),
);
