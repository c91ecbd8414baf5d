/** No batcher can carry the calls that open position sockets, so isolates must not make them together. */
import { expect, test } from "vitest";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { bearer, createToken, withAccessControl } from "../../world/access-control.ts";
import type { World } from "../../world/world.ts";

const isolates = 30;
const streamsPerIsolate = 8;

/** Waits until all isolates have a socket at the registry, and returns the most that were opened in one second. */
async function largestWave(world: World): Promise<number> {
  const count = (): number => world.replica("1", systemNamespace).sockets.open.length;
  let largest = 0;
  for (let second = 0; second < 150 && count() < isolates; second++) {
    const before = count();
    await world.pause(1000);
    largest = Math.max(largest, count() - before);
  }
  expect(count()).toBe(isolates);
  return largest;
}

test(
  "[H9] Isolates open their position sockets at different times, also after a reset",
  { tags: "long" },
  () =>
    withAccessControl(
      async (world) => {
        const { token } = await createToken(world, { can: ["watch"] });
        await world.succeed("weur", "GET", "/watch?key=k&wait=0", bearer(token));
        const opening = Array.from({ length: isolates * streamsPerIsolate }, (_, n) =>
          world.fetch("weur", "GET", "/watch?key=k", {
            isolate: 1 + (n % isolates),
            ...bearer(token),
          }),
        );
        for (const { body } of await Promise.all(opening)) void body!.pipeTo(new WritableStream());
        expect(await largestWave(world)).toBeLessThanOrEqual(isolates / 3);
        world.replica("1", systemNamespace).restart();
        expect(await largestWave(world)).toBeLessThanOrEqual(isolates / 2);
      },
      { vars: { SLEEP_AFTER_MS: "1000" } },
    ),
);
