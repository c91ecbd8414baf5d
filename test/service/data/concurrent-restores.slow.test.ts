/** A restore does not discard another one that is in progress. */
import { expect, test } from "vitest";
import type { Region } from "../../../src/base/regions.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { inWorld } from "../../world/in-world.ts";
import { Tenants } from "../../world/tenants.ts";
import type { World } from "../../world/world.ts";

const header = '{"format":"quorumkv-export","version":1,"namespace":"other","revision":3}\n';
const keyAndEnd = (value: string): string =>
  `{"key":"a","value":"${value}"}\n{"done":true,"count":1,"revision":3}\n`;

/** Returns the code of the error, or "ok". */
async function restore(
  world: World,
  body: string,
  query = "",
  from: Region = "weur",
): Promise<string> {
  const path = `/import?replace${query}`;
  return JSON.parse((await world.ask(from, "POST", path, { body })).text).code ?? "ok";
}

test("The second of two simultaneous restores is refused, and succeeds afterwards", () =>
  inWorld({}, async (world) => {
    const bodies = ["first", "second"].map((value) => header + keyAndEnd(value));
    const results = await Promise.all(bodies.map((body) => restore(world, body)));
    expect(results).toEqual(["ok", "restore_in_progress"]);
    expect((await world.succeed("enam", "GET", "/keys/a")).text).toBe("first");
    expect(await restore(world, bodies[1]!)).toBe("ok");
  }));

test("A restore keeps its place after a failover", () =>
  inWorld({}, async (world) => {
    expect(await restore(world, header, "&restore=monday&piece=1")).toBe("ok");
    world.strike("1", "dead");
    expect(await restore(world, header + keyAndEnd("second"))).toBe("restore_in_progress");
    expect(await restore(world, keyAndEnd("first"), "&restore=monday&piece=2")).toBe("ok");
  }));

// Without `drop_history`, a restore begins with a read, for which the leader applies its log anyway.
test.each([
  ["wnam", ""],
  ["weur", ""],
  ["wnam", "&drop_history"],
  ["weur", "&drop_history"],
] as const)(
  "A new leader that has not applied the start of a restore refuses another restore from %s%s",
  (from, query) =>
    inWorld({}, async (world) => {
      // The followers learn of a commit with the next entry. So the leader must crash after the restore's first command.
      const crash = Promise.withResolvers<void>();
      world.observeCalls(({ path, response }) => {
        if (path !== replicaPaths.client || !JSON.stringify(response).includes("pieceBegun"))
          return;
        world.observeCalls(null);
        world.strike("1", "dead");
        crash.resolve();
      });
      const first = restore(world, header + keyAndEnd("first"), "", "enam");
      await crash.promise;
      // If this client is beside the next leader, its request arrives before that leader has committed an entry.
      const second = restore(world, header + keyAndEnd("second"), query, from);
      expect(await Promise.all([first, second])).toEqual(["ok", "restore_in_progress"]);
      expect((await world.succeed("weur", "GET", "/keys/a")).text).toBe("first");
    }),
);

test("The CLI waits a minute for an abandoned restore, and then takes its place", () =>
  new Tenants().run(["shop"], async (store) => {
    await store.send("POST", "/import?replace&restore=monday&piece=1", header);
    const beganMs = store.world.agenda.nowMs;
    const stdin = [header + keyAndEnd("new")];
    const { code } = await store.cli("import - -n shop --replace --no-safety-backup", { stdin });
    expect([code, await store.send("GET", "/keys/a")]).toEqual([0, "new"]);
    expect(store.world.agenda.nowMs - beganMs).toBeGreaterThan(59_000);
    expect(store.world.agenda.nowMs - beganMs).toBeLessThan(100_000);
  }));
