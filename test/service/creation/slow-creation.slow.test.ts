/** The first call to an object creates it, which can take much longer than a later cold start. */
import { describe, expect, test } from "vitest";
import { replicas } from "../../world/in-world.ts";
import { World } from "../../world/world.ts";

const vars = { REGIONS: "auto", SLEEP_AFTER_MS: "1000" };

describe.each([500, 1200, 1500])("If each creation takes %i ms", (creationMs) => {
  describe.each([
    ["weur", true],
    ["weur", false],
    ["enam", true],
    ["oc", true],
  ] as const)("a new store serves a client in %s (just deployed: %s)", (from, isJustDeployed) => {
    test.each([
      ["GET", "/keys/a", undefined, 404],
      ["PUT", "/keys/a", "1", 201],
      ["PUT", "", "{}", 201],
    ])("%s %s", (method, path, body, status) => {
      const world = new World({ regions: replicas, vars, creationMs });
      return world.run(async () => {
        if (isJustDeployed) world.beginDeployment({});
        const response = await world.ask(from, method, path, { body });
        expect(response.status, response.text).toBe(status);
      });
    });
  });
});

test("A slow first attempt does not count against the write after the creation", () => {
  const world = new World({ regions: replicas, vars, coldStartMs: 0 });
  return world.run(async () => {
    const create = async (name: string, timeoutMs: number) => {
      const path = `/v1/ns/${name}/keys/a?timeout=${timeoutMs}`;
      await world.ask("enam", "GET", path);
      const slow = world.degrade({ region: "enam", kind: "latency", degree: 800 });
      const creating = world.ask("enam", "PUT", path, { headers: { "If-None-Match": "*" } });
      await world.pause(100);
      world.recover(slow);
      return creating;
    };
    await create("first", 5000);
    const { ms } = await create("second", 5000);
    expect((await create("third", Math.ceil(ms) + 500)).status).toBe(201);
  });
});
