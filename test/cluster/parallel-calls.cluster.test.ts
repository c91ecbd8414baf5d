/** In workerd, a request may not touch the timers, signals and calls of another one. */
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { afterAll, beforeAll, expect, test } from "vitest";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { deployedTimers } from "../../src/cluster/vars.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";

let miniflare: Miniflare;
const log: string[] = [];

beforeAll(async () => {
  const contents = await bundleWorker(null, "test/cluster/parallel-calls/worker.ts");
  miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      modules: [{ type: "ESModule", path: "worker.mjs", contents }],
      compatibilityDate,
      compatibilityFlags: ["enable_request_signal"],
      durableObjects: {
        REPLICA: { className: "Replica", useSQLite: true },
        CANCELLED: { className: "Cancelled", useSQLite: true },
      },
      // The short timers of a local cluster would leave no time for hedges.
      bindings: {
        KV_ROOT_TOKEN: "root-token-".padEnd(40, "x"),
        REGIONS: "local",
        ...deployedTimers,
      },
      handleStructuredLogs: ({ message }) => void log.push(message),
    }),
  );
  await miniflare.ready;
});

afterAll(() => miniflare.dispose());

test.for([
  ["", ""],
  [", and the senders of their first batch are cancelled", "abortMs=100"],
  [", and the senders of their hedges are cancelled", "abortMs=600"],
])(
  "[W8] 100 parallel increments count once each while the leader is frozen%s",
  async ([, query]) => {
    const response = await miniflare.dispatchFetch(`http://app/?${query}`);
    const { results, total } = (await response.json()) as { results: number[]; total: string };
    expect(results.filter((result) => typeof result !== "number")).toEqual([]);
    expect(results.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 100 }, (_, i) => i + 1));
    expect(total).toBe("100");
    expect(log.filter((line) => /different request|Uncaught/.test(line))).toEqual([]);
  },
);
