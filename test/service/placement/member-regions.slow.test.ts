/** Members are in the regions that the store reports: docs/internals/edge-rules.md, B7. `world.run` checks that too. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { Namespaces } from "../../../src/client/namespaces.ts";
import type { Region } from "../../../src/base/regions.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { bearer, rootToken } from "../../world/access-control.ts";
import { fetchInWorld } from "../../cli/cli-in-world.ts";
import { Tenants } from "../../world/tenants.ts";
import { Deployment } from "../deployments/releases.ts";
import { wakes } from "../../world/wakes.ts";

// The first restore would load this file in real time, during which the virtual clock runs ahead.
await import("../../../src/files/text/gzip.ts");

const minuteMs = 60_000;
const root = bearer(rootToken);
const chosen = ["oc", "eeur", "weur"];

beforeEach(() => {
  for (const level of ["log", "warn"] as const)
    vi.spyOn(console, level).mockImplementation(() => {});
});
afterEach(() => void vi.restoreAllMocks());

const ask = ({ world }: Tenants, method: string, path: string, body?: object, from = "enam") =>
  world.ask(from as Region, method, path, { body: body && JSON.stringify(body), ...root });

const create = (store: Tenants, settings: object) =>
  store.send("PUT", "/v1/ns/shop", JSON.stringify(settings));

const readMissing = async (store: Tenants, from = "enam") =>
  expect((await ask(store, "GET", "/keys/a", undefined, from)).status).toBe(404);

/** Each member as "id region", with the real region if it differs, and a question mark if it is uncertain. */
async function membersOf(store: Tenants, namespace = "shop"): Promise<string[]> {
  const { replicas } = JSON.parse(await store.send("GET", `/v1/ns/${namespace}/cluster`));
  return replicas.map(({ id, region, regionUncertain }) => {
    const real = store.world.replica(id, namespace).region;
    return `${id} ${region}${regionUncertain ? "?" : ""}${real === region ? "" : ` in ${real}`}`;
  });
}

const placed = ["1000 oc", "600 eeur", "500 weur"];

describe("[B7] A first member is in its chosen region", () => {
  test.each([
    [["ns create shop --regions oc,eeur,weur --history 24h"]],
    [["token create --can read --namespaces shop", "ns create shop --regions oc,eeur,weur"]],
  ])("after %j", (lines) =>
    new Tenants().run([], async (store) => {
      for (const line of lines) expect(await store.cli(line)).toMatchObject({ code: 0 });
      expect(await membersOf(store)).toEqual(placed);
    }),
  );

  test("if two share a region", () =>
    new Tenants().run([], async (store) => {
      await readMissing(store);
      await create(store, { regions: ["weur", "enam"], replicas: 5 });
      const members = ["500 weur", "300 enam", "499 weur", "299 enam", "498 weur"];
      expect(await membersOf(store)).toEqual(members);
    }));

  test("with automatic placement, after a read from another continent", () =>
    new Tenants({ vars: { REGIONS: "auto" } }).run([], async (store) => {
      await readMissing(store, "apac-ne");
      await create(store, { regions: ["enam", "wnam", "weur"] });
      expect(await membersOf(store)).toEqual(["300 enam", "200 wnam", "500 weur"]);
    }));

  test("after a restore into a name that was read before", () =>
    new Tenants({ backups: new MemoryBucket().binding }).run([], async (store) => {
      await create(store, { regions: chosen });
      await store.send("PUT", "/keys/a", "1");
      expect(await store.cli("backup create -n shop")).toMatchObject({ code: 0 });
      await ask(store, "GET", "/v1/ns/copy/keys/a");
      expect(await store.cli("backup restore -n shop --to copy -y")).toMatchObject({ code: 0 });
      expect(await membersOf(store, "copy")).toEqual(placed);
    }));

  test("whichever of several creations wins, and the others leave no trace in later members", () =>
    new Tenants().run(["other"], async (store) => {
      const settings = [
        { regions: chosen },
        { regions: ["eeur", "oc", "wnam"] },
        { regions: ["oc"] },
      ];
      const responses = await Promise.all(
        settings.map((each, i) =>
          ask(store, "PUT", "/v1/ns/shop", each, ["enam", "weur", "oc"][i]),
        ),
      );
      expect(responses.map(({ status }) => status).toSorted((a, b) => a - b)).toEqual([
        201, 409, 409,
      ]);
      await store.send("POST", "/cluster/members", '{"region":"apac-se"}');
      expect((await membersOf(store)).at(-1)).toMatch(/^\d+ apac-se$/);
    }));

  test("and the default regions need no other ids", () =>
    new Tenants().run([], async (store) => {
      await create(store, { regions: ["enam", "wnam", "weur"] });
      expect(await membersOf(store)).toEqual(["1 enam", "2 wnam", "3 weur"]);
      expect(store.world.signposts()).toEqual([]);
    }));
});

describe("[B7] An added member is in its region", () => {
  const add = (store: Tenants, region: string) =>
    store.send("POST", "/cluster/members", JSON.stringify({ region }));

  test("if the namespace has fewer members than REPLICAS", () =>
    new Tenants().run([], async (store) => {
      await create(store, { replicas: 1 });
      for (const region of ["oc", "eeur"]) await add(store, region);
      expect(await membersOf(store)).toEqual(["1 enam", "4 oc", "5 eeur"]);
      await store.world.pause(minuteMs);
      expect(store.world.replica("2").hasMeta("left")).toBe(false);
    }));

  test("after REPLICAS was raised and lowered again", () =>
    new Tenants().run(["shop"], async (store) => {
      for (const REPLICAS of ["5", "3"]) {
        store.world.deploy({ REPLICAS });
        await store.send("GET", "/keys/a");
        await store.world.pause(minuteMs);
      }
      await add(store, "oc");
      expect((await membersOf(store)).at(-1)).toBe("6 oc");
    }));

  test.each([
    ["the replicas", false],
    ["only the first members", true],
  ])(
    "if a lost group of the same name had a member with the id that would be next, which %s record",
    (_, lacksRows) =>
      new Tenants().run(["shop"], async (store) => {
        await add(store, "oc");
        await store.world.pause(2 * minuteMs);
        for (const object of store.world.replicas()) object.wipe();
        store.world.forget();
        await ask(store, "DELETE", "/v1/ns/shop?confirm=shop");
        await store.send("PUT", "/keys/a", "1");
        // Replicas that have joined later, or that an earlier release has created, lack the row.
        for (const id of lacksRows ? ["1", "2", "3"] : [])
          store.world.replica(id).disk.exec("DELETE FROM meta WHERE name = 'last_used_id'");
        await add(store, "eeur");
        expect((await membersOf(store)).at(-1)).toBe("8 eeur");
      }),
  );

  test("or is cancelled, if a larger creation has lost the race", () =>
    new Tenants().run(["shop"], async (store) => {
      await store.world.callObject("shop/4", replicaPaths.reserve, { method: "POST" });
      await add(store, "oc");
      await store.world.pause(minuteMs);
      await add(store, "oc");
      expect((await membersOf(store)).slice(3)).toEqual(["5 oc"]);
    }));

  test("if a failed creation has called the id that would be next", () =>
    new Tenants().run(["shop"], async (store) => {
      const { world } = store;
      for (const object of world.replicas()) {
        const query =
          "UPDATE membership SET configuration = json_set(configuration, '$.nextId', 100)";
        object.disk.exec(query);
        object.evict();
      }
      await world.callObject("shop/100", replicaPaths.status, {});
      await add(store, "oc");
      expect((await membersOf(store)).at(-1)).toBe("101 oc");
    }));
});

describe("The store says that it cannot know a region", () => {
  test("if REGIONS has changed since a read may have placed the object", () =>
    new Tenants().run(["other"], async (store) => {
      await readMissing(store);
      store.world.deploy({ REGIONS: "enam,wnam,eeur" });
      await store.send("PUT", "/keys/a", "1");
      expect(await membersOf(store)).toEqual(["1 enam", "2 wnam", "3 eeur? in weur"]);
      for (const command of ["status", "members"])
        expect((await store.cli(`cluster ${command} -n shop`)).stdout).toContain(
          "eeur (uncertain)",
        );
      await store.send("POST", "/cluster/members", '{"replaces":"3"}');
      expect(await membersOf(store)).toEqual(["1 enam", "2 wnam", "4 eeur"]);
    }));

  test("in the namespace that the client returns, until the replica is replaced", () =>
    new Tenants().run(["other"], async (store) => {
      await readMissing(store);
      store.world.deploy({ REGIONS: "enam,wnam,eeur" });
      const options = { token: rootToken, fetch: fetchInWorld(store.world) };
      const namespaces = new Namespaces("http://store.test", options);
      const uncertain = { regions: ["enam", "wnam", "eeur"], uncertainRegions: ["eeur"] };
      expect(await namespaces.create("shop")).toMatchObject({ created: true, ...uncertain });
      expect(await namespaces.get("shop")).toMatchObject(uncertain);
      expect(await namespaces.configure("shop", { history: "1h" })).toMatchObject(uncertain);
      await store.send("POST", "/cluster/members", '{"replaces":"3"}');
      expect(await namespaces.get("shop")).not.toHaveProperty("uncertainRegions");
    }));

  test("but not because the registry has other members", () =>
    new Tenants().run(["other"], async (store) => {
      await store.send("POST", "/v1/ns/_quorumkv/cluster/members", '{"replaces":"2"}');
      await store.send("PUT", "/keys/a", "1");
      expect(await membersOf(store)).toEqual(["1 enam", "2 wnam", "3 weur"]);
    }));

  test.each([70, 150])(
    "if a replica is %i ms slow during the creation, and then gives no advice",
    (degree) =>
      new Tenants({ vars: { REGIONS: "auto" } }).run(["other"], async (store) => {
        store.world.degrade({ region: "enam", kind: "latency", degree });
        await create(store, {});
        store.world.heal();
        expect((await membersOf(store))[0]).toMatch(/^1 [\w-]+\? in enam$/);
        expect(JSON.parse(await store.send("GET", "/v1/ns/shop")).placement_off).toContain(
          "the region of replica 1 is uncertain",
        );
      }),
  );

  test("if release 0.6 has guessed it", async () => {
    const store = new Deployment("0.6", { REGIONS: "auto" });
    const running = store.run(async () => {
      store.world.degrade({ region: "enam", kind: "latency", degree: 420 });
      await store.ask("PUT", "/v1/ns/late", "{}");
      store.world.heal();
      store.deploy("present");
      const { replicas } = JSON.parse((await store.ask("GET", "/v1/ns/late/cluster")).text);
      expect(replicas[0]).toMatchObject({ region: "oc", regionUncertain: true });
      expect((await store.ask("GET", "/v1/ns/late")).text).toContain("replica 1 is uncertain");
    });
    // The stored members keep the guess.
    await expect(running).rejects.toThrow("late/1 is reported in oc, but is in enam");
  });

  test("if an outage has kept automatic placement from timing the objects", () =>
    new Tenants({ vars: { REGIONS: "auto" } }).run(["other"], async (store) => {
      await readMissing(store, "weur");
      store.world.strikeRegion("wnam", "dead");
      await store.send("PUT", "/keys/a", "1");
      store.world.heal();
      expect(await membersOf(store)).toEqual(["1 enam? in eeur", "2 wnam", "3 weur?"]);
    }));
});

describe("[B7] A namespace with chosen regions", () => {
  /** Lets the edge of enam lose the members once an entry replica has its referral. */
  async function interruptCreation(store: Tenants): Promise<void> {
    const { world } = store;
    world.observeCalls(({ to, path }) => {
      if (path !== replicaPaths.retire || !to.startsWith("shop/")) return;
      for (const id of ["1000", "600", "500"]) world.links.set(`enam shop/${id}`, "error");
    });
    expect((await ask(store, "PUT", "/v1/ns/shop", { regions: chosen })).status).toBe(500);
    await world.pause(2000);
    world.observeCalls(null);
    world.mend();
    world.forget();
  }

  test("is found as soon as it exists, although its members reach no other object", () =>
    new Tenants().run(["other"], async (store) => {
      const { world } = store;
      await readMissing(store, "weur");
      for (const member of ["1000", "600", "500"])
        for (const to of ["1", "2", "3", "signpost-enam", "signpost-weur"])
          world.links.set(`shop/${member} shop/${to}`, "error");
      await create(store, { regions: chosen });
      await store.send("PUT", "/keys/a", "1");
      for (const from of ["weur", "oc"])
        expect((await ask(store, "GET", "/keys/a", undefined, from)).status).toBe(200);
    }));

  test("does not begin while no entry replica stores its referral", () =>
    new Tenants().run(["other"], async (store) => {
      const { world } = store;
      world.observeCalls(({ from, to }) => {
        if (to.startsWith("_quorumkv/") && from === "enam")
          for (const id of ["1", "2", "3"]) world.links.set(`enam shop/${id}`, "error");
      });
      expect((await ask(store, "PUT", "/v1/ns/shop", { regions: chosen })).status).toBe(503);
      expect(world.replicas().filter((each) => each.hasMeta("group"))).toEqual([]);
    }));

  test("is empty after an interrupted creation, which the first write completes", () =>
    new Tenants().run(["other"], async (store) => {
      await interruptCreation(store);
      await readMissing(store);
      expect((await ask(store, "GET", "/cluster")).status).toBe(404);
      await store.send("PUT", "/keys/a", "1");
      expect(await membersOf(store)).toEqual(placed);
    }));

  test.each([
    ["/v1/ns/shop", { regions: chosen }],
    ["/keys/a", {}],
  ])("is completed by a PUT of %s while one of its regions is down", (path, body) =>
    new Tenants().run(["other"], async (store) => {
      store.world.strikeRegion("oc", "dead");
      await interruptCreation(store);
      expect((await ask(store, "PUT", path, body)).status).toBe(201);
    }),
  );

  test("frees its name after the loss of all members", () =>
    new Tenants().run([], async (store) => {
      const { world } = store;
      await create(store, { regions: chosen });
      await world.pause(2 * minuteMs);
      for (const object of world.replicas()) object.wipe();
      world.forget();
      expect((await ask(store, "PUT", "/keys/a", {})).text).toContain("lost");
      await world.pause(2 * minuteMs);
      await ask(store, "DELETE", "/v1/ns/shop?confirm=shop");
      world.forget();
      await create(store, { regions: ["eeur", "enam", "wnam"] });
      await world.pause(minuteMs);
      expect(await membersOf(store)).toEqual(["600 eeur", "300 enam", "200 wnam"]);
      const signpost = world.replica("signpost-weur");
      expect(await world.describe(signpost)).toMatchObject({ members: [{ id: "600" }, {}, {}] });
    }));

  test("ends the watches that have waited for it", () =>
    new Tenants().run([], async (store) => {
      const poll = ask(store, "GET", "/watch?from=0&wait=30");
      await store.world.pause(5000);
      await create(store, { regions: chosen });
      await store.send("PUT", "/keys/a", "1");
      expect((await poll).ms).toBeLessThan(12_000);
      expect((await ask(store, "GET", "/watch?from=0&wait=30")).text).toContain('"a"');
    }));

  test("stays asleep for the requests of new isolates", () =>
    new Tenants().run([], async (store) => {
      const { world } = store;
      await create(store, { regions: chosen });
      for (const method of ["PUT", "GET"]) {
        await world.pause(minuteMs);
        world.forget();
        expect(await wakes(world, () => store.send(method, "/keys/a"))).toBe(false);
      }
    }));
});
