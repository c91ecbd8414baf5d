/** Separate Workers, one of which is deleted or has lost its route: the platform then responds with 404. */
import { afterEach, expect, test, vi } from "vitest";
import { World } from "../../world/world.ts";

afterEach(() => {
  vi.unstubAllGlobals();
});

const vars = {
  REPLICA_URLS: '{"1":"https://1.example","2":"https://2.example","3":"https://3.example"}',
  REPLICA_SECRET: "s".repeat(40),
};

test.each([
  ["its first write", "/v1/ns/shop/keys/a"],
  ["a PUT of its name", "/v1/ns/shop"],
])("The other Workers create a namespace by %s", (_, path) => {
  const world = new World({ regions: ["enam", "wnam", "weur"], vars });
  vi.stubGlobal("fetch", async (url: string, init: RequestInit) => {
    const [, , namespace, id, call] = new URL(url).pathname.split("/");
    if (id === "3") return new Response("There is nothing here yet", { status: 404 });
    return world.callObject(`${namespace}/${id}`, `/${call}`, init);
  });
  return world.run(async () => {
    world.strikeRegion("weur", "dead");
    expect(await world.ask("enam", "PUT", path)).toMatchObject({ status: 201 });
    await world.succeed("enam", "PUT", "/v1/ns/shop/keys/b");
  });
});
