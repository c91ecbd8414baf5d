/**
 * Ports for servers that cannot listen on port 0, because their address is needed before they start or must survive a restart.
 *
 * A port that is only found free can go to a concurrent test before the server listens, or while the server is down. So this
 * process keeps an idle connection on each port. The kernel then gives the port to no `listen(0)` and to no outgoing connection.
 * A server that names the port can still listen on it with SO_REUSEADDR, which Node, workerd and Go set by default.
 */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

/** Reserves a port of 127.0.0.1 until this process exits. While no server listens on it, connections are refused. */
export async function reservePort(): Promise<number> {
  const listener = createServer().listen(0, "127.0.0.1");
  await once(listener, "listening");
  const { port } = listener.address() as AddressInfo;
  const client = connect(port, "127.0.0.1");
  const [[accepted]] = await Promise.all([once(listener, "connection"), once(client, "connect")]);
  client.unref();
  (accepted as Socket).unref();
  listener.close();
  return port;
}

export const reservePorts = (count: number): Promise<number[]> =>
  Promise.all(Array.from({ length: count }, reservePort));
