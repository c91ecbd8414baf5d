/** A user expects that an idle stream keeps the promised times: 10 s for a revocation, 15 s for a change, 5 minutes for a secret. */
import { expect, test } from "vitest";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { bearer, createToken, rootToken, withAccessControl } from "../../world/access-control.ts";
import { HibernatingSockets } from "../../world/hibernation.ts";
import type { SimulatedObject } from "../../world/object.ts";
import type { World } from "../../world/world.ts";

const root = bearer(rootToken);
const sleeping = { vars: { SLEEP_AFTER_MS: "1000" } };

async function idleStream(world: World, region: "weur" | "wnam" = "weur") {
  const { token, id } = await createToken(world, { can: ["watch", "read"], ttl: "24h" });
  const { body } = await world.fetch(region, "GET", "/watch?key=k", bearer(token));
  const stream = { text: "", isOpen: true, token, id };
  void (async () => {
    for await (const chunk of body!) stream.text += Buffer.from(chunk).toString();
    stream.isOpen = false;
  })();
  await world.pause(150_000);
  return stream;
}

/** The next event starts an instance on another host. The old host keeps its sockets, and answers their pings. */
function move(object: SimulatedObject): void {
  object.evict();
  Object.assign(object, { sockets: new HibernatingSockets(object) });
}

test.each([
  { title: "all three replicas", regions: ["enam", "wnam", "weur"], moved: ["1", "2", "3"] },
  { title: "two, and the third is cut off", regions: ["enam", "wnam", "weur"], moved: ["1", "2"] },
  { title: "the only replica", regions: ["enam"], moved: ["1"] },
] as const)("A revocation counts when the registry has moved: $title", ({ regions, moved }) =>
  withAccessControl(
    async (world) => {
      const stream = await idleStream(world);
      for (const id of moved) move(world.replica(id, systemNamespace));
      for (const id of moved.length === 2 ? moved : []) {
        const [a, b] = [id, "3"].map((each) => `${systemNamespace}/${each}`);
        world.links.set(`${a} ${b}`, "request").set(`${b} ${a}`, "request");
      }
      await world.succeed("enam", "DELETE", `/v1/tokens/${stream.id}`, root);
      let seconds = 10;
      const isAccepted = async (): Promise<boolean> =>
        (await world.ask("weur", "GET", "/keys/a", bearer(stream.token))).status === 200;
      for (await world.pause(10_000); seconds < 7200 && (await isAccepted()); seconds += 30)
        await world.pause(30_000);
      expect({ refusedAfterSeconds: seconds, isOpen: stream.isOpen }).toEqual({
        refusedAfterSeconds: 10,
        isOpen: false,
      });
    },
    { ...sleeping, regions },
  ),
);

test("A watch ends if the only replica that has applied a change hangs", () =>
  withAccessControl(async (world) => {
    const stream = await idleStream(world, "wnam");
    world.links.set("shop/1 shop/2", "request");
    await world.succeed("weur", "PUT", "/keys/k", { body: "x", ...root });
    world.strike("3", "silent");
    await world.pause(15_000);
    expect(!stream.isOpen || stream.text.includes("event: put")).toBe(true);
  }, sleeping));

test("A replaced secret ends an idle stream at the first check after the deployment", () =>
  withAccessControl(async (world) => {
    const { body } = await world.fetch("weur", "GET", "/watch?key=k", root);
    let isOpen = true;
    void new Response(body).text().finally(() => (isOpen = false));
    await world.pause(150_000);
    world.beginDeployment({ KV_ROOT_TOKEN: "n".repeat(40) });
    await world.pause(5 * 60_000);
    world.endDeployment();
    await world.pause(15_000);
    expect(isOpen).toBe(false);
  }, sleeping));
