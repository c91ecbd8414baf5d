/** A proxy that redirects, with the `fetch` of Node. */
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { Connection } from "../../src/client/connection.ts";
import { QuorumKV } from "../../src/client/index.ts";
import { ClientUnderTest } from "./client-under-test.ts";

/** Redirects all paths below `/old` with a status: to the store, or to another path. */
async function startProxy(status: number, target?: string) {
  const client = new ClientUnderTest();
  const serve = async (request: IncomingMessage, response: ServerResponse) => {
    const { method = "", url = "" } = request;
    const body = await buffer(request);
    if (url.startsWith("/old"))
      return response.writeHead(status, { Location: target ?? url.slice(4) }).end();
    if (url.startsWith("/login")) return response.end("Sign in");
    const result = await client.fetch(`http://store.test${url}`, {
      method,
      ...(body.length > 0 && { body }),
    });
    return response.writeHead(result.status, [...result.headers].flat()).end(await result.text());
  };
  const server = createServer((request, response) => void serve(request, response));
  server.listen(0, "127.0.0.1");
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, "listening");
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const options = { url: `${origin}/old`, namespace: client.store.namespace, retryMs: 0 };
  return { origin, options, kv: new QuorumKV(options), direct: client.kv };
}

test("A redirect that keeps the method leads to the store", async () => {
  const { kv } = await startProxy(308);
  await kv.put("a", "1");
  expect(await kv.put("a", "2")).toMatchObject({ created: false });
  expect(await kv.increment("a")).toBe(3);
  expect([await kv.get("a"), await kv.get(["a"])]).toEqual(["3", new Map([["a", "3"]])]);
  expect((await kv.txn().get("a").commit()).succeeded).toBe(true);
  expect(await kv.deletePrefix("", { all: true })).toBe(1);
});

test("A write that a redirect turns into a read has not succeeded", async () => {
  const { kv, direct, options } = await startProxy(303);
  await direct.put("a", "1");
  const connection = new Connection(options, options.namespace);
  for (const write of [
    () => kv.put("a", "2"),
    () => kv.delete("a"),
    () => kv.deletePrefix("", { all: true }),
    () => connection.send({ method: "POST", path: "/cluster/members", isWrite: true }),
  ]) {
    await expect(write(), String(write)).rejects.toMatchObject({
      code: "bad_response",
      outcome: "unknown",
    });
  }
  expect(await kv.get("a")).toBe("1");
});

test("An error of the store names the redirect that has led to it", async () => {
  const { kv, origin, options } = await startProxy(301);
  const target = `${origin}/v1/ns/${options.namespace}/txn`;
  await expect(kv.increment("a")).rejects.toMatchObject({
    status: 405,
    message: expect.stringContaining(`(from ${target} after a redirect, which can `),
  });
});

test("The error names the target of a redirect that fetch has not followed", async () => {
  const { origin, options } = await startProxy(301, "/login?ticket=secret");
  const manual = (url: string, init?: RequestInit) => fetch(url, { ...init, redirect: "manual" });
  await expect(new QuorumKV({ ...options, fetch: manual }).get("a")).rejects.toThrow(
    new RegExp(`: 301  \\(from ${origin}/old\\); it is a redirect to /login$`),
  );
});

test("The error names the address after a redirect, without its query", async () => {
  const { kv, origin } = await startProxy(302, "/login?ticket=secret");
  await expect(kv.get("a")).rejects.toThrow(
    new RegExp(`: 200 Sign in \\(from ${origin}/login after a redirect\\)$`),
  );
});
