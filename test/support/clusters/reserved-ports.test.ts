import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { expect, test } from "vitest";
import { reservePort, reservePorts } from "./reserved-ports.ts";

/** Starts a server and stops it again. Returns its port. */
async function listenOnce(port: number): Promise<number> {
  const server = createServer().listen(port, "127.0.0.1");
  await once(server, "listening");
  const address = server.address() as AddressInfo;
  await once(server.close(), "close");
  return address.port;
}

test("A server can restart on a reserved port, which refuses connections in between", async () => {
  const port = await reservePort();
  await listenOnce(port);
  await expect(once(connect(port, "127.0.0.1"), "connect")).rejects.toThrow("ECONNREFUSED");
  expect(await listenOnce(port)).toBe(port);
});

test("No server on port 0 gets a reserved port whose own server is down", async () => {
  const ports = await reservePorts(50);
  await Promise.all(ports.map(listenOnce));
  // Without the reservation, about 6 of these servers would get one of the ports on Linux.
  for (let i = 0; i < 1000; i++) expect(ports).not.toContain(await listenOnce(0));
});
