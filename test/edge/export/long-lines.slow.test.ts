/** Exports with values that are too large to hold in memory. */
import { describe, expect, test } from "vitest";
import { LongLineReader } from "../../../src/edge/export/long-line.ts";
import { problemIn } from "../edge-under-test.ts";
import { StoreUnderTest, jsonIn, onRealStores } from "../store-under-test.ts";
import { streamOf } from "../../support/stream.ts";

onRealStores();

/** The most bytes of a file that an import may hold. An isolate has 128 MB for all its requests. */
const maxHeldBytes = 4 * 1024 * 1024;

describe.each(["", "?replace"])("an import%s", (query) => {
  test.each(["value_b64", "value"])("holds only a part of a large %s", async (field) => {
    const store = new StoreUnderTest();
    const size = 3 * maxHeldBytes;
    const isText = field === "value";
    const chunk = isText ? "abcdefgh".repeat(8192) : "QUJD".repeat(16384);
    const [begin, end] = [`{"key":"a","${field}":"`, '"}\n{"done":true,"count":1,"revision":1}\n'];
    const chars = isText ? size : (size / 3) * 4 - (((size / 3) * 4) % 4);
    let sent = 0;
    let mostHeld = 0;
    const encoder = new TextEncoder();
    const body = new ReadableStream<Uint8Array>(
      {
        start(controller) {
          const header = '{"format":"quorumkv-export","version":1,"namespace":"a","revision":1}';
          controller.enqueue(encoder.encode(`${header}\n${begin}`));
        },
        pull(controller) {
          // Parts are counted once they are stored.
          const stored = store.store.storage.state.uploads.stagingUsage().bytes;
          mostHeld = Math.max(mostHeld, sent - (isText ? stored : (stored / 3) * 4));
          const next = chunk.slice(0, Math.min(chunk.length, chars - sent));
          sent += next.length;
          controller.enqueue(encoder.encode(next === "" ? end : next));
          if (next === "") controller.close();
        },
      },
      { highWaterMark: 0 },
    );
    const response = await store.send("POST", `/import${query}`, { body });
    expect(await jsonIn(response)).toMatchObject({ imported: 1 });
    expect(mostHeld).toBeGreaterThan(0);
    expect(mostHeld).toBeLessThan(maxHeldBytes);
    const value = await (await store.get("a")).text();
    expect([value.length, value.slice(0, 3)]).toEqual([
      isText ? size : (chars / 4) * 3,
      isText ? "abc" : "ABC",
    ]);
  });
});

test.each([
  ['"value_b64":"QUJD', "value_b64: must be base64"],
  ['"metadata":"QUJD', "has more than 65536 characters besides its value"],
  ['"value":"x","value_b64":"QUJD', "has more than one value"],
])("a long line with %s… is rejected if it is invalid", async (begin, detail) => {
  const store = new StoreUnderTest();
  const body = `{"key":"a",${begin}${"QUJD".repeat(600_000)}*"}`;
  const problem = await problemIn(await store.send("POST", "/import?format=export", { body }));
  expect(problem.detail).toContain(`line 1: ${detail}`);
});

test("JSON Lines can have a value of many MB, also in their first line", async () => {
  const store = new StoreUnderTest();
  const rows = [
    { key: "a", value: "x".repeat(9_000_000) },
    { db: 0, key: "b", value: "y".repeat(2_200_000), ttl: 60 },
  ];
  const text = rows.map((row) => JSON.stringify(row)).join("\n");
  // In pieces, as from the network.
  const body = streamOf(text.match(/[^]{1,65536}/g)!.map((each) => Buffer.from(each)));
  expect(await jsonIn(await store.send("POST", "/import", { body }))).toMatchObject({
    imported: 2,
  });
  for (const { key, value } of rows) expect((await store.valueOf(key)) === value).toBe(true);
});

describe("a long line", () => {
  const values = [
    "",
    'quotes " and backslashes \\\\ \\" \\',
    "é ü 🙂 \u2028 \n\t\u0001",
    '"}],"value":"x","key":"',
  ];
  const others = { metadata: { value: 'a"b', list: ["value", { value: "x" }] }, key: 'value":"' };

  test.each(values)("is read alike however it is divided: %j", async (value) => {
    const escaped = JSON.stringify(value).replaceAll(
      /[^\x20-\x7e]/g,
      (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
    );
    const base64 = JSON.stringify(Buffer.from(value).toString("base64")).replaceAll("/", "\\/");
    for (const field of [
      `"value":${escaped}`,
      `"value" : ${JSON.stringify(value)}`,
      `"value_b64":${base64}`,
    ]) {
      const line = `${JSON.stringify(others).slice(0, -1)},${field},"expires":5}`;
      for (const size of [1, 2, 5, 1000]) {
        const bytes: Uint8Array[] = [];
        const reader = new LongLineReader(async (part) => void bytes.push(part));
        const pieces = line.match(new RegExp(`.{1,${size}}`, "gsu"))!;
        const rest = await reader.read(
          (async function* () {
            yield* pieces;
          })(),
        );
        expect(Buffer.concat(bytes).toString()).toBe(value);
        const name = field.startsWith('"value_b64"') ? "value_b64" : "value";
        expect(JSON.parse(rest)).toEqual({ ...others, [name]: "", expires: 5 });
      }
    }
  });

  test.each(['"\\ud83d"', '"\\ud83d\\u0041"', '"\\x"', '"\u0001"'])(
    "with the value %s is rejected",
    async (value) => {
      const reader = new LongLineReader(async () => {});
      const pieces = (async function* () {
        yield `{"value":${value}}`;
      })();
      const read = async () => JSON.parse(await reader.read(pieces)) as unknown;
      await expect(read()).rejects.toThrow();
    },
  );
});
