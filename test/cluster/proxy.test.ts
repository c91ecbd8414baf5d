/** The server in front of a local cluster. */
import { Agent, createServer, type IncomingMessage, request } from "node:http";
import { type AddressInfo, connect, type LookupFunction, type Server, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { Agent as FetchAgent } from "undici";
import { afterEach, expect, test, vi } from "vitest";
import { createProxy } from "../../src/cluster/proxy.ts";
import { refuseBrowser } from "../../src/cluster/worker/browser-hosts.ts";

const servers: Server[] = [];

afterEach(() => {
  for (const server of servers.splice(0)) server.close();
  vi.useRealTimers();
});

async function listen(server: Server): Promise<number> {
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return (server.address() as AddressInfo).port;
}

/** Starts a server that returns what it receives, with a proxy in front. */
async function startBehindProxy() {
  const upstream = createServer((received, response) => {
    void text(received).then((body) => {
      response.writeHead(received.url === "/missing" ? 404 : 200, {
        // Keeps Node.js from announcing its timeout, as workerd does not.
        Connection: "keep-alive",
        "X-Url": received.url,
        "X-Encoding": received.headers["accept-encoding"],
        "Content-Length": Buffer.byteLength(body),
      });
      response.end(body);
    });
  });
  const connections: Socket[] = [];
  upstream.on("connection", (socket) => connections.push(socket));
  return { port: await listen(createProxy(listen(upstream))), upstream, connections };
}

interface Answer {
  readonly message: IncomingMessage;
  readonly body: string;
  /** The client's port, which identifies the connection. */
  readonly localPort: number | undefined;
}

const send = (
  port: number,
  path: string,
  agent: Agent,
  method = "GET",
  body = "",
): Promise<Answer> =>
  new Promise((resolve, reject) => {
    const headers = { "Accept-Encoding": "gzip", "Content-Length": Buffer.byteLength(body) };
    const sent = request({ host: "127.0.0.1", port, path, method, agent, headers });
    sent.on("error", reject);
    sent.on("response", (message) => {
      const { localPort } = message.socket;
      text(message).then((received) => resolve({ message, localPort, body: received }), reject);
    });
    sent.end(body);
  });

test("requests and responses are forwarded unchanged", async () => {
  const { port } = await startBehindProxy();
  const agent = new Agent({ keepAlive: true });
  const path = "/v1/ns/a/keys/a//b%2Fc?ttl=%31";
  const { message, body } = await send(port, path, agent, "PUT", "x".repeat(300_000));
  expect(message.headers).toMatchObject({
    "x-url": path,
    "x-encoding": "gzip",
    "content-length": "300000",
  });
  expect(body).toHaveLength(300_000);
  const head = await send(port, "/missing", agent, "HEAD");
  expect([head.message.statusCode, head.message.headers["content-length"]]).toEqual([404, "0"]);
  agent.destroy();
});

test("a connection outlives the idle connections of workerd", async () => {
  const { port, upstream, connections } = await startBehindProxy();
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  const { localPort } = await send(port, "/", agent);
  for (const method of ["HEAD", "PUT", "GET"]) {
    upstream.closeIdleConnections();
    // The proxy notices it in the next turns of the event loop.
    await sleep(20);
    expect((await send(port, "/", agent, method)).localPort).toBe(localPort);
  }
  expect(connections).toHaveLength(4);
  agent.destroy();
});

test("a request after a pause uses no connection that workerd may be closing", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  const { port, connections } = await startBehindProxy();
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  const { localPort } = await send(port, "/", agent);
  vi.setSystemTime(Date.now() + 9000);
  await send(port, "/", agent);
  expect(connections).toHaveLength(1);
  vi.setSystemTime(Date.now() + 11_000);
  expect((await send(port, "/", agent)).localPort).toBe(localPort);
  expect(connections).toHaveLength(2);
  agent.destroy();
});

test.each(["HTTP/1.0", "HTTP/1.1\r\nHost: a\r\nConnection: close"])(
  "a client that does not want to keep its connection sees its end: %j",
  async (version) => {
    const port = await listen(
      createProxy(listen(createServer((_, response) => response.end("x")))),
    );
    const client = connect(port, "127.0.0.1");
    client.write(`GET / ${version}\r\n\r\n`);
    expect(await text(client)).toMatch(/^HTTP\/1\.1 200 [^]*x/);
  },
);

test("a client that disconnects ends its request at workerd", async () => {
  const aborted = Promise.withResolvers<void>();
  const received = Promise.withResolvers<void>();
  const upstream = createServer((_, response) => {
    response.on("close", aborted.resolve);
    response.write("first");
    received.resolve();
  });
  const port = await listen(createProxy(listen(upstream)));
  const sent = request({ host: "127.0.0.1", port }, (message) => message.resume());
  sent.on("error", () => {});
  sent.end();
  await received.promise;
  sent.destroy();
  await aborted.promise;
});

test("a connection is closed if workerd does not respond to its request", async () => {
  const upstream = createServer((received) => received.socket.destroy());
  const port = await listen(createProxy(listen(upstream)));
  await expect(send(port, "/", new Agent())).rejects.toThrow(/socket hang up|ECONNRESET/);
});

test("a WebSocket is forwarded in both directions", async () => {
  const upstream = createServer();
  upstream.on("upgrade", (received, socket) => {
    socket.write(`HTTP/1.1 101 Switching Protocols\r\nUpgrade: ${received.headers.upgrade}\r\n`);
    socket.write("Connection: Upgrade\r\n\r\n");
    socket.on("error", () => {});
    socket.pipe(socket);
  });
  const port = await listen(createProxy(listen(upstream)));
  const headers = { Connection: "Upgrade", Upgrade: "websocket" };
  const sent = request({ host: "127.0.0.1", port, headers });
  const echoed = new Promise<string>((resolve) => {
    sent.on("upgrade", (_, socket) => {
      socket.on("data", (data: Buffer) => {
        resolve(data.toString());
        socket.destroy();
      });
      socket.write("hello");
    });
  });
  sent.end();
  expect(await echoed).toBe("hello");
});

test("Node's fetch is served under any host name, but not a page that sends the same headers", async () => {
  using _ = vi.spyOn(console, "warn").mockReturnValue();
  const upstream = createServer(({ headers }, response) => {
    const received = new Request(`http://${headers.host}/`, { headers: headers as never });
    response.writeHead(refuseBrowser(received, "")?.status ?? 200, { "Content-Length": 0 }).end();
  });
  const port = await listen(createProxy(listen(upstream)));
  const lookup: LookupFunction = (_host, _options, done) =>
    done(null, [{ address: "127.0.0.1", family: 4 }]);
  const dispatcher = new FetchAgent({ connect: { lookup } });
  for (const method of ["GET", "PUT", "GET"]) {
    const response = await fetch(`http://kv.test:${port}/`, { method, dispatcher } as RequestInit);
    expect(response.status).toBe(200);
  }
  const translated = { headers: { "Accept-Language": "de" }, dispatcher } as RequestInit;
  expect.soft((await fetch(`http://kv.test:${port}/`, translated)).status).toBe(200);
  await dispatcher.destroy();

  const chosen = "user-agent: node\r\naccept-language: *\r\naccept: */*";
  const headers = `Host: kv.test\r\n${chosen}\r\nAccept-Encoding: gzip, deflate\r\nConnection: close`;
  // The proxy of a development server passes the names on in lower case.
  for (const sent of [headers, headers.toLowerCase()]) {
    const page = connect(port, "127.0.0.1");
    page.write(`GET / HTTP/1.1\r\n${sent}\r\n\r\n`);
    expect(await text(page)).toMatch(/^HTTP\/1.1 403/);
  }
});
