/** Streamed lists and exports beside a slow replica. */
import { expect, test } from "vitest";
import type { ClientBatchResult } from "../../../src/protocol/client.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

const slowMs = 2000;
const asLines = { headers: { Accept: "application/x-ndjson" } };

/** Returns a list that gets a line whenever a replica opens or closes a view. */
function observeViews(world: World): string[] {
  const events: string[] = [];
  world.observeCalls(({ to, response }) => {
    for (const result of (response as Partial<ClientBatchResult> | null)?.results ?? []) {
      if (result.type === "viewOpened") events.push(`${to} opens`);
      if (result.type === "page" && result.rest === null) events.push(`${to} closes`);
    }
  });
  return events;
}

test.each(["/keys?consistency=any", "/export?consistency=bounded&max_staleness=1m"])(
  "%s does not wait for a late nearest replica",
  (path) =>
    inWorld({}, async (world) => {
      world.degrade({ region: "wnam", kind: "latency", degree: slowMs });
      const { text, ms } = await world.ask("wnam", "GET", path, asLines);
      expect(text).toContain('{"done":true,"count":1,');
      expect(ms).toBeLessThan(slowMs);
    }),
);

test("A stream closes the view that a late replica has opened for it", () =>
  inWorld({}, async (world) => {
    world.degrade({ region: "wnam", kind: "latency", degree: slowMs });
    const events = observeViews(world);
    await world.succeed("wnam", "GET", "/keys?consistency=any", asLines);
    await world.pause(3 * slowMs);
    expect(events).toEqual(["shop/1 opens", "shop/1 closes", "shop/2 opens", "shop/2 closes"]);
  }));
