/** workerd ends the body of a request normally after its stream has failed, whereas Node aborts the request. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { reservePort } from "../support/clusters/reserved-ports.ts";
import { createNamespaces } from "../support/clients/retrying-fetch.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";
import { Workerd } from "../support/clusters/workerd.ts";

const folder = mkdtempSync(join(tmpdir(), "quorumkv-cut-bodies-"));
let workerd: Workerd;

beforeAll(async () => {
  const port = await reservePort();
  const props = JSON.stringify(JSON.stringify({ namespace: "shop" }));
  workerd = new Workerd({
    folder,
    port,
    script: await bundleWorker(null, "test/cluster/cut-bodies/worker.ts"),
    vars: { REGIONS: "local", ...steadyTimers },
    bindings: [
      `(name = "SELF", service = "main")`,
      `(name = "KV", kvNamespace = (name = "main", entrypoint = "WorkersKV", props = (json = ${props})))`,
    ],
  });
  await workerd.start();
  await createNamespaces(workerd.url, ["shop"]);
});

afterAll(async () => {
  await workerd.kill();
  rmSync(folder, { recursive: true });
});

async function overwrite(query: Record<string, string>, body = "new"): Promise<unknown> {
  const url = `${workerd.url}/overwrite?${String(new URLSearchParams(query))}`;
  const response = await fetch(url, { method: "POST", body });
  if (!response.ok) throw new Error(workerd.log);
  return response.json();
}

const stored = { error: null, value: "new" };
const refused = (cause: RegExp) => ({
  error: { message: expect.stringMatching(cause) },
  value: "old",
});

const failures = [
  ["a stream that fails", /the source broke/],
  ["a stream that fails at once", /the source broke/],
  ["a stream that fails after 3 MB", /the source broke/],
  ["a transform that rejects", /the source broke/],
] as const;

describe.each([
  "the client",
  "the client with a URL",
  "update",
  "asKVNamespace",
  "asKVNamespace with conflicts",
  "asRedis",
  "unstorage",
  "unstorage with a long key",
])("%s", (writer) => {
  test("stores a whole stream", async () => {
    for (const source of ["a request's body", "a stream with an empty part", "a stream of text"])
      expect(await overwrite({ writer, source }), source).toEqual(stored);
  });

  test("keeps the old value if a stream fails", async () => {
    for (const [source, cause] of [
      ...failures,
      ["a generator that fails", /the source broke/],
      ["a cut gzip", /the stream has failed/],
      ["a body that was read", /already been read/],
    ] as const) {
      const result = await overwrite({ writer, source });
      expect(result, source).toMatchObject(refused(cause));
      // This adapter throws the errors of Workers KV.
      if (!writer.startsWith("asKVNamespace"))
        expect(result, source).toMatchObject({ error: { code: "bad_value" } });
    }
  });
});

test.each(["the client with a length", "the client with a URL and a length"])(
  "%s stores only a whole stream of that length",
  async (writer) => {
    const whole = { error: null, value: "n".repeat(10) };
    expect(await overwrite({ writer, source: "3 MB" })).toEqual(whole);
    const body = "n".repeat(3_000_000);
    expect(await overwrite({ writer, source: "a request's body" }, body)).toEqual(whole);
    for (const [source, cause] of [
      ...failures,
      ["a stream that fails after 2 MB", /the source broke/],
      ["2 MB", /ended after 2000000/],
      ["4 MB", /more than its length/],
    ] as const)
      expect(await overwrite({ writer, source }), source).toMatchObject(refused(cause));
  },
);

test("The client in Node streams a value of known length", async () => {
  const kv = new QuorumKV(workerd.url, { namespace: "shop", timeout: "2m" });
  const put = (text: string) => kv.put("node", new Blob([text]).stream(), { length: 2_000_000 });
  await put("ab".repeat(1_000_000));
  await expect(put("c".repeat(1_999_999))).rejects.toMatchObject({ code: "bad_value" });
  expect((await kv.get("node")) === "ab".repeat(1_000_000)).toBe(true);
});

test("A KVNamespace of workerd stores a whole stream, and keeps the old value if one fails", async () => {
  const writer = "a KVNamespace of workerd";
  expect(await overwrite({ writer, source: "a stream with an empty part" })).toEqual(stored);
  for (const [source, cause] of failures)
    expect(await overwrite({ writer, source }), source).toMatchObject(refused(cause));
});

test.each([
  ["the HTTP API with a length", "a stream that fails"],
  ["the HTTP API with a large length", "a stream that fails after 3 MB"],
  ["the API of Workers KV with a length", "a stream that fails"],
])("%s refuses a shorter body", async (writer, source) => {
  expect(await overwrite({ writer, source })).toMatchObject(refused(/the body ended early/));
});

test.each([
  ["a form of Workers KV", /it has no end/],
  ["an import of an export", /its last line is missing/],
  ["a restore", /its last line is missing/],
  ["an import of JSON", /bad_body/],
  ["an import of gzip", /damaged or incomplete/],
  ["an import of CSV", /unknown length/],
  ["an import of JSON Lines", /unknown length/],
  ["an import of CSV with a length", /the body ended early/],
])("The store refuses %s that is cut", async (file, cause) => {
  expect(await overwrite({ file })).toMatchObject(refused(cause));
});

test.each([
  "the HTTP API",
  "the API of Workers KV",
  "a lock",
  "the default export",
  "a proxy that passes cf on",
])("Through a binding, %s takes a stream only with its length", async (writer) => {
  for (const source of ["a stream that fails", "a stream that fails after 3 MB"])
    expect(await overwrite({ writer, source }), source).toMatchObject(refused(/unknown length/));
  // The lock has another key.
  const accepted = writer === "a lock" ? { error: null } : stored;
  for (const source of ["bytes", "a FixedLengthStream", "a request's body"])
    expect(await overwrite({ writer, source }), source).toMatchObject(accepted);
});

test.each(["export", "array", "object", "gzip"])(
  "A binding can import a whole %s as a stream of unknown length",
  async (file) => expect(await overwrite({ file })).toEqual(stored),
);

test("A client on the network can put a stream of unknown length, as curl -T - does", async () => {
  const url = `${workerd.url}/v1/ns/shop/keys/chunked`;
  const init = { method: "PUT", body: new Blob(["whole"]).stream(), duplex: "half" };
  expect((await fetch(url, init)).status).toBe(201);
  expect(await (await fetch(url)).text()).toBe("whole");
});
