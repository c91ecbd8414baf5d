/** Lets the caller of a replica see whether a large response is still arriving (docs/internals/edge-rules.md, W6). */

/** The size of a large body in bytes. The platform sends no Content-Length between objects. */
export const bodyBytesHeader = "KV-Body-Bytes";

/** A larger body has the header, and its progress is reported in steps of this size. */
export const bodyStepBytes = 32 * 1024;

/** The most bytes of one read. Each read takes CPU time, and returns what has arrived. */
const maxReadBytes = 256 * 1024;

/** Reads a body. For a large one, calls `onProgress` at once and after each step. */
export function readBody(response: Response, onProgress: () => void): Promise<ArrayBuffer> {
  const size = Number(response.headers.get(bodyBytesHeader));
  return size > 0 ? readSteps(response, size, onProgress) : response.arrayBuffer();
}

async function readSteps(
  { body }: Response,
  size: number,
  onProgress: () => void,
): Promise<ArrayBuffer> {
  const reader = body!.getReader({ mode: "byob" });
  const bytes = new Uint8Array(size);
  let buffer = new ArrayBuffer(Math.min(size, maxReadBytes));
  for (let length = 0, reported = 0; ;) {
    if (length >= reported) {
      onProgress();
      reported = length + bodyStepBytes;
    }
    const { done, value } = await reader.read(new Uint8Array(buffer));
    if (done && length === size) return bytes.buffer;
    if (done) throw new Error("the body has ended early");
    bytes.set(value, length);
    length += value.byteLength;
    // The read has detached the old one.
    ({ buffer } = value);
  }
}
