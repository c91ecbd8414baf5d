import { once } from "node:events";
import { type AddressInfo, type Socket, connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { Region } from "../../src/base/regions.ts";
import type { Network } from "./network.ts";

/**
 * Opens a proxy that delays the bytes to and from a port as the network says, and returns its URL. The members of etcd
 * keep streams open, which the proxy of the torture run cannot delay. The proxy lasts as long as this process.
 *
 * @param senderOf returns the caller's region if a chunk shows it. A connection has no delay before that.
 */
export async function openTcpLink(
  network: Network,
  to: { readonly region: Region; readonly port: () => number },
  senderOf: (chunk: Buffer) => Region | undefined,
): Promise<string> {
  const server = createServer({ noDelay: true }, (caller) => {
    let from: Region | undefined;
    let target: Socket | undefined;
    const travelMs = () => (from === undefined ? 0 : network.travelMs(from, to.region));
    const [forth, back] = [delayLine(travelMs), delayLine(travelMs)];
    // Connects when the first bytes arrive, so that a refusal takes a whole round trip.
    const connectTarget = (): Socket =>
      connect({ port: to.port(), host: "127.0.0.1", noDelay: true })
        .on("data", (chunk) => back(() => caller.write(chunk)))
        .on("close", () => back(() => caller.destroySoon()))
        .on("error", ignoreError);
    caller
      .on("data", (chunk: Buffer) => {
        from = senderOf(chunk) ?? from;
        forth(() => (target ??= connectTarget()).write(chunk));
      })
      .on("close", () => forth(() => target?.destroySoon()))
      .on("error", ignoreError);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** The event `close` follows each error of a socket. */
const ignoreError = (): void => {};

/** Returns a function that runs deliveries in their order, each after its travel time, or never on a cut link. */
function delayLine(travelMs: () => number | null): (deliver: () => void) => void {
  let previous: Promise<void> = Promise.resolve();
  return (deliver) => {
    const ms = travelMs();
    if (ms !== null) previous = Promise.all([previous, sleep(ms)]).then(deliver);
  };
}
