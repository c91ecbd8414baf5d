/** The client recognizes the bindings of workerd, and merges no gets across the requests of a Worker. */
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { afterAll, beforeAll, expect, test } from "vitest";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";

let miniflare: Miniflare;
const log: string[] = [];

beforeAll(async () => {
  const contents = await bundleWorker(null, "test/cluster/merged-gets/worker.ts");
  miniflare = new Miniflare(
    convertV4MiniflareOptions({
      name: "app",
      host: "127.0.0.1",
      port: 0,
      cf: false,
      modules: [{ type: "ESModule", path: "worker.mjs", contents }],
      compatibilityDate,
      serviceBindings: { STORE: { name: "app", entrypoint: "Store" } },
      durableObjects: { ABORTING: { className: "Aborting", useSQLite: true } },
      handleStructuredLogs: ({ message }) => void log.push(message),
    }),
  );
  await miniflare.ready;
});

afterAll(() => miniflare.dispose());

const call = async (path: string) => (await miniflare.dispatchFetch(`http://app/${path}`)).json();

test.each(["shared", "exports", "props"])(
  "1,000 gets take 8 subrequests through the binding %s",
  async (binding) => expect(await call(`${binding}/1000`)).toEqual({ correct: 1000, requests: 8 }),
);

test("A spy on the fetch of a binding sees each get", async () =>
  expect(await call("spied/10")).toEqual({ correct: 10, requests: 10 }));

test("Requests that end during their gets do not affect the others of a shared client", async () => {
  const paths = ["abandon/10", "shared/10", "abandon/2", "shared/3"];
  const results = await Promise.all(Array.from({ length: 80 }, (_, i) => call(paths[i % 4]!)));
  expect(results).toMatchObject(
    results.map((_, i) => [{}, { correct: 10 }, {}, { correct: 3 }][i % 4]),
  );
  expect(log.filter((line) => line.includes("different request"))).toEqual([]);
});

test.each([1, 10])("%i gets succeed after an object has aborted during its gets", async (count) => {
  await call("abort");
  expect(await call(`shared/${count}`)).toMatchObject({ correct: count });
});
