/** The end of a request in the world, on which the tests of cancelled requests rely. */
import { expect, test } from "vitest";
import { World } from "./world.ts";
import { type PlannedFault, WorkerRequest } from "./worker-request.ts";

/** Returns what happens in a request that responds after 60 ms, and whose `waitUntil` work takes `workMs`. */
async function eventsOf(fault: PlannedFault | null, workMs = 80): Promise<string> {
  const world = new World({ regions: ["enam"] });
  const events: string[] = [];
  const after = (ms: number, event: string): Promise<unknown> =>
    new Promise((resolve) => setTimeout(resolve, ms)).then(() => events.push(event));
  await world.run(async () => {
    const request = new WorkerRequest(world.agenda, fault);
    request.signal.addEventListener("abort", () => events.push("abort"));
    const response = await request.handle(async () => {
      await after(10, "timer");
      request.context.waitUntil(after(workMs, "work"));
      AbortSignal.timeout(10).addEventListener("abort", () => events.push("timeout"));
      void after(60_000, "late timer");
      const woken = Promise.withResolvers<void>();
      world.agenda.after(20, woken.resolve);
      await woken.promise;
      events.push("woken");
      await request.call(() => (events.push("call"), world.pause(30)));
      return "response";
    });
    if (response !== null) events.push(response);
    await world.pause(70_000);
  });
  return events.join(", ");
}

test("A request ends after its response and its waitUntil work", async () => {
  expect(await eventsOf(null)).toBe("timer, timeout, woken, call, response, work");
});

test("waitUntil keeps a request running for 30 s at most", async () => {
  expect(await eventsOf(null, 40_000)).toBe("timer, timeout, woken, call, response");
});

test.each([
  [1, ""],
  [2, "timer"],
  [3, "timer, timeout"],
  [4, "timer, timeout, woken"],
  [5, "timer, timeout, woken, call"],
  [6, "timer, timeout, woken, call, response"],
])("Nothing continues a request that is cancelled at step %i", async (atStep, expected) => {
  expect(await eventsOf({ type: "cancel", atStep })).toBe(expected);
});

test("After a disconnection, a request runs as long as its waitUntil work", async () => {
  const fault = { type: "disconnect", atStep: 2 } as const;
  expect(await eventsOf(fault)).toBe("timer, abort, timeout, woken, call, work");
  expect(await eventsOf(fault, 15)).toBe("timer, abort, timeout, work");
});
