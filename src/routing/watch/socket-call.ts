import { type ReplicaPath, watchRequestHeader } from "../../protocol/replica-call.ts";
import { Deadline } from "../../base/deadline.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import type { Priority } from "../calls/connections.ts";
import { fetchFrom } from "../calls/transport.ts";

/** The time in which a replica must accept a socket, in ms. */
export const socketTimeoutMs = 2000;

interface SocketCall {
  readonly id: string;
  readonly path: ReplicaPath;
  /** Goes in a header, since the call has no body. */
  readonly request: string;
  readonly priority: Priority;
}

/** Asks a replica for a WebSocket. The response has one if its status is 101. */
export function requestSocket(
  group: ReplicaGroupClient,
  { id, path, request, priority }: SocketCall,
): Promise<Response> {
  const headers = { Upgrade: "websocket", [watchRequestHeader]: request };
  return new Deadline(socketTimeoutMs).during((signal, abort) =>
    group.request.connections.use({ signal, abort }, priority, () =>
      fetchFrom(group, id, { path, method: "GET", headers, signal }),
    ),
  );
}
