import { expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { fetchInWorld } from "../cli/cli-in-world.ts";
import { createToken, rootToken, withAccessControl } from "../world/access-control.ts";

const can = ["read", "write"];

test.for([
  ["other prefixes", { can, prefixes: ["n"] }, false],
  ["another permission", { can: [...can, "watch"] }, false],
  ["the root token", null, false],
  ["the same permissions", { can, name: "renewed" }, true],
] as const)("A write is applied once if its retry is offered %s", ([, scope, isUsed]) =>
  withAccessControl(async (world) => {
    const { token: first } = await createToken(world, { can });
    const second = scope ? (await createToken(world, scope)).token : rootToken;
    const sent = [];
    const fetch = async (url, init) => {
      sent.push(new Headers(init.headers).get("Authorization"));
      const response = await fetchInWorld(world)(url, init);
      if (sent.length === 1) throw new TypeError("fetch failed");
      return response;
    };
    const token = () => (sent.length === 0 ? first : second);
    const kv = new QuorumKV("http://store.test", { namespace: "shop", token, fetch });
    expect([await kv.increment("n"), await kv.get("n")]).toEqual([1, "1"]);
    expect(sent).toEqual([first, isUsed ? second : first, second].map((each) => `Bearer ${each}`));
  }),
);
