/** Columns and fields without a usual name: one that may change the meaning of its row is never ignored by accident. */
import { describe, expect, test } from "vitest";
import type { ReadOptions } from "../../src/files/file.ts";
import { read } from "./read.ts";

type Row = Record<string, string | number | boolean>;

const toCsv = (row: Row) => `${Object.keys(row).join(",")}\n${Object.values(row).join(",")}\n`;
const toList = (row: Row) => JSON.stringify([row]);
const pair = { key: "a", value: "eA==" };
const date = "2020-01-01T00:00:00Z";

describe.each([
  ["csv", toCsv],
  ["list", toList],
] as const)("in the format %s", (format, write) => {
  const keysOf = async (row: Row, options?: ReadOptions) => (await read(write(row), options)).keys;

  test.each<[Row, number]>([
    [{ ttl_in_seconds: 60 }, 60],
    [{ "TTL (hrs)": 2 }, 7200],
    [{ ttl_msec: 60_000 }, 60],
    [{ expires_in_days: 1 }, 86_400],
    [{ ttl: 60, ttl_human: "1 minute", unit: "kg" }, 60],
    [{ ttl: 60, ttl_unit: "seconds" }, 60],
  ])("%j is a TTL of %d seconds", async (fields, seconds) => {
    const before = Date.now();
    const [{ expires }] = (await keysOf({ ...pair, ...fields })) as [{ expires: number }];
    expect(Math.round((expires - seconds) * 1000)).toBeGreaterThanOrEqual(before);
    expect(Math.round((expires - seconds) * 1000)).toBeLessThanOrEqual(Date.now());
  });

  test.each<Row>([
    ...["expires_at_iso", "ExpiryDateTime", "expired_at", "valid_until", "validTo", "NotAfter"].map(
      (name) => ({ [name]: date }),
    ),
    ...["exp", "exptime", "max_age", "cacheTTL", "TTLWeeks", "ttl_m", "lifetime"].map((name) => ({
      [name]: 60,
    })),
    { is_expired: true },
    { valid_until: date, ttl: 0 },
    { ttl_unit: "days", ttl: 5 },
    { timeUnit: "MINUTES", ttl: 5 },
    { unit: "h", ttl: 5 },
    { ttl_unit: "Tage", ttl: 5 },
    { ttl_type: "days", ttl: 5 },
  ])("the time in %j is refused", async (fields) => {
    for (const options of [{}, { format }]) {
      await expect(keysOf({ ...pair, ...fields }, options)).rejects.toThrow(
        `"${Object.keys(fields)[0]}" may say when the key expires`,
      );
    }
  });

  test.each<Row>([
    { encoding: "BASE64" },
    { Encoding: "b64" },
    { value_encoding: "base64url" },
    { enc: "hex" },
    { format: "Base-64" },
    { encoded_base64: true },
    { valueIsBase64: "WAHR" },
    { is_binary: 1 },
  ])("the encoding in %j is refused, unless a flag decides", async (fields) => {
    const row = { ...pair, ...fields };
    await expect(keysOf(row)).rejects.toThrow("base64 with true or false");
    expect(await keysOf(row, { keyColumn: "key" })).toEqual([pair]);
    expect(await keysOf({ ...row, base64: true })).toEqual([{ key: "a", value_b64: "eA==" }]);
    expect(await keysOf({ ...row, base64: false })).toEqual([pair]);
  });

  test.each<Row>([
    { bottle: 1, settled: date, export: 1, experience: 5, lifetime_value: 9, created_at: date },
    { exp: -1, max_age: 0, valid_until: "", is_expired: false, unit: "days" },
    { encoding: "utf8", encoded_base64: false, topic: "base64", icon_base64: "aWNvbg==" },
  ])("%j is ignored", async (fields) => {
    expect(await keysOf({ ...pair, ...fields })).toEqual([pair]);
  });

  test.each<Row>([{ ttl: 300 }, { "expiry date": date }, { expires: "05/29" }])(
    "%j beside a chosen column is refused, also if the format is stated, until it is to be ignored",
    async (fields) => {
      const file = write({ name: "a", ip: "1", ...fields });
      for (const options of [{ valueColumn: "ip" }, { valueColumn: "ip", format }]) {
        await expect(read(file, options)).rejects.toMatchObject({ options: ["otherColumns"] });
        expect(await read(file, { ...options, otherColumns: "ignore" })).toEqual({
          keys: [{ key: "a", value: "1" }],
          warnings: { ignored: { [Object.keys(fields)[0]!]: 1 } },
        });
      }
    },
  );

  test("the columns beside a chosen one describe the key if they are to be used", async () => {
    const options = { valueColumn: "ip", otherColumns: "use" } as const;
    const row = { name: "a", ip: "1", content_type: "text/css", metadata: 5, raised_exp: 12 };
    const key = { key: "a", value: "1", content_type: "text/css", metadata: 5 };
    expect(await keysOf(row, options)).toEqual([key]);
    expect(await keysOf({ ...row, expires: date }, options)).toEqual([
      { ...key, expires: Date.parse(date) / 1000 },
    ]);
    await expect(keysOf({ ...row, ttl: 5, ttl_unit: "days" }, options)).rejects.toThrow("ttl_unit");
  });

  test.each(["base64", "imageBase64", "data (b64)"])(
    "the chosen value column %s is decoded",
    async (valueColumn) => {
      const keys = await keysOf({ key: "a", [valueColumn]: "eA==" }, { valueColumn });
      expect(keys).toEqual([{ key: "a", value_b64: "eA==" }]);
    },
  );
});

test.each([
  '[{"key":"a","value":"1","options":{"expirationTtl":60}}]',
  '{"a":{"value":"1","max_age":60}}',
])("the time in %s is refused", async (file) => {
  await expect(read(file)).rejects.toThrow("may say when the key expires");
});

test("JSON keeps its encoding if the user chooses the format, as the error advises", async () => {
  const file = toList({ ...pair, Encoding: "base64" });
  await expect(read(file)).rejects.toThrow("choose the format list");
  expect((await read(file, { format: "list" })).keys).toEqual([pair]);
});

test("a chosen column that only ends in b64 is text", async () => {
  expect((await read("key,rgb64\na,eA==", { valueColumn: "rgb64" })).keys).toEqual([pair]);
});

test("a bulk write ignores unknown fields, as Workers KV does", async () => {
  const file = toList({ ...pair, max_age: 60, encoding: "base64" });
  expect((await read(file, { isBulkFile: true })).keys).toEqual([pair]);
});
