import { pause } from "../../base/deadline.ts";
import type { Group } from "../../routing/group.ts";

/**
 * The pauses in which a closed connection fails after the first byte is sent, in ms. Until then a
 * connection that the client has closed looks like one on which the client has finished its
 * request. On a busy machine, a single pause can end before the runtime looks at its connections.
 */
const disconnectDetectionMs = [5, 5, 5, 5];

/**
 * Returns a body that is sent in two pieces, the first of which shows whether the client is still
 * connected. Calls `onUndelivered` if it is not.
 *
 * @param client aborts when the client disconnects, if the platform notices.
 */
export function deliveryCheckedBody(
  text: string,
  group: Group,
  client: AbortSignal,
  onUndelivered: () => Promise<unknown>,
): ReadableStream<Uint8Array> {
  const bytes = new TextEncoder().encode(text);
  const { readable, writable } = fixedLengthStream(bytes.byteLength);
  const writer = writable.getWriter();
  const send = async (): Promise<void> => {
    await writer.write(bytes.subarray(0, 1));
    for (const ms of disconnectDetectionMs) await pause(ms, client);
    client.throwIfAborted();
    await writer.write(bytes.subarray(1));
    await writer.close();
  };
  group.request.waitUntil(send().catch(onUndelivered));
  return readable;
}

/** The platform sends a Content-Length only for streams of this type. */
const fixedLengthStream = (size: number): TransformStream<Uint8Array, Uint8Array> =>
  "FixedLengthStream" in globalThis ? new FixedLengthStream(size) : new TransformStream();
