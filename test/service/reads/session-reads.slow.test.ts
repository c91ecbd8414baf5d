/** A session read is about as fast as a linearizable one, even if the nearest replica lacks the bookmark's revision. */
import { expect, test } from "vitest";
import { inWorld } from "../../world/in-world.ts";
import { World } from "../../world/world.ts";

/** Returns the mean time of reads in weur that follow puts in enam. The leader can hang from the last put on. */
function meanMs(consistency: string, isLeaderSilent: boolean): Promise<number> {
  const vars = { SLEEP_AFTER_MS: "1000" };
  const world = new World({ regions: ["enam", "wnam", "weur"], vars });
  const put = () => world.succeed("enam", "PUT", "/keys/a", { body: "1" });
  return world.run(async () => {
    const times: number[] = [];
    for (let n = 0; n < 20; n++) {
      const isLast = n === 19;
      if (isLast && isLeaderSilent) world.cut("1", "3");
      // So many puts keep the group awake, and the follower in weur gets them later (L15).
      const puts = await Promise.all([0, 25, 50].map((ms) => world.pause(ms).then(put)));
      const { headers: written } = puts.at(-1)!;
      const headers = { "KV-Bookmark": written.get("KV-Bookmark")! };
      if (isLeaderSilent ? !isLast : n < 10) continue;
      if (isLeaderSilent) world.strike("1", "silent");
      const path = `/keys/a?consistency=${consistency}`;
      const read = await world.succeed(
        "weur",
        "GET",
        path,
        consistency === "session" ? { headers } : {},
      );
      expect(Number(read.headers.get("KV-Revision"))).toBeGreaterThanOrEqual(
        Number(written.get("KV-Revision")),
      );
      times.push(read.ms);
    }
    return times.reduce((a, b) => a + b) / times.length;
  });
}

test.for([
  ["behind a write of another region", false],
  ["with a hanging leader", true],
] as const)("A session read %s is about as fast as a linearizable one", async ([, isSilent]) => {
  const [session, linearizable] = [
    await meanMs("session", isSilent),
    await meanMs("linearizable", isSilent),
  ];
  expect(session).toBeLessThan(1.3 * linearizable);
});

test("A session read of a value that has just expired needs no majority, even with a short timeout", () =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    const put = await world.succeed("enam", "PUT", "/keys/a?ttl=2s", { body: "2" });
    await world.pause(500);
    for (const id of ["1", "2"]) world.strike(id, "silent");
    await world.pause(2000);
    world.forget();
    const headers = { "KV-Bookmark": put.headers.get("KV-Bookmark")! };
    const read = await world.ask("weur", "GET", "/keys/a?consistency=session&timeout=1s", {
      headers,
    });
    expect(read.status).toBe(200);
    expect(read.ms, "a quarter of the timeout, and a local call").toBeLessThan(300);
  }));
