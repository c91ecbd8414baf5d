import { QuorumKV } from "../../src/client/index.ts";
import type { Region } from "../../src/base/regions.ts";
import { replicas } from "../../test/world/in-world.ts";
import { World, type OtherWorker } from "../../test/world/world.ts";

export const timeoutMs = 2000;
export const limit = { timeout: `${timeoutMs}ms` };

/** The regions for which the tables have columns. */
export const shownRegions: readonly Region[] = ["enam", "weur", "apac-ne"];

export const createWorld = (seed: number, worker?: OtherWorker): World =>
  new World({
    seed,
    worker,
    regions: replicas,
    capacity: {},
    hasLightBodies: true,
    vars: { SLEEP_AFTER_MS: "1000" },
  });

/** Returns a client of the namespace `default`, as a Worker creates it for each request. */
export function connect(
  world: World,
  region: Region,
  isolate: number,
  onRequest = (): void => {},
): QuorumKV {
  const fetch = (url: string, init?: RequestInit): Promise<Response> => {
    onRequest();
    // Only locks and watches use the signal of a request, and Node needs long to pass one on.
    return world.fetch(region, "", url.slice(url.indexOf("/v1/")), {
      ...init,
      isolate,
      signal: null,
    });
  };
  return new QuorumKV({ fetch }, { ...limit, namespace: "default", warn: () => {} });
}
