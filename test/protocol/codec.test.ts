import { expect, test } from "vitest";
import { toBorrowedBytes, toBytes } from "../../src/protocol/codec.ts";

const mebibyte = 1024 * 1024;
const keptBuffer = (): ArrayBufferLike => toBorrowedBytes(null).buffer;

test.each([0.9, 1.1, 2, 2.1, 9])(
  "After a body of %d MiB, at most 2.1 MiB stay in memory",
  (size) => {
    toBytes(new Uint8Array(size * mebibyte));
    expect(keptBuffer().byteLength).toBeLessThan(2.1 * mebibyte);
  },
);

test("Bodies with four parts of a large value reuse one buffer, which their bytes do not share", () => {
  const parts = Array.from({ length: 4 }, () => ({ data: new Uint8Array(mebibyte / 2) }));
  toBytes(parts);
  const buffer = keptBuffer();
  const bytes = toBytes(parts);
  expect(keptBuffer() === buffer).toBe(true);
  expect(bytes.buffer.byteLength).toBe(bytes.byteLength);
});
