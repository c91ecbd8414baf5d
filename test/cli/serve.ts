import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { onTestFinished } from "vitest";
import { reservePort } from "../support/clusters/reserved-ports.ts";
import type { CliUnderTest } from "./cli-under-test.ts";

/** Listens on the loopback address until the test has finished. Returns the port, which refuses connections if the server closes earlier. */
export async function listen(server: Server): Promise<number> {
  const sockets: Socket[] = [];
  server.on("connection", (socket) => sockets.push(socket));
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  const port = await reservePort();
  await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve));
  return port;
}

/** Returns an HTTP server for the store, which also accepts the absolute URLs that a proxy gets. */
export function serverOf({ fetch }: Pick<CliUnderTest, "fetch">): Server {
  const serve = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const body = await buffer(request);
    const { pathname, search } = new URL(request.url!, "http://store.test");
    const result = await fetch(`http://store.test${pathname}${search}`, {
      method: request.method!,
      headers: request.headers as Record<string, string>,
      body: body.length === 0 ? null : body,
    });
    // Node would send the real time, by which the client would correct the fake clock that it shares with the store.
    response.sendDate = false;
    response.writeHead(result.status, Object.fromEntries(result.headers)).flushHeaders();
    // Without the cancellation, the timers of a watch would go on, and reach the fake clock of a later test file.
    const parts = result.body === null ? Readable.from([]) : Readable.fromWeb(result.body);
    response.on("close", () => parts.destroy());
    parts.pipe(response);
  };
  return createServer((request, response) => void serve(request, response));
}
