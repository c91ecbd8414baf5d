/** The requests of the dashboard when a value is saved. */
import { expect, test } from "vitest";
import {
  contentOf,
  draftOf,
  emptyDraft,
  invalidJsonOf,
  lastRevisionOf,
  type StoredValue,
  toNewValue,
} from "../../src/ui/model/value.ts";

const stored = (text: string, more: Partial<StoredValue> = {}): StoredValue => ({
  revision: 7,
  createRevision: 1,
  version: 2,
  replaced: null,
  size: text.length,
  contentType: null,
  metadata: null,
  expires: null,
  lease: null,
  bytes: new TextEncoder().encode(text),
  isComplete: true,
  ...more,
});

test.each([
  stored("plain"),
  stored("a\r\nb\r\n"),
  stored("a\rb"),
  stored("\ufeff{}", { contentType: "application/json", metadata: '{"id":12345678901234567890}' }),
  stored("x", { expires: 1_900_000_000.5 }),
  stored("", { bytes: Uint8Array.of(0, 255) }),
])("A value that was not changed is saved as it was: %j", (value) => {
  const { bytes, contentType, metadata, expires } = toNewValue(draftOf(value));
  expect([...bytes]).toEqual([...value.bytes]);
  expect({ contentType, metadata, expires: expires ?? null }).toEqual({
    contentType: value.contentType,
    metadata: value.metadata,
    expires: value.expires,
  });
});

test("A value keeps its lease, and not the expiry that comes from it", () => {
  const { lease, expires } = toNewValue(
    draftOf(stored("x", { lease: "9", expires: 1_900_000_000 })),
  );
  expect([lease, expires]).toEqual(["9", undefined]);
});

test("The expiry can be changed or removed", () => {
  const draft = draftOf(stored("x", { expires: 1_900_000_000 }));
  expect(toNewValue({ ...draft, expiry: "none" })).not.toHaveProperty("expires");
  expect(toNewValue({ ...draft, expiry: "ttl", ttl: " 5m " })).toMatchObject({ ttl: "5m" });
});

test("A value that has expired can be saved only with another expiry", () => {
  const draft = draftOf(stored("x", { expires: 1000 }));
  expect(toNewValue(draft, 999_999)).toMatchObject({ expires: 1000 });
  expect(() => toNewValue(draft, 1_000_000)).toThrow("has expired");
  expect(toNewValue({ ...draft, expiry: "none" }, 1_000_000)).not.toHaveProperty("expires");
});

test("Text with different line ends is saved with line feeds, which the editor announces", () => {
  const draft = draftOf(stored("a\r\nb\n"));
  expect(draft.lineEnd).toBeNull();
  expect(new TextDecoder().decode(toNewValue(draft).bytes)).toBe("a\nb\n");
});

test("A value that is not loaded completely cannot be saved", () => {
  const beginning = stored("beginning", { isComplete: false, size: 9_000_000 });
  expect(() => draftOf(beginning)).toThrow("not loaded completely");
});

test("A value that is too long for the editor keeps its bytes when its attributes change", () => {
  const value = stored("x".repeat(5_000_000));
  const saved = toNewValue({ ...draftOf(value), expiry: "ttl", ttl: "1h" });
  expect([saved.bytes === value.bytes, saved.ttl]).toEqual([true, "1h"]);
});

test.each([
  ['\ufeff{\r\n"a":1}', true],
  ["a\r\nb\n", false],
  ["\0", false],
])("The file %j is saved exactly; it is edited as text: %s", (text, isText) => {
  const { bytes } = stored(text);
  const draft = { ...emptyDraft, ...contentOf(bytes) };
  expect([typeof draft.body === "string", toNewValue(draft).bytes]).toEqual([isText, bytes]);
});

test("Metadata must be JSON", () => {
  expect(() => toNewValue({ ...emptyDraft, metadata: "{by:ann}" })).toThrow("must be JSON");
  expect(toNewValue({ ...emptyDraft, metadata: " " }).metadata).toBeNull();
});

test("Earlier values begin before the deletion, and not before the last known value", () => {
  expect(lastRevisionOf(stored("x"), { type: "put", revision: 9 })).toBe(7);
  expect(lastRevisionOf(null, { type: "put", revision: 7 })).toBeNull();
  expect(lastRevisionOf(null, { type: "delete", revision: 8 })).toBe(8);
  expect(lastRevisionOf(null, { type: "expire", revision: 8 })).toBe(8);
  expect(lastRevisionOf(null, null)).toBeNull();
});

test.each([
  ["text", "application/json", "{", true],
  ["{}", "application/ld+json", "", true],
  ["{}", "application/json", Uint8Array.of(255), true],
  ['{"on":true}', null, '{"on":fals', true],
  ["true", null, "fals", true],
  ["[1]", "text/plain", "[1", true],
  ["42", "text/plain", "many", false],
  ["text", null, "{", false],
  ["{}", null, "[]", false],
])(
  "Changing %j of the type %s to %j is a mistake in JSON: %s",
  (text, contentType, body, isMistake) => {
    const draft = { ...draftOf(stored(text, { contentType })), body };
    expect(invalidJsonOf(draft) !== null).toBe(isMistake);
  },
);
