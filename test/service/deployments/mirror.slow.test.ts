/** A mirror keeps its bound while the store is rolled back to the previous release, which proves no age in its watches. */
import { expect, test } from "vitest";
import { previousRelease } from "../../support/clusters/rolling-cluster.ts";
import { boundMs, clientIn, open, put, until, withVirtualClock } from "../../world/mirrors.ts";
import { Deployment } from "./releases.ts";

test("A mirror polls after a rollback, still gets changes by push, and stops polling after the upgrade", () =>
  new Deployment("present").run((store) =>
    withVirtualClock(store.world, async () => {
      const { world } = store;
      let lastRequestMs = 0;
      const kv = clientIn(world, {}, (_, send) => ((lastRequestMs = Date.now()), send()));
      using copy = await open(kv);
      await world.pause(10_000);
      store.deploy(previousRelease);
      await world.pause(10_000);
      for (const value of ["1", "2", "3"]) {
        await put(world, "flags/kill", value);
        expect(await until(world, () => copy.get("flags/kill") === value)).toBeLessThan(500);
        expect(await until(world, () => copy.ageMs > boundMs, 10_000)).toBe(10_000);
      }
      store.deploy("present");
      const isQuiet = (): boolean => Date.now() - lastRequestMs > 30_000;
      expect(await until(world, isQuiet, 900_000)).toBeLessThan(900_000);
      expect(copy.get("flags/kill")).toBe("3");
    }),
  ));
