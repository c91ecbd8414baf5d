/**
 * The checksum of stored bytes (docs/internals/replica-rules.md, V1). It is part of the stored format, so it never changes.
 * In workerd, it takes about half as long as `zlib.crc32`.
 *
 * Each checksum is stored where release 0.7 ignores it, and where that release drops it when it rewrites the data (V3). So
 * data without a checksum is valid, and no checksum is ever outdated.
 */

/** Adds a word to a 32-bit hash. The step is reversible, so another word always gives another result. */
export function mix(hash: number, word: number): number {
  const product = Math.imul(hash ^ word, 0x85ebca6b);
  return product ^ (product >>> 15);
}

/**
 * Returns 32 bits. The four lanes let the processor work on four words at once.
 *
 * @param place tells where the data belongs, so that intact data of another place does not match.
 */
export function checksumOf(data: Uint8Array, place = 0): number {
  const { length } = data;
  const view = new DataView(data.buffer, data.byteOffset, length);
  let a = 1;
  let b = 2;
  let c = 3;
  let d = 4;
  let i = 0;
  for (const end = length - 15; i < end; i += 16) {
    a = mix(a, view.getInt32(i, true));
    b = mix(b, view.getInt32(i + 4, true));
    c = mix(c, view.getInt32(i + 8, true));
    d = mix(d, view.getInt32(i + 12, true));
  }
  for (; i < length; i++) a = mix(a, data[i]!);
  return mix(mix(mix(mix(mix(mix(0, place), length), a), b), c), d) >>> 0;
}

export function checksumOfText(text: string, place = 0): number {
  let hash = mix(mix(1, place), text.length);
  for (let i = 0; i < text.length; i++) hash = mix(hash, text.charCodeAt(i));
  return hash >>> 0;
}
