import { hash } from "node:crypto";
import { expect, test } from "vitest";
import { toLockName } from "../../src/protocol/lock-names.ts";

// Stored lease ids contain these names.
test.each(["", "job", 'ü/"😀\\\n', "é".repeat(1024)])(
  "The name of a lock is half the SHA-256 of its key in JSON (%#)",
  (key) => {
    const digest = hash("sha256", JSON.stringify(key), "buffer");
    expect(toLockName(key)).toBe(digest.subarray(0, 16).toString("base64url"));
  },
);
