/** The requests to the registry that delete a namespace and create it again. */
import { expect, test } from "vitest";
import type { ClientBatch } from "../../../src/protocol/client.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { inWorld, trips } from "../../world/in-world.ts";
import type { ObservedCall } from "../../world/network.ts";
import { recordCalls } from "../writes/first-writes.ts";

const typesOf = ({ request }: ObservedCall) =>
  (request as Partial<ClientBatch> | null)?.requests?.map(({ type }) => type) ?? [];

// The limits are the round trips of release 0.10, which keeps no record of deletions.
test.for([
  { from: "enam", deletion: 4, put: 6 },
  { from: "weur", deletion: 5, put: 7 },
  { from: "apac", deletion: 6, put: 11 },
] as const)("The record of a deletion costs a client in $from no round trip", (limits) =>
  inWorld({}, async (world) => {
    for (const owner of ["first owner", "second owner"]) {
      world.forget();
      const deletion = await world.succeed(limits.from, "DELETE", "?confirm=shop");
      expect(trips(deletion), owner).toBeLessThanOrEqual(limits.deletion);
      world.forget();
      const put = await world.succeed(limits.from, "PUT", "/keys/a", { body: "1" });
      expect(trips(put), owner).toBeLessThanOrEqual(limits.put);
    }
  }),
);

test("A repeated deletion writes nothing to the registry", () =>
  inWorld({}, async (world) => {
    await world.succeed("enam", "DELETE", "?confirm=shop");
    await world.pause(1000);
    const calls = recordCalls(world);
    expect((await world.ask("enam", "DELETE", "?confirm=shop")).status).toBe(404);
    const types = calls.filter(({ to }) => to.startsWith(systemNamespace)).flatMap(typesOf);
    expect(new Set(types)).toEqual(new Set(["query", "get"]));
  }));

test("A creation that fails after it has listed a deleted name reports the entry", () =>
  inWorld({}, async (world) => {
    await world.succeed("enam", "DELETE", "?confirm=shop");
    await world.pause(1000);
    world.observeCalls((call) => {
      if (typesOf(call).includes("transaction"))
        for (const each of world.replicas()) each.strike("dead");
    });
    const { status, text } = await world.ask("enam", "PUT", "/keys/a", { body: "1" });
    expect(status).toBe(503);
    expect(text).toContain("the name was added to the list");
  }));
