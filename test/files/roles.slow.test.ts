/** Random tables and records, with missing, null, unnamed and similar fields, are imported as a model says. */
import { expect, test } from "vitest";
import type { ReadOptions } from "../../src/files/file.ts";
import { InvalidFile } from "../../src/files/invalid-file.ts";
import { Random } from "../../src/raft/random.ts";
import { read } from "./read.ts";

class Dice {
  readonly #random: Random;

  constructor(seed: number) {
    this.#random = new Random(seed);
  }

  below = (count: number): number => this.#random.between(0, count - 1);
  pick = <T>(items: readonly T[]): T => items[this.below(items.length)]!;
  some = <T>(items: readonly T[]): T[] => items.filter(() => this.below(3) === 0);
  text = (): string => Array.from({ length: this.below(4) }, () => this.pick(pieces)).join("");

  shuffle<T>(items: readonly T[]): T[] {
    const ranked = items.map((item) => ({ item, rank: this.below(1000) }));
    return ranked.toSorted((a, b) => a.rank - b.rank).map(({ item }) => item);
  }
}

const pieces = ["a", "é", "🙂", " ", ",", ";", "\t", "|", '"', "\n", "007", "null", "{"];

/** The fields of the key and the value, and others that resemble them or have a meaning elsewhere. */
interface Schema {
  readonly key: string;
  readonly value: string;
  readonly others: readonly string[];
  readonly options: ReadOptions;
}

const data = ["raised_exp", "Content Type", "metadata", "encoding", "key", "value", 'a "b"; c'];

function randomSchema(dice: Dice): Schema {
  if (dice.below(3) === 0)
    return { key: "key", value: "value", others: ["name", "id", "values"], options: {} };
  const [key, value, ...similar] = dice.pick([
    ["id", "Votes", "_id", "ID", "Votes %", "votes"],
    ["Item No.", "Price ($)", "item_no", "Price (€)", "Price"],
  ] as const);
  const choice = dice.below(3) === 0 ? { wholeRow: true } : { valueColumn: value };
  return { key, value, others: [...similar, ...data], options: { keyColumn: key, ...choice } };
}

const asJson = (key: string, value: string) => ({ key, value, content_type: "application/json" });

test("each column of a table keeps its role", async () => {
  for (let seed = 1; seed <= 600; seed++) {
    const dice = new Dice(seed);
    const { key, value, others, options } = randomSchema(dice);
    const header = dice.shuffle([key, value, ...dice.some([...others, "", ""])]);
    const names = header.map((name, i) => name || `column ${i + 1}`);
    const rows = Array.from({ length: 1 + dice.below(3) }, (_, i) =>
      header.map((name) => (name === key ? `k${dice.text()}${i}` : name ? dice.text() : `${i}`)),
    );
    const [delimiter, end] = [dice.pick([",", ";", "\t", "|"]), dice.pick(["\n", "\r\n"])];
    const quotesAll = dice.below(2) === 0;
    const quote = (cell: string): string =>
      quotesAll || cell.includes(delimiter) || /["\n]/.test(cell)
        ? `"${cell.replaceAll('"', '""')}"`
        : cell;
    const above = dice.pick([[], [], [header.map((_, i) => (i === 0 ? "Größen" : "")), []]]);
    const file = [...above, header, ...rows]
      .map((row) => row.map(quote).join(delimiter) + end)
      .join("");
    const reading = read(file, options, 1 + dice.below(200));
    const context = `seed ${seed}: ${file}`;
    if (header.at(-1) === "" && !options.wholeRow) {
      await expect(reading, context).rejects.toThrow("in a last column without a name");
      continue;
    }
    const records = rows.map((row) => Object.fromEntries(row.map((cell, i) => [names[i]!, cell])));
    const { keys, warnings } = await reading;
    expect(keys, context).toEqual(
      records.map((record) =>
        options.wholeRow
          ? asJson(record[key]!, JSON.stringify(record))
          : { key: record[key], value: record[value] },
      ),
    );
    const isIgnored = (name: string): boolean =>
      !options.wholeRow &&
      name !== key &&
      name !== value &&
      records.some((each) => each[name]!.trim());
    expect(Object.keys(warnings.ignored ?? {}).toSorted(), context).toEqual(
      names.filter(isIgnored).toSorted(),
    );
  }
});

const layouts: readonly ((records: readonly string[]) => string)[] = [
  (records) => `[${records.join(",\r\n")}]`,
  (records) => `${records.join("\n")}\n`,
  (records) => records.map((record) => `{\n  ${record.slice(1)}`).join("\n"),
  (records) => `{"value":[${records.join(",")}],"Count":${records.length}}`,
];

const literals = ["0", "1.10", "12345678901234567890", "false"];
const contents = [...literals, "[]", '["x",1e400]', '{"value":{"n":-0}}'];

test("each field of the records keeps its role, or the file is refused", async () => {
  let refused = 0;
  for (let seed = 1; seed <= 1200; seed++) {
    const dice = new Dice(seed);
    const { key, value, others, options } = randomSchema(dice);
    const content = (): string =>
      dice.below(2) === 0 ? JSON.stringify(dice.text()) : dice.pick(contents);
    // Without chosen fields, a single object can also have a key for each field.
    const count = (options.keyColumn ? 1 : 2) + dice.below(3);
    const complete = dice.below(count);
    /** The JSON of each field. One record has the key and the value, and the others may lack them. */
    const records = Array.from({ length: count }, (_, i) => {
      const own: [string, string][] = [
        [key, `"k${i}"`],
        [value, content()],
      ];
      const fields = [
        ...own,
        ...dice.some(others).map((name): [string, string] => [name, `"o${i}"`]),
      ];
      return new Map(
        dice
          .shuffle(fields)
          .flatMap(([name, json]): [string, string][] =>
            i === complete || dice.below(6) > 0
              ? [[name, json]]
              : dice.pick([[], [[name, "null"]]]),
          ),
      );
    });
    const texts = records.map(
      (record) =>
        `{${[...record].map(([name, json]) => `${JSON.stringify(name)}:${json}`).join(",")}}`,
    );
    const file = dice.pick(layouts)(texts);
    const reading = read(file, options, 1 + dice.below(200));
    const context = `seed ${seed}: ${file}`;
    const required = options.wholeRow ? [key] : [key, value];
    if (
      records.some((record) => required.some((name) => (record.get(name) ?? "null") === "null"))
    ) {
      await expect(reading, context).rejects.toThrow(InvalidFile);
      refused++;
      continue;
    }
    const expected = records.map((record, i) => {
      const json = options.wholeRow ? texts[i]! : record.get(value)!;
      if (json.startsWith('"')) return { key: `k${i}`, value: JSON.parse(json) as string };
      const isPlain = options.valueColumn !== undefined && literals.includes(json);
      return isPlain ? { key: `k${i}`, value: json } : asJson(`k${i}`, json);
    });
    expect((await reading).keys, context).toEqual(expected);
  }
  expect(refused).toBeGreaterThan(200);
  expect(refused).toBeLessThan(600);
});
