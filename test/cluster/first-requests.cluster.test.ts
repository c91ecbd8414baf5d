// @module-tag long
/** Code that is loaded on first use, in the real runtime. */
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { expect, test } from "vitest";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { withRetries } from "../support/clients/retrying-fetch.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";

const rootToken = "root-token-of-the-first-requests-test";

const requests: readonly (readonly [path: string, token: string, status: number])[] = [
  ["/ui", rootToken, 200],
  ["/openapi.json", rootToken, 200],
  ["/livez", rootToken, 200],
  ["/v1/ns/shop/keys/a", rootToken, 404],
  ["/v1/ns/shop/keys/a", "a.b.c", 401],
  ["/v1/ns/shop/keys", rootToken, 200],
  ["/v1/ns/shop/txn", rootToken, 405],
  ["/v1/ns/shop/import", rootToken, 405],
  ["/v1/ns/shop/backups", rootToken, 200],
  ["/client/v4/accounts/a/storage/kv/namespaces", rootToken, 200],
];

test("Concurrent first requests are all served, and so are later ones", async () => {
  const miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      modules: [{ type: "ESModule", path: "worker.mjs", contents: await bundleWorker(null) }],
      compatibilityDate,
      compatibilityFlags: ["enable_request_signal"],
      durableObjects: { REPLICA: { className: "Replica", useSQLite: true } },
      r2Buckets: ["BACKUPS"],
      bindings: { KV_ROOT_TOKEN: rootToken },
    }),
  );
  const dispatch = withRetries((url, init) => miniflare.dispatchFetch(url, init as never) as never);
  const send = async (path: string, token: string): Promise<string> => {
    const headers = { Authorization: `Bearer ${token}` };
    const response = await dispatch(`http://store${path}`, { headers });
    await response.arrayBuffer();
    return `${path} ${response.status}`;
  };
  try {
    const burst = requests.flatMap((each) => [each, each, each]);
    const expected = burst.map(([path, , status]) => `${path} ${status}`);
    for (let round = 0; round < 2; round++) {
      expect(await Promise.all(burst.map(([path, token]) => send(path, token)))).toEqual(expected);
    }
  } finally {
    await miniflare.dispose();
  }
});
