/** README.md has the figures that the benchmarks have written to the manual. */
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
const geography = read("docs/guides/geography.md");
const load = read("docs/reference/load.md");
const performance = read("docs/reference/performance.md");
const scattered = /<!-- scattered -->[^]*<!-- \/scattered -->/.exec(cost)![0];

test.each([
  ["Read", "get", 1],
  ["Write", "put", 0],
])("%s has the prices of scattered traffic", (name, method, column) => {
  expect(rowsOf(scattered, "Requests a second")).toEqual([["1", "10", "100"]]);
  const [at1, , at100] = rowsOf(scattered, `${method} |`)[0]!.map((cell) => cell.split(/ \(|\)/));
  const others = ["Workers KV |", "one Durable Object |"].map(
    (row) => rowsOf(cost, row)[0]![column],
  );
  const prices = [at1![0], at100![0], ...others].map((dollars) => `$${dollars}`);
  expect(rowsOf(readme, `${name}s |`)).toEqual([prices]);
});

test.each([
  ["First read", "get", 0],
  ["First write", "put", 0],
  ["Later read", "get", 1],
  ["Later write", "put", 1],
])("%s has the latencies of the default regions and of a plain object", (name, method, table) => {
  const rows = [`${method} with \`REGIONS=auto\` |`, `plain Durable Object: ${method} |`].map(
    (row) => rowsOf(geography, row)[table]!,
  );
  const [near, far] = [3, 0].map((column) => rows.map((cells) => cells[column]));
  expect(rowsOf(readme, name)).toEqual([[...near!, ...far!]]);
});

test("The slowest first request is the worst case of the manual", () => {
  const first = /<!-- first -->[^]*<!-- \/first -->/.exec(geography)![0];
  const slowestMs = Math.max(...rowsOf(first, "").map(([ms]) => Number(ms) || 0));
  expect(readme).toContain(`takes up to ${(slowestMs / 1000).toFixed(1)} s`);
});

test.each(["killed", "frozen"])("A %s leader has the longest gaps of both stores", (fault) => {
  const [own, etcd] = rowsOf(performance, `leader ${fault} |`).map(([, gap]) => gap);
  expect(readme).toMatch(new RegExp(`${fault} [a-z ]+ ${own} \\(etcd: ${etcd}\\)`));
});

test("The description of the chart has the worst case of the store", () => {
  const cases = /<!-- cases -->[^]*<!-- \/cases -->/.exec(
    read("docs/internals/geography-simulation.md"),
  )![0];
  const failed = rowsOf(cases, "`").map((cells) => Number.parseFloat(cells[2]!));
  expect(readme).toContain(`up to ${Math.round(Math.max(...failed))} % for quorumkv`);
});

test("A namespace takes the rate of small requests", () => {
  const [, rate] = /serves ([\d,]+) small requests a second/.exec(readme)!;
  const [cells] = rowsOf(load, `${rate} requests a second, a tenth of them puts | 1 ms |`);
  expect(cells?.join()).toContain("succeed within 1 s: 100 %");
});

test("Slow objects take the rate of small requests", () => {
  const [, rate] = /it serves\s([\d,]+)\./.exec(readme)!;
  const [, result] = rowsOf(load, `${rate} requests a second, a tenth of them puts | 4 ms |`)[0]!;
  expect(Number(/^succeed[^:]*: ([\d.]+) %/.exec(result!)![1])).toBeGreaterThan(90);
});
