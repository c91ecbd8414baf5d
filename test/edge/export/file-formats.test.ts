/** Exports as people and programs save them. */
import { gzipSync } from "node:zlib";
import { describe, expect, test } from "vitest";
import { problemIn } from "../edge-under-test.ts";
import { StoreUnderTest, jsonIn, onRealStores, startMs } from "../store-under-test.ts";

onRealStores();

const lines = [
  '{"format":"quorumkv-export","version":1,"namespace":"shop","revision":3}',
  '{"key":"é","value":"ü🙂","content_type":"text/plain","metadata":{"n":12345678901234567890}}',
  '{"key":"b","value":"2","content_type":null,"expires":null,"lease":null}',
  '{"done":true,"count":2,"revision":3}',
];
const text = `${lines.join("\n")}\n`;

const utf16 = (content: string): Buffer => Buffer.from(content, "utf16le");

const files: Readonly<Record<string, Uint8Array>> = {
  "in UTF-8": Buffer.from(text),
  "with a byte-order mark": Buffer.from(`\uFEFF${text}`),
  "with Windows line ends": Buffer.from(text.replaceAll("\n", "\r\n")),
  "without a last line end": Buffer.from(text.trimEnd()),
  "with empty lines": Buffer.from(`\n${text.replaceAll("\n", "\n\n")} \r\n`),
  "in UTF-16": utf16(`\uFEFF${text}`),
  "in big-endian UTF-16": utf16(`\uFEFF${text}`).swap16(),
  "compressed with gzip": gzipSync(text),
  "in UTF-16 and compressed": gzipSync(utf16(`\uFEFF${text}`)),
};

/** A body that arrives in chunks of this size. */
const inChunks = (bytes: Uint8Array, size: number): ReadableStream<Uint8Array> => {
  let at = 0;
  return new ReadableStream({
    pull(controller) {
      if (at >= bytes.byteLength) controller.close();
      else controller.enqueue(Uint8Array.from(bytes.subarray(at, (at += size))));
    },
  });
};

describe.each(["/import", "/import?replace"])("%s accepts an export", (path) => {
  test.each(Object.entries(files))("%s", async (_, bytes) => {
    for (const size of [1, 7, 100_000]) {
      const store = new StoreUnderTest();
      const response = await store.send("POST", path, { body: inChunks(bytes, size) });
      expect(await jsonIn(response)).toMatchObject({ imported: 2 });
      expect(await store.valueOf("é")).toBe("ü🙂");
      const { headers } = await store.get("%C3%A9");
      expect(headers.get("KV-Metadata")).toBe('{"n":12345678901234567890}');
    }
  });
});

test.each([
  ["truncated gzip", gzipSync(text).subarray(0, 60), "damaged or incomplete"],
  [
    "gzip with a wrong checksum",
    gzipSync(text).fill(0, gzipSync(text).length - 8),
    "damaged or incomplete",
  ],
  ["another encoding", Buffer.from(text, "latin1"), "not valid UTF-8"],
  ["UTF-16 without a byte-order mark", utf16(text), "UTF-16 without a byte-order mark"],
  ["CSV without a header", Buffer.from("a,1\nb,2\n"), 'row 1: has the columns "a", "1"'],
  [
    "a list of names",
    Buffer.from('{"name":"a"}\n{"name":"b"}'),
    "line 1: key: must be of type string",
  ],
  ["a number", Buffer.from("5"), 'no column "key" or "value"'],
])("a file with %s is rejected", async (_, bytes, detail) => {
  const store = new StoreUnderTest();
  const problem = await problemIn(await store.send("POST", "/import", { body: bytes }));
  expect(problem).toMatchObject({ code: "bad_body", outcome: "not_applied" });
  expect(problem.detail).toContain(detail);
});

describe("a bulk file of Workers KV", () => {
  const send = (
    elements: unknown,
    query = "",
  ): { store: StoreUnderTest; answer: Promise<Response> } => {
    const store = new StoreUnderTest();
    const body = typeof elements === "string" ? elements : JSON.stringify(elements, null, 2);
    return { store, answer: store.send("POST", `/import${query}`, { body }) };
  };

  test("is imported with its metadata, expiry and base64", async () => {
    const { store, answer } = send([
      { key: "cart/42", value: '{"items":3}', expiration_ttl: 86400, metadata: { by: "import" } },
      { key: "logo", value: "iVBORw0KGgo=", base64: true },
      { key: "old", value: "x", expiration: startMs / 1000 - 1 },
    ]);
    expect(await jsonIn(await answer)).toMatchObject({ imported: 2, skipped: { expired: 1 } });
    const cart = await store.get("cart%2F42");
    expect(await cart.text()).toBe('{"items":3}');
    expect(cart.headers.get("KV-Metadata")).toBe('{"by":"import"}');
    expect(cart.headers.get("KV-Expires")).toBe(String(startMs / 1000 + 86400));
    const logo = Buffer.from(await (await store.get("logo")).arrayBuffer());
    expect(logo.subarray(1, 4).toString()).toBe("PNG");
  });

  test.each([
    [[{ key: "a", value: 5, base64: true }], "element 0: value: must be of type string, not 5"],
    [[{ key: "a", value: null }], "element 0: value: is null"],
    [[{ key: null, value: "1" }], "element 0: key: must be of type string, not null"],
    [[{ name: "a" }], "element 0: key: must be of type string, but is missing"],
    [[{ key: "", value: "" }], "element 0: the key is empty"],
    ['[{"key":"a","value":"x"}', "the JSON array is not valid"],
  ])("is rejected as a whole if an element is invalid", async (elements, detail) => {
    const { store, answer } = send(elements);
    expect((await problemIn(await answer)).detail).toContain(detail);
    expect(await store.revision()).toBe(0);
  });

  test("cannot replace all keys, since it has no last line", async () => {
    const { answer } = send([{ key: "a", value: "x" }], "?replace");
    expect((await problemIn(await answer)).detail).toContain("import it without replace");
  });
});
