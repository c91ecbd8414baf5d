/**
 * Runs with each test file in Node, and fails a file that leaves a simulated timer or clock behind. The files share
 * their threads, so the tests of a later file would hang. It also stops the world of a test that times out, and the
 * real timers that the file leaves pending.
 */
import { afterAll, beforeEach, expect, vi } from "vitest";
import { abandonWorlds } from "../world/running.ts";

const realSetTimeout = globalThis.setTimeout;
let hasFileEnded = false;

// The callback of a pending timer could set another one on the fake clock of a later file, which counts its timers.
// Node's own `fetch` keeps timers for the whole thread, and those are unreferenced.
globalThis.setTimeout = new Proxy(realSetTimeout, {
  apply(_, __, [callback, ms, ...args]) {
    // A module may have kept this function, and call it for a later file.
    if (hasFileEnded) return realSetTimeout(callback, ms, ...args);
    const timer = realSetTimeout(() => {
      if (!hasFileEnded || !timer.hasRef()) callback.apply(timer, args);
    }, ms);
    return timer;
  },
});

const shared: readonly (readonly [owner: object, name: string])[] = [
  [globalThis, "setTimeout"],
  [globalThis, "clearTimeout"],
  [globalThis, "setInterval"],
  [globalThis, "clearInterval"],
  [globalThis, "Date"],
  [globalThis, "fetch"],
  [AbortSignal, "timeout"],
  [Date, "now"],
  [Math, "random"],
  [performance, "now"],
];
const originals = shared.map(([owner, name]): unknown => Reflect.get(owner, name));

// The signal precedes the `afterEach` hooks, which may restore spies that the world has replaced.
beforeEach(({ signal }) => signal.addEventListener("abort", abandonWorlds));

afterAll(() => {
  // Vitest does this after each file, also for spies that are restored already. A spy that was created in a
  // simulation then installs the simulated function again.
  vi.restoreAllMocks();
  const replaced = shared.filter(([owner, name], i) => Reflect.get(owner, name) !== originals[i]);
  for (const [i, [owner, name]] of shared.entries()) Reflect.set(owner, name, originals[i]);
  globalThis.setTimeout = realSetTimeout;
  hasFileEnded = true;
  const names = replaced.map(([, name]) => name);
  expect(names, "globals that the file has left replaced").toEqual([]);
});
