import { vi } from "vitest";
import { Replica } from "../../../src/replica/replica.ts";
import type { World } from "../../world/world.ts";

/** Delays calls before their replica handles them, until the mocks are restored. */
export function delayCalls(
  world: World,
  delayMs: (id: string, path: string, namespace: string) => number,
): void {
  const { value: fetch } = Object.getOwnPropertyDescriptor(Replica.prototype, "fetch")!;
  vi.spyOn(Replica.prototype, "fetch").mockImplementation(async function (request) {
    const { ctx } = this as { ctx: DurableObjectState };
    const [namespace, id] = ctx.id.name!.split("/");
    const ms = delayMs(id!, new URL(request.url).pathname, namespace!);
    if (ms > 0) await world.pause(ms);
    return fetch.call(this, request);
  });
}
