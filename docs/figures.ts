/**
 * Copies figures from the tables that the benchmarks write to the pages that quote them. `npm run bench` and `npm run docs` run it.
 * Each template below is a passage of its page, so a change of that wording needs the same change here.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const root = join(import.meta.dirname, "..");
const read = (path: string): string => readFileSync(join(root, path), "utf8");

type Edit = (page: string) => string;

/** The requests a second at which the manual compares prices. */
const comparedRates = ["1", "100"];

function priceAt(rate: string, method: string): string {
  const scattered = block(read("docs/reference/cost.md"), "scattered");
  const column = rows(scattered, "Requests a second")[0]!.indexOf(rate);
  return rows(scattered, method)[0]![column]!.split(" ")[0]!;
}

const costFigures = (): Edit[] =>
  comparedRates.map((rate) =>
    row(`quorumkv, ${rate} a second`, [priceAt(rate, "put"), priceAt(rate, "get"), "0.00"]),
  );

function readmeFigures(): Edit[] {
  const cost = read("docs/reference/cost.md");
  const first = block(read("docs/internals/benchmarks.md"), "first");
  const faults = block(read("docs/reference/performance.md"), "regions");
  const load = block(read("docs/reference/load.md"), "measured");
  const anywhere = block(read("docs/reference/guarantees.md"), "anywhere");
  const streams = rows(block(cost, "stream"), "(?:root|scoped)[^|]*").map((cells) =>
    Number(cells.at(-1)),
  );
  const stream = `about $${Math.min(...streams).toFixed(2)}–${Math.max(...streams).toFixed(2)}`;
  const [, busyStream] = /The calls cost \S+ to \$(\S+) a month/.exec(cost)!;

  const inTime = (fault: string): string[] =>
    rows(anywhere, `existing namespace, ${fault}`)[0]!
      .slice(2, 4)
      .map((missed) => `${(100 - Number(missed)).toFixed(1)} %`);
  const frozen = rows(faults, "leader frozen \\| quorumkv")[0]![2]!;
  const latencies = (method: string, table: number): string[] => {
    const labels = [`${method} with \`REGIONS=auto\``, `plain Durable Object: ${method}`];
    return [4, 1].flatMap((column) => labels.map((label) => rows(first, label)[table]![column]!));
  };
  const prices = (method: string, column: number): string[] => {
    const own = comparedRates.map((rate) => priceAt(rate, method));
    const others = ["Workers KV", "one Durable Object"].map((of) => rows(cost, of)[0]![column]!);
    return [...own, ...others].map((cell) => `$${cell}`);
  };
  const capacity = (callMs: number): (string | number)[] => {
    const label = `[\\d,]+ requests a second, a tenth of them puts \\| ${callMs} ms`;
    const [rate, , result] = rows(load, label)[0]!;
    return [rate!.split(" ")[0]!, Math.floor(Number(/within 1 s: ([\d.]+) %/.exec(result!)![1]))];
  };
  const [fast, slow] = [capacity(1), capacity(4)];
  const rates = block(read("docs/guides/choose-a-write.md"), "contention-rates");
  const updatesAtTen = rows(rates, "`update`")[0]![rows(rates, "Calls .*")[0]!.indexOf("10")]!;

  return [
    row("No fault", inTime("no fault")),
    row("Leader's region unreachable", inTime("leader's region unreachable")),
    row("Other faults", inTime("another fault")),
    row("First read", latencies("get", 0)),
    row("First write", latencies("put", 0)),
    row("Later read", latencies("get", 1)),
    row("Later write", latencies("put", 1)),
    passage`a frozen leader stops writes for ${frozen}.`,
    row("A million reads", prices("get", 2)),
    row("A million writes", prices("put", 1)),
    row("An idle stream, monthly", [stream, `up to $${busyStream}`, "–", "$0"]),
    passage`serves ${fast[0]} small requests a second, a tenth of them writes (${fast[1]} % within 1 s)`,
    passage`With slow objects, it serves ${slow[0]} (${slow[1]} % within 1 s)`,
    passage`at ten, ${Number.parseInt(updatesAtTen)} % of simulated updates succeed`,
  ];
}

function geographyFigures(): Edit[] {
  const results = block(read("docs/internals/geography-simulation.md"), "measured");
  const cell = (label: string, column: number): string[] =>
    rows(results, label)[0]![column]!.split("/");
  const defaultTimers = "\\d+, \\d+, \\d+";
  return [
    ...["enam", "weur", "apac-ne", "oc", "sam", "afr"].map((region) =>
      row(`\`${region}\`, [^|]+`, cell(region, 2)),
    ),
    passage`a put from Africa to a leader in \`wnam\` takes ${cell("afr", 1)[0]} ms`,
    ...["restarts", "dies", "stops responding", "stops responding while the namespace sleeps"].map(
      (failure, i) => row(failure, cell(defaultTimers, i + 1).slice(0, 1)),
    ),
  ];
}

/** Returns the text that a benchmark has written between the markers of this name. */
const block = (page: string, name: string): string =>
  page.split(new RegExp(`<!-- /?${name} -->`))[1]!;

/** Returns the cells of each table row whose first cells match the pattern. */
function rows(text: string, pattern: string): string[][] {
  const lines = text.match(new RegExp(`^\\| ${pattern} \\|.*`, "gm"));
  if (lines === null) throw new Error(`no table has the row ${pattern}`);
  return lines.map((line) => line.slice(2, -2).split(" | "));
}

/** Replaces the other cells of the row whose first cell matches the pattern. */
const row = (pattern: string, cells: readonly string[]): Edit =>
  replace(new RegExp(`(?<=^\\| ${pattern} \\| ).*`, "m"), `${cells.join(" | ")} |`);

/** Finds the words of the template, and replaces the figures between them. */
function passage(words: TemplateStringsArray, ...figures: unknown[]): Edit {
  const pattern = words.map((each) => each.replaceAll(/[().]/g, "\\$&")).join("[\\d.,]+(?: m?s)??");
  return replace(new RegExp(pattern), String.raw({ raw: words }, ...figures));
}

const replace =
  (pattern: RegExp, text: string): Edit =>
  (page) => {
    if (!pattern.test(page)) throw new Error(`the page has no passage ${pattern.source}`);
    return page.replace(pattern, () => text);
  };

/** Returns the path and the new text of each page whose figures are out of date. */
export function outdatedPages(): (readonly [path: string, text: string])[] {
  const pages = {
    "README.md": readmeFigures(),
    "docs/guides/geography.md": geographyFigures(),
    "docs/reference/cost.md": costFigures(),
  };
  return Object.entries(pages).flatMap(([path, edits]) => {
    const text = edits.reduce((page, edit) => edit(page), read(path));
    return text === read(path) ? [] : [[path, text] as const];
  });
}

export function writeFigures(): void {
  for (const [path, text] of outdatedPages()) writeFileSync(join(root, path), text);
}
