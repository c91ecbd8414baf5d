/** The setting DEFAULT_HISTORY. */
import { expect, onTestFinished, test, vi } from "vitest";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { parseSettings } from "../../../src/protocol/settings.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

const withDefault = { vars: { DEFAULT_HISTORY: "1h" } };
const ns = "/v1/ns/fresh";

async function historyIn(world: World, method: string, path: string, body?: string) {
  const { text } = await world.succeed("enam", method, path, body === undefined ? {} : { body });
  return (JSON.parse(text) as { history: number | null }).history;
}

const put = (world: World, body: string, path = ns) =>
  world.succeed("enam", "PUT", `${path}/keys/a`, { body });

const remove = (world: World) => world.succeed("enam", "DELETE", `${ns}?confirm=fresh`);

test("The history of a namespace that a write creates has the first value, also after a deletion", () =>
  inWorld(withDefault, async (world) => {
    for (const first of ["1", "2"]) {
      const revision = (await put(world, first)).headers.get("KV-Revision")!;
      await put(world, "later");
      const past = await world.ask("enam", "GET", `${ns}/keys/a?revision=${revision}`);
      expect(past.text).toBe(first);
      expect(await historyIn(world, "GET", ns)).toBe(3600);
      await remove(world);
    }
    await world.ask("enam", "DELETE", `${ns}/keys/a`);
    expect((await world.ask("enam", "GET", ns)).status).toBe(404);
  }));

test.each([
  ["{}", 3600],
  ['{"history":null}', null],
  ['{"history":"1m"}', 60],
])(
  "A namespace that is created with %s has the history %s, also after a deletion",
  (body, history) =>
    inWorld(withDefault, async (world) => {
      for (const value of ["1", "2"]) {
        const { status, text } = await world.ask("enam", "PUT", ns, { body });
        expect([status, JSON.parse(text)]).toMatchObject([201, { history }]);
        await put(world, value);
        expect(await historyIn(world, "PUT", ns)).toBe(history);
        await remove(world);
      }
    }),
);

test("Simultaneous first writes do not undo a request for no history", () =>
  inWorld(withDefault, async (world) => {
    const writes = ["1", "2", "3", "4"].map(async (value, i) => {
      await world.pause(700 * i);
      await put(world, value);
    });
    await Promise.all([historyIn(world, "PUT", ns, '{"history":null}'), ...writes]);
    expect(await historyIn(world, "GET", ns)).toBeNull();
  }));

test("Namespaces from before the setting get no history", () =>
  inWorld({}, async (world) => {
    world.deploy(withDefault.vars);
    await put(world, "2", "/v1/ns/shop");
    expect(await historyIn(world, "PUT", "/v1/ns/shop")).toBeNull();
    expect(await historyIn(world, "PUT", ns)).toBe(3600);
  }));

test("The registry gets no history", () => {
  // The API does not show the history of the registry.
  const apply = vi.spyOn(StateMachine.prototype, "apply");
  onTestFinished(() => apply.mockRestore());
  return inWorld(withDefault, async (world) => {
    const machines = [...new Set(apply.mock.contexts as StateMachine[])];
    const withHistory = machines.filter(({ state }) => state.retention !== null);
    expect(withHistory).toHaveLength(world.replicas().length);
  });
});

test("A new leader does not undo a request for no history", () =>
  inWorld(withDefault, async (world) => {
    await historyIn(world, "PUT", "/v1/ns/shop", '{"history":null}');
    for (const id of ["1", "2", "3"]) world.restart(id);
    await put(world, "2", "/v1/ns/shop");
    expect(await historyIn(world, "PUT", "/v1/ns/shop")).toBeNull();
  }));

// A new leader that has restarted since the write applies its log anyway, because that might contain a deletion.
// Only a restart before the write leaves the default history as the sole reason to wait.
test.each(["before", "after"])(
  "A failover during the deployment adds no history if the followers restart %s the first write",
  (restart) =>
    inWorld({ vars: { REPLICAS: "5" } }, async (world) => {
      // The first leader has no default, and fails right after the first write.
      await world.succeed("enam", "PUT", ns);
      await world.pause(5000);
      const followers = ["2", "3", "4", "5"];
      if (restart === "before") {
        world.beginDeployment(withDefault.vars);
        for (const id of followers) world.replica(id, "fresh").restart();
        await world.pause(5000);
      }
      await put(world, "0");
      for (const id of followers) world.links.set(`fresh/1 fresh/${id}`, "request");
      world.replica("1", "fresh").strike("dead");
      // The successor then gets writes before its first commit.
      for (const id of followers) world.replica(id, "fresh").disk.slowMs = 300;
      if (restart === "after") world.deploy(withDefault.vars);
      await Promise.all(
        Array.from({ length: 30 }, async (_, isolate) => {
          await world.pause(200 * isolate);
          await world.ask(isolate % 2 ? "wnam" : "weur", "PUT", `${ns}/keys/a`, { isolate });
        }),
      );
      expect(await historyIn(world, "GET", ns)).toBeNull();
    }),
);

test("The restore of a backup without a history creates none", () =>
  inWorld({ ...withDefault, backups: new MemoryBucket().binding }, async (world) => {
    await historyIn(world, "PUT", "/v1/ns/shop", '{"history":null}');
    const { text } = await world.succeed("enam", "POST", "/backups");
    const { id } = JSON.parse(text.trim().split("\n").at(-1)!) as { id: string };
    await world.succeed("enam", "DELETE", "/v1/ns/shop?confirm=shop");
    await world.succeed("enam", "POST", `/import?replace&restore=a&piece=1&backup=shop/${id}`);
    expect((await world.ask("enam", "GET", "/keys/a")).text).toBe("1");
    expect(await historyIn(world, "GET", "/v1/ns/shop")).toBeNull();
  }));

test.each(["", "1 day", "0", "500ms", "3661d", "off"])('The value "%s" is rejected', (text) => {
  expect(() => parseSettings({ DEFAULT_HISTORY: text })).toThrow(
    `DEFAULT_HISTORY must be none, or a time from 1s to 3660d with the unit s, m, h or d, like 24h, not "${text}"`,
  );
});

test.each([{}, { DEFAULT_HISTORY: "none" }])("%o gives no history", (vars) => {
  expect(parseSettings(vars).defaultHistoryMs).toBeNull();
});
