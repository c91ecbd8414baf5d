/** The idle watch of `quorumkv verify --cold`, with simulated replicas in virtual time. */
import { afterEach, expect, test, vi } from "vitest";
import { PositionCheck } from "../../../src/routing/watch/position-check.ts";
import { inWorld } from "../../world/in-world.ts";
import { fetchInWorld, runInWorld } from "../cli-in-world.ts";

afterEach(() => void vi.restoreAllMocks());

/** @param lossAfterMs the age from which the streams of watches lose their events. */
function verify(args: string, lossAfterMs = Infinity) {
  vi.spyOn(performance, "now").mockImplementation(() => Date.now());
  return inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    let watches = 0;
    const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
      const response = await fetchInWorld(world)(url, init);
      if (!/\/ns\/[^/]+\/watch/.test(url)) return response;
      watches++;
      const lossMs = Date.now() + lossAfterMs;
      const comment = new TextEncoder().encode(":\n\n");
      const lossy = new TransformStream({
        transform: (chunk, stream) => stream.enqueue(Date.now() < lossMs ? chunk : comment),
      });
      return new Response(response.body!.pipeThrough(lossy, { signal: init!.signal! }), response);
    };
    const completed = await runInWorld(world, `verify ${args}`, { fetch });
    expect((await runInWorld(world, "ns list")).stdout).toBe("shop\n");
    return { ...completed, watches };
  });
}

test("One watch reaches the position sockets, and the measured requests stay cold", async () => {
  const checks = vi.spyOn(PositionCheck.prototype, "run");
  const { code, stdout, watches } = await verify("--cold --json");
  const cold = { restarted_replicas: 3, woke_namespace: false };
  expect(JSON.parse(stdout)).toMatchObject({
    write: cold,
    read: cold,
    watch: { result: "passed" },
  });
  expect([code, watches]).toEqual([0, 1]);
  expect(checks).toHaveResolvedWith(expect.objectContaining({ voters: "1,2,3" }));
});

test("A watch that loses its events after 150 s fails, and the measurements are printed", async () => {
  const { code, stdout } = await verify("--cold", 150_000);
  expect(stdout).toMatch(/after 180 s idle.*idle watch +FAILED: no event within 60 s/s);
  expect(code).toBe(1);
});

test("A short run skips the watch, and says so", async () => {
  const { code, stdout, watches } = await verify("--cold --idle 20s");
  expect(stdout).toContain("skipped: it needs --idle of at least 180 s");
  expect([code, watches]).toEqual([0, 0]);
});
