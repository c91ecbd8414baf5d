/** No body within the size limits takes half of an isolate's 128 MB, or gets a long error. */
import { GCProfiler, getHeapStatistics } from "node:v8";
import { expect, test } from "vitest";
import { retainedBytes } from "../../support/measuring/retained-memory.ts";
import { inWorld } from "../../world/in-world.ts";
import type { WorldRequest } from "../../world/world.ts";

const bulk = "/client/v4/accounts/x/storage/kv/namespaces/shop/bulk";
const [put, remove, get] = [`PUT ${bulk}`, `POST ${bulk}/delete`, `POST ${bulk}/get`];

const repeat = (count: number, item: string): string => `${item},`.repeat(count - 1) + item;
const many = (count: number, item: (i: number) => string): string =>
  Array.from({ length: count }, (_, i) => item(i)).join();
const nested = (depth: number): string => `${"[".repeat(depth)}1.0${"]".repeat(depth)}`;
const fields = (count: number): string => many(count, (i) => `"${i.toString(36)}_":0`);
const pair = (rest: string): string => `{"key":"a","value":"1",${rest}}`;
const expired = (key: string): string =>
  `{"key":"${key}","value":"","expiration":${Math.floor(Date.now() / 1000) - 3 * 86_400}}`;

const cases: readonly (readonly [request: string, string, body: () => string, error: string])[] = [
  [get, "500,000 zeros", () => `{"keys":[${repeat(500_000, "0")}]}`, "at most 128 keys"],
  [get, "199,000 zeros", () => `{"keys":[${repeat(199_000, "0")}]}`, "at most 128"],
  [remove, "800,000 keys", () => `[${many(800_000, (i) => `"${i}"`)}]`, "at most 10000 keys"],
  [remove, "199,000 lone surrogates", () => `[${repeat(199_000, '"\\ud800"')}]`, "at most 10000"],
  [remove, "2 million objects", () => `[${repeat(2_000_000, "{}")}]`, "JSON values"],
  [remove, "4 million levels", () => nested(4_000_000), "1000 levels"],
  [put, "2 million objects", () => `[${repeat(2_000_000, "{}")}]`, "element 0"],
  [
    put,
    "objects in metadata",
    () => `[${pair(`"metadata":[${repeat(2_000_000, "{}")}]`)}]`,
    "JSON values",
  ],
  [
    put,
    "numbers in metadata",
    () => `[${pair(`"metadata":[${repeat(19_900, "1.0")}]`)}]`,
    "limit is 1024",
  ],
  [
    put,
    "shapes in metadata",
    () => `[${pair(`"metadata":[${many(9900, (i) => `{"a${i}":1.0}`)}]`)}]`,
    "limit is 1024",
  ],
  [put, "deep metadata", () => `[${pair(`"metadata":${nested(100_000)}`)}]`, "1000 levels"],
  [
    put,
    "long metadata",
    () => `[${pair(`"metadata":"${"é".repeat(8_000_000)}"`)}]`,
    "limit is 1024",
  ],
  [
    put,
    "wide metadata",
    () => `[${pair(`"metadata":"€${"a".repeat(4_190_000)}"`)}]`,
    "limit is 1024",
  ],
  [
    put,
    "a long wide value",
    () => `[{"key":"a","value":"\\u20ac${"a".repeat(8_000_000)}"}]`,
    "by itself",
  ],
  [
    put,
    "spaced base64",
    () => `[{"key":"a","base64":true,"value":"${"A ".repeat(2_500_000)}"},{}]`,
    "element 1",
  ],
  [put, "many lines", () => `[{"key":"a","value":"${"A\\n".repeat(2_700_000)}"},{}]`, "element 1"],
  [
    put,
    "objects in a JSON value",
    () =>
      `[{"key":"a","content_type":"application/json","value":"[${repeat(2_000_000, "{}")}]"},{}]`,
    "element 1",
  ],
  [put, "a long name", () => `[${pair(`"${"A-".repeat(4_000_000)}":0`)},{}]`, "element 1"],
  [
    put,
    "long expired keys",
    () => `[${repeat(1100, expired("€" + "\\u0001".repeat(2000)))}]`,
    "expired keys",
  ],
  ["POST /txn", "199,000 numbers", () => `{"then":[${repeat(199_000, "0")}]}`, "at most 128"],
  ["POST /txn", "100,000 fields", () => `{"then":[],${fields(100_000)}}`, "and 99995 more"],
  ["POST /txn", "a long name", () => `{"then":[],"${"a".repeat(1_000_000)}":0}`, "unknown field"],
  [
    "POST /import",
    "objects in a field",
    () => `{"a":{"value":"1","b":[${repeat(2_000_000, "{}")}]}}`,
    "JSON values",
  ],
  [
    "POST /import",
    "objects in a cell",
    () => `key,value,metadata\na,1,"[${repeat(400_000, "{}")}]"`,
    "JSON values",
  ],
  [
    "POST /import?format=export",
    "objects in a line",
    () => pair(`"metadata":[${repeat(600_000, "{}")}]`),
    "JSON values",
  ],
  ["POST /import", "2 million objects", () => `[${repeat(2_000_000, "{}")}]`, "element 0"],
  [
    `POST /get?${many(1000, (i) => `p${i}`).replaceAll(",", "&")}`,
    "many parameters",
    () => "",
    "and 995 more",
  ],
];

const labelOf = (request: string): string => request.replace(bulk, "bulk").split("?")[0]!;

test.for(
  cases.map(
    ([request, name, body, error]) => [labelOf(request), name, request, body, error] as const,
  ),
)("%s with %s is refused", { timeout: 120_000 }, ([, , request, create, error]) =>
  inWorld({}, async (world) => {
    const [method, path] = request.split(" ") as [string, string];
    const bytes = new TextEncoder().encode(create());
    const body = new ReadableStream<Uint8Array>({
      start(controller) {
        for (let at = 0; at < bytes.length; at += 65_536)
          controller.enqueue(bytes.subarray(at, at + 65_536));
        controller.close();
      },
    });
    await world.succeed("enam", "PUT", bulk, { body: `[${pair('"metadata":1')}]` });
    retainedBytes();
    const [before, profiler] = [getHeapStatistics().used_heap_size, new GCProfiler()];
    profiler.start();
    const { status, text } = await world.ask("enam", method, path, {
      body,
      duplex: "half",
    } as WorldRequest);
    const sizes = profiler.stop().statistics.map((gc) => gc.afterGC.heapStatistics.usedHeapSize);
    expect(text.slice(0, 1000)).toContain(error);
    expect(Math.floor(status / 100)).toBe(4);
    expect(text.length).toBeLessThan(1000);
    expect((Math.max(before, ...sizes) - before) / 1e6, "MB").toBeLessThan(64);
  }),
);
