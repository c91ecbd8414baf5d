/** The reason why a WebSocket closes, with a code of RFC 6455, 7.4.1, or the registry that it defines. */
export interface Closing {
  readonly code: number;
  readonly reason: string;
}

/**
 * Returns a socket with the messages of a replica's socket. The edge cannot close a socket that it has passed on as it is.
 *
 * @param untilEnd resolves when the edge must close both. Its signal aborts when either side has closed.
 */
export function relaySocket(
  replica: WebSocket,
  untilEnd: (streamEnd: AbortSignal) => Promise<Closing>,
): WebSocket {
  const { 0: client, 1: server } = new WebSocketPair();
  const streamEnd = new AbortController();
  for (const [from, to] of [
    [server, replica],
    [replica, server],
  ] as const) {
    from.accept();
    from.addEventListener("message", ({ data }) => {
      // The other side may have begun to close.
      if (to.readyState === WebSocket.OPEN) to.send(data as string | ArrayBuffer);
    });
    from.addEventListener("close", ({ code, reason }) => {
      streamEnd.abort();
      close(to, code, reason);
    });
    from.addEventListener("error", () => {
      streamEnd.abort();
      close(to, 1011, "the connection was lost");
    });
  }
  void untilEnd(streamEnd.signal).then(({ code, reason }) => {
    close(server, code, reason);
    close(replica, 1000, "");
  });
  return client;
}

/** Closes a socket. 1005 and 1006 stand for a missing code, and must not be sent. */
export function close(socket: WebSocket, code: number, reason: string): void {
  const isReserved = code === 1005 || code === 1006;
  if (socket.readyState === WebSocket.OPEN) socket.close(isReserved ? 1000 : code, reason);
}
