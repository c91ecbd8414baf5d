/** The tables of README.md have the figures that the benchmarks have written to the manual. */
import { expect, test } from "vitest";
import { read } from "./support/imports.ts";

/** Returns the other cells of each row whose first cell starts with this text. */
const rowsOf = (page: string, start: string): string[][] =>
  page
    .split("\n")
    .filter((line) => line.startsWith(`| ${start}`))
    .map((line) => line.slice(2, -2).split(" | ").slice(1));

const readme = read("README.md");
const cost = read("docs/reference/cost.md");
const load = read("docs/reference/load.md");
const scattered = /<!-- scattered -->[^]*<!-- \/scattered -->/.exec(cost)![0];

test.each([
  ["Read", "get", 1],
  ["Write", "put", 0],
])("%s has the latency and the prices of scattered traffic", (name, method, column) => {
  expect(rowsOf(scattered, "Requests a second")).toEqual([["1", "10", "100"]]);
  const [at1, at10, at100] = rowsOf(scattered, `${method} |`)[0]!.map((cell) =>
    cell.split(/ \(|\)/),
  );
  expect(rowsOf(readme, `${name}, median at 10 a second`)).toEqual([[at10![1]]]);
  const others = ["Workers KV |", "one Durable Object |"].map(
    (row) => rowsOf(cost, row)[0]![column],
  );
  const prices = [at1![0], at100![0], ...others].map((dollars) => `$${dollars}`);
  expect(rowsOf(readme, `${name}s |`)).toEqual([prices]);
});

test("Failover is the longest gap after a crash of the leader", () => {
  const gaps = rowsOf(load, "the leader dies at").map((cells) =>
    Number(/longest gap: ([\d,]+) ms/.exec(cells.join())![1]!.replace(",", "")),
  );
  expect(rowsOf(readme, "Failover")).toEqual([[`${(Math.max(...gaps) / 1000).toFixed(1)} s`]]);
});

test("A namespace takes the rate of small requests", () => {
  const [rate] = rowsOf(readme, "Small requests a second, a tenth of them writes")[0]!;
  const [cells] = rowsOf(load, `${rate} requests a second, a tenth of them puts | 1 ms |`);
  expect(cells?.join()).toContain("succeed within 1 s: 100 %");
});

test.each([
  ["Small requests a second, if objects", "requests a second, a tenth of them puts", 90],
  ["Operations of a [shop", "operations of a shop", 99],
])("Slow objects take the rate of the row %s", (row, traffic, percent) => {
  const [rate] = rowsOf(readme, row)[0]!;
  const [, result] = rowsOf(load, `${rate} ${traffic} | 4 ms |`)[0]!;
  expect(Number(/^succeed[^:]*: ([\d.]+) %/.exec(result!)![1])).toBeGreaterThan(percent);
});
