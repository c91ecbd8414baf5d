/** Each test loads the Worker anew, as an isolate does. No runtime reads its exports here, as in `vite dev`. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";

beforeEach(() => {
  vi.resetModules();
  vi.spyOn(console, "error").mockReturnValue();
});
afterEach(() => void vi.restoreAllMocks());

/** Calls `Store` without props and without the secret. */
async function isRefused(exports: object): Promise<boolean> {
  const { Store } = await import("../../../src/package/worker.ts");
  const ctx = { waitUntil() {}, passThroughOnException() {}, props: {}, exports };
  const env = { REPLICA: {} };
  const store = Object.assign(new Store(ctx as never, env as never), { ctx, env });
  const response = await store.fetch(new Request("http://store/livez"));
  return (await response.text()).includes("without its secret KV_ROOT_TOKEN");
}

test("requireToken also protects a Worker that exports all names", async () => {
  const { createApp, protectedWorker } = await import("../../../src/package/worker.ts");
  createApp({ requireToken: false });
  expect(await isRefused({ protectedWorker })).toBe(false);
  createApp({ requireToken: true });
  expect(await isRefused({ protectedWorker })).toBe(true);
});

test("The Worker of this repository is protected once it is loaded", async () => {
  await import("../../../src/protected-worker.ts");
  expect(await isRefused({})).toBe(true);
});
