/** `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`. All servers are local, and the host names resolve to them. */
import dns from "node:dns";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Duplex } from "node:stream";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { onRealStores } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";
import { listen, serverOf } from "../serve.ts";

onRealStores();

beforeEach(() => {
  const found = [{ address: "127.0.0.1", family: 4 }];
  const lookup = (_: string, _options: object, callback: (...result: unknown[]) => void) =>
    process.nextTick(callback, null, found);
  const mock = vi.spyOn(dns, "lookup").mockImplementation(lookup as typeof dns.lookup);
  return () => mock.mockRestore();
});

const credentials = "ann:s%40cret";
const authorization = `Basic ${btoa("ann:s@cret")}`;

/** A proxy for HTTP that serves the store itself. */
async function startProxy(cli: CliUnderTest) {
  const requests: IncomingMessage[] = [];
  const port = await listen(serverOf(cli).on("request", (request) => requests.push(request)));
  return { address: `127.0.0.1:${port}`, requests };
}

const noDirectRequests = () => Promise.reject(new Error("sent directly"));

test.each([
  ["HTTP_PROXY", "http://"],
  ["http_proxy", ""],
])("%s carries writes and reads, with its credentials", async (variable, scheme) => {
  const cli = new CliUnderTest();
  const { address, requests } = await startProxy(cli);
  const env = { http_proxy: "", [variable]: `${scheme}${credentials}@${address}` };
  await cli.output(["put", "a", "1"], { env, fetch: noDirectRequests });
  expect(await cli.output(["get", "a"], { env, fetch: noDirectRequests })).toBe("1");
  expect(requests.map(({ url, headers }) => [url, headers["proxy-authorization"]])).toEqual(
    Array(2).fill([expect.stringMatching(/^http:\/\/store\.test\/v1\//), authorization]),
  );
});

test("a watch passes the proxy", async () => {
  const cli = new CliUnderTest();
  const { address } = await startProxy(cli);
  await cli.output(["put", "a", "1"]);
  const onOutput = () => {
    throw new Error("enough");
  };
  const surroundings = { env: { HTTP_PROXY: address }, fetch: noDirectRequests, onOutput };
  expect((await cli.run(["watch", "a", "--from", "0"], surroundings)).stdout).toBe(
    "1\tput\ta\t1\n",
  );
});

test.each(["NO_PROXY", "no_proxy"])("%s exempts a domain", async (variable) => {
  const cli = new CliUnderTest();
  const proxy = await startProxy(cli);
  const store = serverOf(cli);
  const env = {
    QUORUMKV_URL: `http://kv.store.test:${await listen(store)}`,
    HTTP_PROXY: proxy.address,
    [variable]: "other.test, store.test",
  };
  await cli.output(["put", "a", "1"], { env, fetch });
  store.close();
  const { stderr } = await cli.run(["get", "a"], { env, fetch });
  expect(stderr).toBe(`quorumkv: cannot connect to ${env.QUORUMKV_URL}: nothing listens there\n`);
  expect(proxy.requests).toEqual([]);
});

test.each(["localhost", "shop.localhost", "127.0.0.1", "[::1]"])(
  "a store on %s is reached directly",
  async (host) => {
    const cli = new CliUnderTest();
    const { address, requests } = await startProxy(cli);
    const env = { QUORUMKV_URL: `http://${host}:8787`, HTTP_PROXY: address, NO_PROXY: "" };
    await cli.output(["put", "a", "1"], { env });
    expect(requests).toEqual([]);
  },
);

/** A proxy for HTTPS. Returns the targets and credentials of its CONNECT requests. */
async function startTunnels(respond: (socket: Duplex) => void) {
  const requests: unknown[] = [];
  const server = createServer((_, response) => response.writeHead(407).end());
  server.on("connect", ({ url, headers }, socket) => {
    requests.push([url, headers["proxy-authorization"]]);
    respond(socket);
  });
  return { server, address: `127.0.0.1:${await listen(server)}`, requests };
}

const refuse = (socket: Duplex) => socket.end("HTTP/1.1 407 Log in\r\n\r\n");

test.each([
  ["HTTPS_PROXY", "refuses", refuse, "responded with 407 Proxy Authentication Required"],
  ["https_proxy", "hangs up", (socket: Duplex) => socket.end(), "failed: other side closed"],
  ["HTTPS_PROXY", "is down", null, "failed: nothing listens there"],
  ["HTTP_PROXY", "refuses", refuse, "responded with 407 Proxy Authentication Required"],
  ["HTTP_PROXY", "is down", null, "failed: nothing listens there"],
])("a proxy in %s that %s is named without its password", async (variable, _, respond, reason) => {
  const { server, address, requests } = await startTunnels(respond ?? refuse);
  if (respond === null) server.close();
  const url = variable === "HTTP_PROXY" ? "http://store.test" : "https://store.test";
  const env = { QUORUMKV_URL: url, [variable]: `http://${credentials}@${address}` };
  expect(await new CliUnderTest().run(["put", "a", "1"], { env })).toMatchObject({
    code: 1,
    stderr: `quorumkv: cannot connect to ${url}: the proxy http://${address} (${variable}) ${reason}\n`,
  });
  const hasTunnel = respond !== null && variable !== "HTTP_PROXY";
  expect(requests).toEqual(hasTunnel ? [["store.test:443", authorization]] : []);
});

test("migrate reaches Cloudflare through the proxy", async () => {
  const { address, requests } = await startTunnels(refuse);
  const env = {
    HTTPS_PROXY: address,
    CLOUDFLARE_API_BASE_URL: "https://api.test/client/v4",
    CLOUDFLARE_ACCOUNT_ID: "account",
    CLOUDFLARE_API_TOKEN: "token",
  };
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-cli-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const args = ["migrate", "--from-kv", "old", "--state", join(folder, "state.json")];
  const { stderr } = await new CliUnderTest().run(args, { env });
  expect(stderr).toContain(`the proxy http://${address} (HTTPS_PROXY) responded with 407`);
  expect(requests).toEqual([["api.test:443", undefined]]);
});

test.each(["http://ann:12#secret@proxy.test", "http://ann:secret/@proxy.test", "ftp://proxy.test"])(
  "the proxy URL %s is rejected, and not printed",
  async (HTTP_PROXY) => {
    const { code, stderr } = await new CliUnderTest().run(["ls"], { env: { HTTP_PROXY } });
    expect([code, stderr]).toEqual([1, expect.stringContaining("HTTP_PROXY must be a URL like")]);
    expect(stderr).not.toMatch(/ann:|secret/);
  },
);

test.each(["*", "other.test,.store.test"])(
  "NO_PROXY=%s also exempts a store from a SOCKS proxy",
  async (NO_PROXY) => {
    const cli = new CliUnderTest();
    const env = {
      QUORUMKV_URL: `http://kv.store.test:${await listen(serverOf(cli))}`,
      HTTP_PROXY: `socks5://${(await startProxy(cli)).address}`,
    };
    await cli.output(["put", "a", "1"], { env: { ...env, NO_PROXY }, fetch });
    const refused = await cli.run(["get", "a"], { env: { ...env, NO_PROXY: "other.test" }, fetch });
    expect(refused).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/HTTP_PROXY must be a URL like .* add its name to NO_PROXY/),
    });
  },
);
