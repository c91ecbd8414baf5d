import { expect, test } from "vitest";
import type { ClientBatchResult } from "../../../src/protocol/client.ts";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { inWorld } from "../../world/in-world.ts";

test("A large download continues at a new member if the first replicas are gone", async () => {
  await inWorld({}, async (world) => {
    const body = "x".repeat(3 * 2 ** 20);
    for (const [id, region] of [
      ["2", "wnam"],
      ["3", "weur"],
    ]) {
      const change = JSON.stringify({ region, replaces: id });
      await world.succeed("enam", "POST", "/cluster/members", { body: change });
      await world.pause(20_000);
    }
    await world.succeed("enam", "PUT", "/keys/large", { body });
    await world.pause(2000);
    const response = await world.fetch("enam", "GET", "/keys/large");
    world.strike("1", "dead");
    expect((await response.text()).length).toBe(body.length);
  });
});

test("The page of a missing namespace is served while the other replicas are down", async () => {
  await inWorld({}, async (world) => {
    const send = async (request: object, flags = {}) => {
      const init = {
        method: "POST",
        body: toBytes({ version: 2, requests: [request], edgeBootstraps: true, ...flags }),
      };
      const response = await world.callObject("other/1", replicaPaths.client, init);
      return fromBytes<ClientBatchResult>(await response.arrayBuffer()).results[0]!;
    };
    const { view } = (await send({ type: "openView" }, { isMissing: true })) as { view: string };
    for (const region of ["wnam", "weur"] as const) world.strikeRegion(region, "dead");
    await world.pause(2000);
    const page = await send({ type: "page", view, range: { from: "", to: null }, values: true });
    expect(page).toMatchObject({ type: "page", items: [] });
  });
});
