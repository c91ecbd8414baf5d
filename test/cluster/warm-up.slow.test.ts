import { afterEach, expect, test, vi } from "vitest";
import { warmUp } from "../../src/cluster/foreground.ts";
import type { Cluster } from "../../src/cluster/start.ts";

afterEach(() => vi.unstubAllGlobals());

/** A new cluster whose first writes time out. */
function clusterWithTimeouts(timeouts: number): Cluster {
  let writes = 0;
  vi.stubGlobal("fetch", async () =>
    Response.json({ detail: "too slow" }, { status: ++writes > timeouts ? 404 : 503 }),
  );
  const status = async () =>
    writes > timeouts ? { leader: "1" } : Promise.reject(new Error("no namespace"));
  return { url: "http://localhost", status } as Cluster;
}

test("A local cluster starts although its first writes time out", async () => {
  expect(await warmUp(clusterWithTimeouts(2), null)).toEqual({ leader: "1" });
});

test("A local cluster that can never write says so", async () => {
  await expect(warmUp(clusterWithTimeouts(Infinity), null)).rejects.toThrow(
    "cannot store data (too slow)",
  );
});
