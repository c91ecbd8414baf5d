/** Random tables, whose fields are written in the ways of many programs: each is read as it was meant, or refused. */
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { Random } from "../../src/raft/random.ts";
import { read } from "./read.ts";

const now = Date.UTC(2027, 0, 8) / 1000;
const day = 86_400;

beforeAll(() => void vi.spyOn(Date, "now").mockReturnValue(now * 1000));
afterAll(() => void vi.restoreAllMocks());

const iso = (time: number): string => new Date(time * 1000).toISOString();
const digits = (time: number, count: number): string =>
  iso(time).replaceAll(/\D/g, "").slice(0, count);

type Spelling = (time: number) => string | number;

/** The name of a column, spellings that must be read, and spellings that must be refused. */
const expiries: readonly (readonly [
  readonly string[],
  readonly Spelling[],
  readonly Spelling[],
])[] = [
  [
    ["expires", "Expires At", "expiration_ms", "expiry (UTC)"],
    [
      (time) => time,
      (time) => ` ${time}.0`,
      (time) => time.toExponential(9).replace("e+", "E+0"),
      (time) => `${time}000`,
      (time) => `${time}000000`,
      (time) => `${time}000000000`,
      iso,
      (time) =>
        iso(time + 7200)
          .replace("T", " ")
          .replace(".000Z", "+02"),
      (time) => iso(time - 19_800).replace("Z", "-05:30"),
      (time) => iso(time).replace("Z", " UTC"),
      (time) => `/Date(${time}000)/`,
    ],
    [
      ...[4, 6, 8, 12, 14, 17].map((count) => (time: number) => digits(time, count)),
      (time) => iso(time).slice(0, 10),
      (time) => iso(time).slice(0, 19),
      (time) => time / day + 25_569,
      (time) => time - 978_307_200,
      (time) => `${time + 62_135_596_800}0000000`,
      (time) => `${time + 11_644_473_600}000000`,
      (time) => time.toExponential(4),
      (time) => time.toLocaleString("en-US"),
      (time) => time - now,
      (time) => -time,
    ],
  ],
  [
    ["ttl", "TTL (s)", "expires_in"],
    [(time) => time - now],
    [
      (time) => `${time - now}s`,
      iso,
      (time) => `${time}000`,
      (time) => (Math.abs(time - now) + 4 * day) * 1000,
    ],
  ],
  [["ttl_ms", "pttl"], [(time) => (time - now) * 1000], [(time) => `${time}000`]],
  [["TTL hours"], [(time) => (time - now) / 3600], [(time) => time]],
];

const pieces = ["a", "é", "🙂", " ", ",", ";", "\t", "|", '"', "\n", "\r\n", "0", "NULL", "=1"];

function randomTable(seed: number) {
  const random = new Random(seed);
  const below = (count: number): number => random.between(0, count - 1);
  const pick = <T>(items: readonly T[]): T => items[below(items.length)]!;
  const shuffle = <T>(items: readonly T[]): T[] =>
    items
      .map((item) => ({ item, rank: below(1000) }))
      .toSorted((a, b) => a.rank - b.rank)
      .map(({ item }) => item);
  const text = (): string => Array.from({ length: below(5) }, () => pick(pieces)).join("");

  const [expiryNames, good, bad] = pick(expiries);
  const options = below(2) === 0 ? {} : { keyColumn: "code", valueColumn: "text" };
  const timeless = "keyColumn" in options ? 3 : 1;
  const header = [
    options.keyColumn ?? "Key",
    options.valueColumn ?? "value",
    pick(["base64", "isBase64Encoded"]),
    pick(expiryNames),
  ];
  const order = shuffle([0, 1, 2, 3]);
  const keys: object[] = [];
  const rows = Array.from({ length: 1 + below(4) }, (_, i) => {
    const [key, value, isEncoded] = [`k${text()}${i}`, text(), below(2) === 0];
    const base64 = Buffer.from(value).toString("base64");
    const expires = below(4) < timeless ? null : now + pick([-1, 1]) * (2 + below(2000)) * 3600;
    keys.push({
      key,
      ...(isEncoded ? { value_b64: base64 } : { value }),
      ...(expires && { expires }),
    });
    const flag = pick(
      isEncoded ? ["true", "TRUE", "1", "t", "Yes ", "Y"] : ["False", "0", "f", "no", ""],
    );
    return [
      key,
      isEncoded ? base64 : value,
      flag,
      expires === null ? "" : String(pick(good)(expires)),
    ];
  });

  const at = below(rows.length);
  const fault = pick([null, null, null, "flag", "time", "time", "header"]);
  if (fault === "flag") rows[at]![2] = pick(["WAHR", "FAUX", "x", "2", "-1", "base64", "NULL"]);
  if (fault === "time") rows[at]![3] = String(pick(bad)(now + (1 + below(2000)) * 3600));
  if (fault === "header") rows.splice(at, 0, shuffle(header));

  const [delimiter, end, quotesAll] = [
    pick([",", ";", "\t", "|"]),
    pick(["\n", "\r\n"]),
    below(2) === 0,
  ];
  const quote = (cell: string): string =>
    quotesAll || cell.includes(delimiter) || /["\r\n]/.test(cell)
      ? `"${cell.replaceAll('"', '""')}"`
      : cell;
  const file = [header, ...rows]
    .map((row) => order.map((i) => quote(row[i])).join(delimiter) + end)
    .join("");
  // Beside chosen columns, any time is unclear.
  const isUnclear = (row: string[], i: number): boolean =>
    (fault !== null && i === at) || ("keyColumn" in options && row[3] !== "");
  const faulty = rows.findIndex(isUnclear);
  return {
    file,
    options,
    keys,
    faultyRow: faulty === -1 ? null : faulty + 2,
    size: 1 + below(200),
  };
}

test("a table is read as it was meant, or refused at the row that is unclear", async () => {
  for (let seed = 1; seed <= 700; seed++) {
    const { file, options, keys, faultyRow, size } = randomTable(seed);
    const result = await read(file, options, size).then(
      (content) => content.keys,
      (error: unknown) => /^row \d+/.exec((error as Error).message)?.[0],
    );
    expect(result, `seed ${seed}: ${file}`).toEqual(faultyRow === null ? keys : `row ${faultyRow}`);
  }
});

test.each([2, "maybe", [], {}])("the flag %j in JSON is refused", async (base64) => {
  const file = JSON.stringify([{ key: "a", value: "eA==", base64 }]);
  await expect(read(file)).rejects.toThrow("must be true or false");
});

test.each([
  ["TTL (µs)", "5", "convert it to seconds"],
  ["expires_in_weeks", "5", "convert it to seconds"],
  ["Encoding", "base64", "base64 with true or false"],
])("the column %s with %s is refused, and not ignored", async (name, cell, message) => {
  await expect(read(`key,value,${name}\na,eA==,${cell}`)).rejects.toThrow(message);
});

test("a TTL of -1 does not hide an expiration", async () => {
  const { keys } = await read(`key,value,ttl,expires\na,1,-1,${now + day}`);
  expect(keys).toEqual([{ key: "a", value: "1", expires: now + day }]);
});
