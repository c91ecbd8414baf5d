import type { Namespaces } from "../../src/client/namespaces.ts";

export async function exportToR2(
  namespaces: Namespaces,
  name: string,
  bucket: R2Bucket,
): Promise<R2Object> {
  const upload = await bucket.createMultipartUpload(`exports/${name}.ndjson`);
  try {
    const parts: R2UploadedPart[] = [];
    for await (const part of inParts(await namespaces.export(name), 5 * 1024 * 1024))
      parts.push(await upload.uploadPart(parts.length + 1, part));
    return await upload.complete(parts);
  } catch (error) {
    await upload.abort().catch(console.error);
    throw error;
  }
}

/** R2 needs parts of equal size, except for the last. Each part overwrites the previous one in the buffer. */
async function* inParts(stream: ReadableStream<Uint8Array>, size: number) {
  const buffer = new Uint8Array(size);
  let filled = 0;
  for await (let chunk of stream) {
    while (filled + chunk.length > size) {
      buffer.set(chunk.subarray(0, size - filled), filled);
      chunk = chunk.subarray(size - filled);
      filled = 0;
      yield buffer;
    }
    buffer.set(chunk, filled);
    filled += chunk.length;
  }
  yield buffer.subarray(0, filled);
}
