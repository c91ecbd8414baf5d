/** `npm run docs`: writes the tables of the manual from the code of the API, llms.txt from the index, and the figures that pages quote from benchmarks. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { advice } from "../src/edge/openapi/advice.ts";
import { responseHeaders } from "../src/edge/openapi/headers.ts";
import { metrics } from "../src/edge/metrics/catalog.ts";
import { storeMetrics } from "../src/edge/overview/metrics.ts";
import { type ProblemCode, type ProblemKind, problemKinds } from "../src/base/problem.ts";
import { formatBills } from "./bills.ts";
import { writeFigures } from "./figures.ts";
import { limits } from "./limits.ts";
import { formatLlmsText } from "./llms.ts";
import { settingsTables } from "./settings.ts";

/** The tables and lists by the names in their markers. */
const parts: Readonly<Record<string, () => string>> = {
  "response headers": () => formatHeaders(responseHeaders),
  errors: () => formatList(Object.entries(problemKinds).map(describeError)),
  limits: () => formatList(limits),
  metrics: () => formatNames(metrics),
  "store metrics": () => formatNames(storeMetrics),
  bills: formatBills,
  ...settingsTables,
};

/** Replaces the generated parts of the page. A marker names each: `<!-- generated: errors -->`. */
export const updateParts = (page: string): string =>
  page.replaceAll(/(<!-- generated: (.+) -->\n)[^]*?(<!-- end -->)/g, (_, start, name, end) => {
    const format = parts[name];
    if (format === undefined) throw new Error(`there is no part ${name}`);
    return `${start}\n${format()}\n${end}`;
  });

/** An item of a list: a name and its description. */
type Item = readonly [name: string, description: string];

function describeError([code, { status, retryable }]: [string, ProblemKind]): Item {
  const { action, outcome } = advice[code as ProblemCode];
  const name = `${status} \`${code}\`${retryable ? " ↻" : ""}`;
  return [name, outcome === undefined ? action : `${action}. Outcome: ${outcome}`];
}

const formatHeaders = (headers: Readonly<Record<string, string>>): string =>
  formatList(
    Object.entries(headers).map(([name, meaning]) => [`\`${name}\``, escapeText(meaning)]),
  );

const formatList = (items: readonly Item[]): string =>
  items.map(([name, description]) => `- ${name}: ${description}\n`).join("");

/** The HELP lines of a scrape have the meanings. */
const formatNames = (named: readonly { readonly name: string }[]): string =>
  `${named.map(({ name }) => `\`${name}\``).join(",\n")}\n`;

const escapeText = (text: string): string => text.replaceAll(/[*|<]/g, String.raw`\$&`);

if (import.meta.main) {
  writeFigures();
  const index = readFileSync(join(import.meta.dirname, "README.md"), "utf8");
  writeFileSync(join(import.meta.dirname, "llms.txt"), formatLlmsText(index));
  for (const name of [
    "reference/api-reference.md",
    "reference/limits.md",
    "reference/settings.md",
    "reference/cost.md",
    "guides/monitoring.md",
  ]) {
    const path = join(import.meta.dirname, name);
    writeFileSync(path, updateParts(readFileSync(path, "utf8")));
  }
}
