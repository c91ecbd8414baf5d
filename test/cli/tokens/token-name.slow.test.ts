import { expect, test } from "vitest";
import { tokenNameRule } from "../../../src/protocol/token-id.ts";
import { withAccessControl } from "../../world/access-control.ts";
import { runInWorld as run } from "../cli-in-world.ts";

test("The messages of token create and token revoke have the name", () =>
  withAccessControl(async (world) => {
    const created = await run(world, ["token", "create", "--can", "read", "--name", "billing"]);
    const revoked = await run(world, ["token", "revoke", created.stdout.trim()]);
    for (const { stderr } of [created, revoked]) expect(stderr).toMatch(/token \S+ \(billing\)/);
  }));

test("token create passes a name to the store, which refuses an invalid one", () =>
  withAccessControl(async (world) => {
    const create = ["token", "create", "--can", "read", "--name"];
    const { stdout } = await run(world, [...create, "shop/billing:v2", "--json"]);
    expect(JSON.parse(stdout)).toMatchObject({ name: "shop/billing:v2" });
    expect(await run(world, [...create, ""])).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("--name is empty"),
    });
    for (const name of ["ann@example.com", "a b", "a".repeat(65)]) {
      const { code, stderr } = await run(world, [...create, name]);
      expect([code, stderr]).toEqual([
        1,
        expect.stringContaining(`--name must be ${tokenNameRule}`),
      ]);
    }
  }));
