/** A gradual deployment hides no data, and cuts off no healthy replica: docs/internals/raft-rules.md, B7 and "Mixed releases". */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import type { GeographySimulation as World } from "../../world/world.ts";
import { Deployment, minuteMs } from "./releases.ts";

beforeEach(() => void vi.spyOn(console, "warn").mockImplementation(() => {}));
afterEach(() => void vi.restoreAllMocks());

describe("[B7] A creation with chosen regions beside release 0.5", () => {
  const base = "/v1/ns/placed";
  const create = (store: Deployment) =>
    store.ask("PUT", base, '{"regions":["weur","eeur","oc"],"replicas":5}');
  const keepOld = (store: Deployment, ids: readonly string[]): void =>
    store.deploy("present", (name) =>
      ids.some((id) => name === `placed/${id}`) ? "0.5" : "present",
    );

  async function expectWriteToStay(store: Deployment): Promise<void> {
    store.edge = "0.5";
    const put = await store.ask("PUT", `${base}/keys/a`, "1");
    expect(put.status, put.text).toBe(201);
    for (const edge of ["present", "0.5"] as const) {
      store.edge = edge;
      expect((await store.ask("GET", `${base}/keys/a`)).text, `through ${edge}`).toBe("1");
    }
  }

  test.each([
    ["all entry replicas", ["1", "2", "3"]],
    ["all entry replicas and two members", ["1", "2", "3", "600", "1000"]],
  ])("is refused without an effect if %s run that release", (_, ids) =>
    new Deployment("present").run(async (store) => {
      keepOld(store, ids);
      expect(JSON.parse((await create(store)).text)).toMatchObject({ code: "not_ready" });
      await expectWriteToStay(store);
    }),
  );

  test("is refused without an effect if the only upgraded entry replica is down", () =>
    new Deployment("present").run(async (store) => {
      keepOld(store, ["1", "2"]);
      store.world.strikeRegion("weur", "dead");
      const body = '{"regions":["eeur","oc"],"replicas":5}';
      expect((await store.ask("PUT", base, body)).status).toBe(503);
      store.world.heal();
      await expectWriteToStay(store);
    }));

  test("is refused without an effect if no entry replica responds", () =>
    new Deployment("present").run(async (store) => {
      keepOld(store, ["1", "2", "3"]);
      await store.ask("GET", `${base}/keys/a`);
      const entries = ["1", "2", "3"].map((id) => store.world.replica(id, "placed"));
      for (const entry of entries) entry.strike("dead");
      expect((await create(store)).status).toBe(503);
      for (const entry of entries) entry.strike(null);
      await expectWriteToStay(store);
    }));

  test.each([[[]], [["1", "2", "500"]], [["2", "3", "500", "499", "600", "599"]]])(
    "can be completed by its edge after an interruption, if %j run that release",
    (ids) =>
      new Deployment("present").run(async (store) => {
        const { world } = store;
        keepOld(store, ids);
        // The registry stores the record, and no entry replica gets the referral.
        world.observeCalls(({ to, request }) => {
          if (!to.startsWith(systemNamespace) || !JSON.stringify(request).includes("placed"))
            return;
          for (const id of ["1", "2", "3"]) world.replica(id, "placed").strike("dead");
        });
        expect((await create(store)).status).toBe(503);
        world.observeCalls(null);
        world.heal();
        expect(world.signposts("placed")).toEqual([]);
        await expectWriteToStay(store);
      }),
  );

  test("that an edge of 0.6 has recorded gives way to no other group while all entry replicas run that release", () =>
    new Deployment("present").run(async (store) => {
      keepOld(store, ["1", "2", "3"]);
      store.edge = "0.6";
      expect((await create(store)).status).toBe(503);
      store.edge = "present";
      expect((await store.ask("PUT", `${base}/keys/a`, "1")).status).toBe(503);
      expect(store.world.replicas("placed").filter((each) => each.hasMeta("group"))).toEqual([]);
      store.deploy("present");
      expect((await store.ask("PUT", `${base}/keys/a`, "1")).status).toBe(201);
      expect((await store.ask("GET", `${base}/cluster/members`)).text).toContain('"500"');
    }));

  test.each([[["1", "2"]], [["2", "3", "600", "1000"]]])(
    "succeeds if only %j run that release",
    (ids) =>
      new Deployment("present").run(async (store) => {
        keepOld(store, ids);
        expect((await create(store)).status).toBe(201);
        await expectWriteToStay(store);
      }),
  );
});

test.each([
  ["reservation", "/status"],
  ["referral", "/reserve"],
])(
  "[B7] A creation with chosen regions waits for an entry replica that is briefly down at its %s",
  (_, before) =>
    new Deployment("present", { REPLICAS: "1" }).run(async (store) => {
      const { world } = store;
      await store.ask("GET", "/v1/ns/placed/keys/a");
      const entry = world.replica("1", "placed");
      const strike = (): void => {
        world.observeCalls(null);
        entry.strike("dead");
        void world.pause(700).then(() => entry.strike(null));
      };
      world.observeCalls(({ to, path }) => {
        if (to === entry.name && path === before) void world.pause(1).then(strike);
      });
      const body = '{"regions":["weur","eeur","oc"],"replicas":3}';
      const created = await store.ask("PUT", "/v1/ns/placed", body);
      expect(created.status, created.text).toBe(201);
      expect(entry.lastEnd).toBe("crash");
    }),
);

describe("A replica of release 0.5 stays in a namespace with many idempotency records", () => {
  const write = (world: World, name: string, key = "a") =>
    world.succeed("enam", "POST", "/txn", {
      headers: { "Idempotency-Key": name },
      body: JSON.stringify({ then: [{ op: "get", key }] }),
    });
  const lead = (world: World, replica: string) =>
    world.succeed("enam", "POST", "/cluster/leader", { body: JSON.stringify({ replica }) });

  /** Replica 1 leads, and only replica 3 runs release 0.5. */
  const halfway = (work: (world: World) => Promise<void>) =>
    new Deployment("0.5").run(async (store) => {
      const { world } = store;
      // These responses count like 50,000 small records.
      await world.succeed("enam", "PUT", "/keys/report", { body: "x".repeat(1_000_000) });
      for (let i = 0; i < 34; i++) await write(world, `view ${i}`, "report");
      store.deploy("present", (name) => (name === "shop/3" ? "0.5" : "present"));
      await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
      await lead(world, "1");
      await world.pause(2 * minuteMs);
      expect(world.replica("1").isInMemory).toBe(false);
      await work(world);
      await world.succeed("enam", "PUT", "/keys/a", { body: "3" });
      await world.pause(20 * minuteMs);
      const { text, headers } = await world.ask("weur", "GET", "/keys/a?consistency=any");
      expect([text, headers.get("KV-Served-By")]).toEqual(["3", "weur/follower/3"]);
    });

  test("after an eviction of the leader", () => halfway((world) => write(world, "next").then()));

  test("if it is briefly down after an eviction of the leader", () =>
    halfway(async (world) => {
      world.strike("3", "dead");
      for (let i = 0; i < 10; i++) {
        await write(world, `next ${i}`);
        await world.pause(3000);
      }
      world.strike("3", null);
    }));

  test("if its first response to a new leader is late", () =>
    halfway(async (world) => {
      world.cut("2", "3");
      await lead(world, "2");
      await write(world, "next");
      world.mend();
    }));
});

test("A sleeping leader that has stored an older version accepts a new command right after the upgrade", () =>
  new Deployment("present").run(async (store) => {
    const { world } = store;
    store.deploy("present", (name) => (name === "shop/3" ? "0.3" : "present"));
    await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
    await world.succeed("enam", "POST", "/cluster/leader", { body: '{"replica":"1"}' });
    const compare = () =>
      store.ask(
        "POST",
        "/txn",
        '{"if":[{"key":"a","version":{"gte":1}}],"then":[{"op":"put","key":"a","value":"3"}]}',
      );
    await world.pause(2 * minuteMs);
    expect((await compare()).text).toContain("older release");
    await world.pause(2 * minuteMs);
    store.deploy("present");
    expect((await compare()).status).toBe(200);
  }));
