import { describe, expect, test } from "vitest";
import type { Command } from "../../../src/kv/command.ts";
import { Hasher } from "../../../src/kv/hash/hasher.ts";
import { dedupWindowSize } from "../../../src/kv/dedup/dedup-window.ts";
import { StateMachineHarness, utf8 } from "../../support/kv/state-machine-harness.ts";

const put: Command = {
  type: "put",
  requestId: "1",
  floor: 0,
  key: "k",
  value: utf8("v"),
  contentType: "a/b",
};
const history: readonly Command[] = [put, { type: "delete", requestId: "2", floor: 0, key: "k" }];

function hashAfter(commands: readonly Command[], restartAfter = -1): string {
  const harness = new StateMachineHarness();
  commands.forEach((command, i) => {
    harness.apply(command);
    if (i === restartAfter) harness.restart();
  });
  return harness.state.hash;
}

/** Each pair must have different hashes. */
const histories: Record<string, readonly Command[]> = {
  nothing: [],
  "a put": [put],
  "another value": [{ ...put, value: utf8("w") }],
  "an empty value": [{ ...put, value: utf8("") }],
  "a value that ends in a zero byte": [{ ...put, value: utf8("v\0") }],
  "another key": [{ ...put, key: "l" }],
  "another request": [{ ...put, requestId: "2" }],
  "another content type": [{ ...put, contentType: "a/c" }],
  "an empty content type": [{ ...put, contentType: "" }],
  "no content type": [{ ...put, contentType: null }],
  "the same text split between fields elsewhere": [{ ...put, requestId: "1k", key: "" }],
  "a delete of an absent key": [{ type: "delete", requestId: "1", floor: 0, key: "k" }],
  "a put and a delete": history,
  "the delete before the put": history.toReversed(),
  "two puts": [put, { ...put, requestId: "2" }],
  "the two puts in reverse order": [{ ...put, requestId: "2" }, put],
};

test("Different commands result in different state hashes", () => {
  const seen = new Map<string, string>();
  for (const [name, commands] of Object.entries(histories)) {
    const hash = hashAfter(commands);
    expect(hash).toMatch(/^2\.[0-9a-f]{16}$/);
    expect(seen.get(hash), `the same hash as ${name}`).toBeUndefined();
    seen.set(hash, name);
  }
});

describe.each(Object.entries(histories))(
  "Equal commands result in equal state hashes: %s",
  (_, commands) => {
    test("however they are split into entries", () => {
      const harness = new StateMachineHarness();
      harness.apply(...commands);
      harness.apply();
      expect(harness.state.hash).toBe(hashAfter(commands));
    });

    test("after a restart between them", () => {
      expect(hashAfter(commands, 0)).toBe(hashAfter(commands));
    });
  },
);

test("Duplicates and expired requests do not change the state hash", () => {
  const harness = new StateMachineHarness();
  harness.fill(dedupWindowSize + 2);
  const { hash } = harness.state;
  expect(harness.run("delete a #1")).toBe("nothing to delete r0");
  const { hash: afterDelete } = harness.state;
  expect(afterDelete).not.toBe(hash);
  expect(harness.run("delete a #1")).toBe("nothing to delete r0");
  expect(harness.run("put a x #2 >1")).toBe("expired");
  expect(harness.state.hash).toBe(afterDelete);
});

test("A hasher continues from the text of another one", () => {
  const whole = new Hasher();
  let text = new Hasher().toString();
  for (const value of [0, 1, -1, 2 ** 31, 2 ** 32 + 1, Number.MAX_SAFE_INTEGER]) {
    whole.updateNumber(value).updateString(`text ${value} 🙂`);
    text = new Hasher(text).updateNumber(value).updateString(`text ${value} 🙂`).toString();
    expect(text).toBe(whole.toString());
  }
});

test("Numbers that differ only above 32 bits have different hashes", () => {
  const hashes = [1, 2 ** 32 + 1, 2 ** 40 + 1].map((n) => new Hasher().updateNumber(n).toString());
  expect(new Set(hashes).size).toBe(3);
});

test("Flipping any single bit of a long value changes the hash", () => {
  const value = new Uint8Array(4096);
  const hashes = new Set([new Hasher().updateBytes(value).toString()]);
  for (let bit = 0; bit < 8 * value.length; bit += 37) {
    value[bit >> 3]! ^= 1 << (bit & 7);
    hashes.add(new Hasher().updateBytes(value).toString());
    value[bit >> 3]! ^= 1 << (bit & 7);
  }
  expect(hashes.size).toBe(1 + Math.ceil((8 * value.length) / 37));
});
