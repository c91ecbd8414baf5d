/** The bodies of workerd are byte streams, which the edge reads into its own buffer. */
import { expect, test } from "vitest";
import { readChunks, readValue } from "../../../src/edge/request/body.ts";

/** Returns a request whose body has these chunks, and then fails, ends or waits. */
function requestWith(
  chunks: readonly Uint8Array<ArrayBuffer>[],
  then: "fails" | "ends" | "waits",
  length?: number,
) {
  const seen = { isCancelled: false, bufferBytes: 0 };
  const left = chunks.map((chunk) => chunk.slice());
  const body = new ReadableStream({
    type: "bytes",
    pull(controller) {
      seen.bufferBytes = controller.byobRequest!.view!.byteLength;
      const chunk = left.shift();
      if (chunk !== undefined) controller.enqueue(chunk);
      else if (then === "fails") controller.error(new Error("Network connection lost."));
      else if (then === "ends") {
        controller.close();
        controller.byobRequest!.respond(0);
      }
    },
    cancel: () => void (seen.isCancelled = true),
  });
  const headers = length === undefined ? {} : { "Content-Length": String(length) };
  const init = { method: "PUT", body, headers, duplex: "half" };
  return { request: new Request("https://kv.example", init), seen };
}

const chunks = [3, 300_000, 1].map((size, i) => new Uint8Array(size).fill(i + 1));

test.each([undefined, 1, 300_004])(
  "With the Content-Length %s, later chunks do not overwrite earlier ones",
  async (length) => {
    const value = await readValue(requestWith(chunks, "ends", length).request);
    expect(Buffer.concat(chunks).equals(value)).toBe(true);
  },
);

test("A body that fails is an error", async () => {
  await expect(readValue(requestWith(chunks, "fails").request)).rejects.toThrow(
    "the body ended early (Network connection lost.)",
  );
});

test("A body that ends before its Content-Length is an error", async () => {
  await expect(readValue(requestWith(chunks, "ends", 300_005).request)).rejects.toThrow(
    "after 300004 of the 300005 bytes",
  );
});

test("A chunk is passed on before the buffer is full, and leaving the body cancels it", async () => {
  const { request, seen } = requestWith(chunks.slice(0, 1), "waits");
  const reading = readChunks(request);
  expect((await reading.next()).value).toEqual(chunks[0]);
  await reading.return(undefined);
  expect(seen.isCancelled).toBe(true);
});

test.each([
  [3, 4096],
  [10_000_000, 262_144],
])("A body of %d bytes gets a buffer of %d", async (length, bufferBytes) => {
  const { request, seen } = requestWith(chunks.slice(0, 1), "waits", length);
  await readChunks(request).next();
  expect(seen.bufferBytes).toBe(bufferBytes);
});
