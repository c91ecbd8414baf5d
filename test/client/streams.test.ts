/** Values as streams, from a real connection. */
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, onTestFinished, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

test("A stream can be read long after the call, when its response could be garbage", async () => {
  const value = "x".repeat(500_000);
  const server = createServer((_request, response) => {
    response.writeHead(200, { "KV-Revision": "1" }).end(value);
  }).listen(0, "127.0.0.1");
  await new Promise((resolve) => server.once("listening", resolve));
  const kv = new QuorumKV(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const stream = await kv.get("a", "stream");
  for (let i = 0; i < 5; i++) {
    // Node notices the loss of an object in a later task.
    await new Promise((resolve) => setTimeout(resolve, 20));
    collectGarbage();
  }
  expect(await new Response(stream).text()).toBe(value);
  server.closeAllConnections();
  server.close();
});

test("A stalled stream keeps the signal of its call, which only a timer may refer to", async () => {
  const server = createServer((_request, response) => {
    response.writeHead(200, { "KV-Revision": "1", "Content-Length": "10" }).write("half");
  }).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close().closeAllConnections());
  await new Promise((resolve) => server.once("listening", resolve));
  const kv = new QuorumKV(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  // A short timeout could end before the response on a slow machine.
  const signal = new WeakRef(AbortSignal.timeout(3_600_000));
  const stream = await kv.get("a", { type: "stream", signal: signal.deref() });
  for (let i = 0; i < 2; i++) {
    await new Promise((resolve) => setTimeout(resolve, 20));
    collectGarbage();
  }
  expect(signal.deref()).toBeDefined();
  await stream!.cancel();
});
