/** Requests after all replicas have moved to other regions, from an edge that knew the group before. */
import { expect, test } from "vitest";
import { whileWorking } from "../../world/clients.ts";
import { followClients, regionsOf } from "../../world/follow-clients.ts";
import { inWorld, trips } from "../../world/in-world.ts";
import { World, type TimedResponse } from "../../world/world.ts";

/** Replaces all replicas. The leader comes last, and is a follower by then. */
const steps: readonly (readonly [path: string, body: object])[] = [
  ["members", { replaces: "2", region: "apac" }],
  ["members", { replaces: "3", region: "apac-se" }],
  ["leader", { replica: "4" }],
  ["members", { replaces: "1", region: "apac-ne" }],
];

type Ask = (world: World) => Promise<TimedResponse>;

const put: Ask = (world) => world.succeed("apac-ne", "PUT", "/keys/a", { body: "2" });
const getAt =
  (level: string): Ask =>
  (world) =>
    world.succeed("apac-ne", "GET", `/keys/a?consistency=${level}`);

/** @param afterEach is awaited after each step. */
async function moveAll(world: World, afterEach: Ask | null): Promise<void> {
  for (const [path, body] of steps) {
    await world.succeed("enam", "POST", `/cluster/${path}`, { body: JSON.stringify(body) });
    await world.pause(10_000);
    await afterEach?.(world);
  }
}

/** The round trips of two requests after the moves. */
async function tripsAfterMoves(ask: Ask, duringMoves: Ask | null): Promise<number[]> {
  const responses = await inWorld({ coldStartMs: 0 }, async (world) => {
    await put(world);
    await moveAll(world, duringMoves);
    return [await ask(world), await ask(world)];
  });
  return responses.map(trips);
}

test.each([
  ["put", put, [2, 1]],
  ["linearizable read", getAt("linearizable"), [2, 1]],
  ["read at level any", getAt("any"), [1, 0]],
])("The first %s after the moves finds the new members", async (_, ask, expected) => {
  expect(await tripsAfterMoves(ask, null)).toEqual(expected);
});

test.each([
  ["put", put, [1, 1]],
  ["linearizable read", getAt("linearizable"), [1, 1]],
  ["read at level any", getAt("any"), [0, 0]],
])(
  "An edge that has written during the moves knows the members for a %s",
  async (_, ask, expected) => {
    expect(await tripsAfterMoves(ask, put)).toEqual(expected);
  },
);

test("The next step follows at once, although the replaced replica had counted the requests", async () => {
  const world = new World({ regions: ["wnam", "enam", "weur"] });
  await world.run(async () => {
    await whileWorking(world, ["oc"], () => world.pause(100_000));
    await whileWorking(world, ["oc"], () => followClients(world, "oc"));
    expect(await regionsOf(world, "oc")).toContain("oc");
  });
});
