import { rootToken } from "../world/access-control.ts";
import type { World } from "../world/world.ts";
import { CliUnderTest, type Completed, type Surroundings } from "./cli-under-test.ts";

/** Runs the CLI with a root token against a simulated store, by default in the namespace `shop`. */
export function runInWorld(
  world: World,
  args: string | readonly string[],
  { env, ...more }: Surroundings = {},
): Promise<Completed> {
  return new CliUnderTest().run(typeof args === "string" ? args.split(" ") : args, {
    env: { QUORUMKV_NAMESPACE: "shop", QUORUMKV_TOKEN: rootToken, ...env },
    fetch: fetchInWorld(world),
    ...more,
  });
}

export const fetchInWorld =
  (world: World) =>
  (url: string, init: RequestInit = {}): Promise<Response> =>
    world.fetch("enam", init.method ?? "GET", url.replace("http://store.test", ""), init);
