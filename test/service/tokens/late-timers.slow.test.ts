/** A watch checks its token after a timer. A late timer is not a clock that was set back, but a real step counts. */
import { expect, test } from "vitest";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { bearer, createToken, rootToken, withAccessControl } from "../../world/access-control.ts";
import { controlEdgeClocks } from "../../world/cache-faults.ts";
import { socketOf } from "../../world/socket.ts";
import { currentRequest } from "../../world/worker-request.ts";
import type { World } from "../../world/world.ts";

const options = { vars: { SLEEP_AFTER_MS: "1000" }, weather: { jitter: 0 } };

async function openWatch(world: World, token: string): Promise<{ isOpen: boolean }> {
  const headers = { ...bearer(token).headers, Upgrade: "websocket" };
  const socket = socketOf(await world.fetch("weur", "GET", "/watch", { headers }))!;
  const watch = { isOpen: true };
  socket.accept();
  socket.addEventListener("close", () => (watch.isOpen = false));
  return watch;
}

test("A watch whose timers are late makes no request wait for the registry", () =>
  withAccessControl(async (world) => {
    const { token } = await createToken(world, { can: ["read", "watch"] });
    const watch = await openWatch(world, token);
    await world.pause(3000);
    // Only the gets are requests of `world.begin`, so the watch lags behind them.
    const now = Date.now.bind(Date);
    Date.now = () => now() + (currentRequest() === null ? 0 : 500);
    const { requests } = await world.count(async () => {
      for (let n = 0; n < 50; n++, await world.pause(200))
        await world.begin("weur", "GET", "/keys/a", bearer(token)).response;
    }, systemNamespace);
    expect(watch.isOpen).toBe(true);
    // The isolate asks three replicas every 5 s, and the gets take less than 20 s.
    expect(requests).toBeLessThanOrEqual(12);
  }, options));

test.each([1400, 3_600_000])(
  "A revoked token loses its watch within 10 s although the clock is set back by %i ms",
  (stepMs) =>
    withAccessControl(async (world) => {
      const clocks = controlEdgeClocks();
      const { token, id } = await createToken(world, { can: ["watch"] });
      const watch = await openWatch(world, token);
      await world.succeed("enam", "DELETE", `/v1/tokens/${id}`, bearer(rootToken));
      // The isolate cannot learn of the revocation, so only the age of its list ends the watch.
      for (const replica of world.replicas(systemNamespace)) replica.strike("silent");
      expect(watch.isOpen).toBe(true);
      // Each step is shorter than the time between two checks, or far longer.
      for (let n = 0; n < 5; n++, await world.pause(2000)) clocks.lagMs += stepMs;
      expect(watch.isOpen).toBe(false);
    }, options),
);
