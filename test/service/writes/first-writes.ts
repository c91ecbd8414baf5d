/** Helpers for the first write of a new isolate. */
import type { Region } from "../../../src/base/regions.ts";
import type { ClientBatch } from "../../../src/protocol/client.ts";
import { replicas } from "../../world/in-world.ts";
import type { ObservedCall } from "../../world/network.ts";
import {
  World,
  type TimedResponse,
  type WorldOptions,
  type WorldRequest,
} from "../../world/world.ts";

export const hourMs = 3_600_000;

/** Runs a test beside a sleeping namespace that replica 1 leads. An earlier deletion has made the floor 0 expire. */
export function withOldNamespace(
  options: Partial<WorldOptions>,
  work: (world: World) => Promise<void>,
): Promise<void> {
  const world = new World({
    regions: replicas,
    vars: { SLEEP_AFTER_MS: "1000" },
    ...options,
  });
  return world.run(async () => {
    await world.pause(24 * hourMs);
    await createNamespace(world);
    await deleteNamespace(world);
    await createNamespace(world);
    await world.pause(2 * hourMs);
    world.forget();
    await work(world);
  });
}

/** The response has `KV-Sequence`, because the request has an id. */
export const createNamespace = (world: World): Promise<TimedResponse> =>
  world.succeed("enam", "PUT", "/keys/other", {
    body: "1",
    headers: { "KV-Request-Id": crypto.randomUUID() },
  });

export const deleteNamespace = (world: World): Promise<TimedResponse> =>
  world.succeed("enam", "DELETE", "?confirm=shop");

export interface Increment extends WorldRequest {
  readonly from?: Region;
  readonly query?: string;
  readonly namespace?: string;
}

/** Increments the counter from a new isolate, by default a far one. */
export function increment(
  world: World,
  { from = "apac", query = "", namespace = "shop", ...more }: Increment = {},
): Promise<TimedResponse> {
  world.forget(from);
  const body = JSON.stringify({ then: [{ op: "increment", key: "counter", by: 1 }] });
  return world.ask(from, "POST", `/v1/ns/${namespace}/txn?${query}`, { ...more, body });
}

export async function readCounter(world: World, namespace = "shop"): Promise<number> {
  const { status, text } = await world.ask("wnam", "GET", `/v1/ns/${namespace}/keys/counter`);
  return status === 404 ? 0 : Number(text);
}

/** True for a call of an edge with the increment. */
export const hasIncrement = ({ from, request }: ObservedCall): boolean =>
  !from.includes("/") &&
  (request as Partial<ClientBatch> | null)?.requests?.[0]?.type === "transaction";

/** Returns a list that receives all further calls to objects. */
export function recordCalls(world: World): ObservedCall[] {
  const calls: ObservedCall[] = [];
  world.observeCalls((call) => void calls.push(call));
  return calls;
}
