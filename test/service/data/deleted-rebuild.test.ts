/** A checkpoint that extends the last row of `machine` must store the whole state. */
import { expect, test } from "vitest";
import { toBytes } from "../../../src/protocol/codec.ts";
import { clientProtocolVersion } from "../../../src/protocol/management.ts";
import { durableObjectName, replicaPaths } from "../../../src/protocol/replica-call.ts";
import { inWorld } from "../../world/in-world.ts";

test("A deleted namespace stays deleted after a rebuild and a restart", async () => {
  await inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    const status = async (): Promise<number> => (await world.ask("enam", "GET", "/cluster")).status;
    await world.succeed("enam", "DELETE", "?confirm=shop");
    await world.pause(20_000);
    for (const id of ["1", "3"]) world.strike(id, "dead");
    // As for a rebuild whose checks have passed just before the deletion was applied.
    const body = toBytes({ version: clientProtocolVersion, epoch: 1 });
    const name = durableObjectName("shop", "2");
    expect((await world.callObject(name, replicaPaths.rebuild, { method: "POST", body })).ok).toBe(
      true,
    );
    await world.pause(20_000);
    expect(await status()).toBe(404);
    world.restart("2");
    expect(await status()).toBe(404);
  });
});
