/** Links between the pages of the documentation, and from other files to them. */
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { billOf, coldStartMs } from "../docs/bills.ts";
import { outdatedPages } from "../docs/figures.ts";
import { updateParts } from "../docs/generate.ts";
import { settings } from "../docs/settings.ts";
import { workerPrices } from "../src/protocol/prices.ts";
import { parseSettings } from "../src/protocol/settings.ts";
import { documentedRows } from "./support/manual/documented-rows.ts";
import { manualFiles } from "./support/manual/manual-files.ts";

const root = join(import.meta.dirname, "..");
const pages = ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"].concat(
  filesOf("docs").filter((name) => name.endsWith(".md")),
);

test.each(pages)("%s links only to pages and sections that exist", (name) => {
  const page = join(root, name);
  const links = [...withoutCode(page).matchAll(/\]\((?!https?:)([^)\s]+)\)/g)].map(([, to]) => to!);
  expect(links.filter((link) => !leadsSomewhere(page, link))).toEqual([]);
});

test("Source files and settings name only pages and sections that exist", () => {
  const files = ["src", "bench", "test", ".ci", "docs"]
    .flatMap(filesOf)
    .concat("wrangler.toml", "package.json", "vitest.config.mts")
    .filter((name) => /\.(?:[cm]?[jt]sx?|json|toml|ya?ml)$/.test(name));
  const links = files.flatMap((name) =>
    Array.from(
      readFileSync(join(root, name), "utf8").matchAll(/\bdocs\/[\w/-]+\.md(?:#[\w-]+)?/g),
      ([link]) => ({ name, link }),
    ),
  );
  expect(links.map(({ link }) => link)).toContain("docs/guides/access-control.md#rotate-secrets");
  expect(links.filter(({ link }) => !leadsSomewhere(join(root, "README.md"), link))).toEqual([]);
});

test("A reference to a rule names the page that has the rule", () => {
  const id = String.raw`[A-Z]\d+`;
  const ids = `${id}(?:(?:,|,? and| to) ${id})*`;
  const page = String.raw`(?<page>\w+-rules\.md)`;
  const forms = [
    `${page}, (?<cited>${ids}|"[^"]+")`,
    `(?<cited>${ids}) (?:in|of) (?:docs/internals/)?${page}`,
    String.raw`\[(?:Rules? )?(?<cited>${ids})\]\([\w./]*?${page}`,
  ].map((form) => new RegExp(form, "g"));
  const files = new Set([...pages, ...["src", "bench", "test"].flatMap(filesOf)]);
  const references = [...files]
    .filter((name) => /(?<!\.generated)\.(?:tsx?|md)$/.test(name))
    .flatMap((name) => {
      const text = readFileSync(join(root, name), "utf8");
      if (!text.includes("-rules.md")) return [];
      const unwrapped = text.replaceAll(/\n\s*(?:\*|\/\/)? */g, " ");
      return forms
        .flatMap((form) => Array.from(unwrapped.matchAll(form), ({ groups }) => groups!))
        .flatMap(({ page: target, cited }) =>
          cited!.match(/"[^"]+"|[A-Z]\d+/g)!.map((rule) => ({ name, target: target!, rule })),
        );
    });
  const isOnPage = ({ target, rule }: { target: string; rule: string }): boolean =>
    rulePage(target).includes(rule.startsWith('"') ? `## ${rule.slice(1, -1)}\n` : `**[${rule}]**`);
  expect(references.length).toBeGreaterThan(150);
  expect(references.filter((reference) => !isOnPage(reference))).toEqual([]);
});

test.each([
  ["Raft rules", "raft-rules.md"],
  ["Replica rules", "replica-rules.md"],
  ["Edge rules", "edge-rules.md"],
])("The table in raft-rules.md lists the ids of %s", (title, name) => {
  const idsIn = (text: string): string[] => text.match(/(?<=\*\*\[)[A-Z]\d+(?=\])/g)!;
  const all = ["raft", "replica", "edge"].flatMap((page) => idsIn(rulePage(`${page}-rules.md`)));
  const row = new RegExp(String.raw`^\| \[?${title}.*\| (.+) \|$`, "m");
  // A cell is like "C, D1 to D9".
  const ranges = row.exec(rulePage("raft-rules.md"))![1]!.split(", ");
  const listed = ranges.flatMap((range) => {
    const [from = 1, to = Infinity] = (range.match(/\d+/g) ?? []).map(Number);
    return all.filter((id) => id[0] === range[0] && +id.slice(1) >= from && +id.slice(1) <= to);
  });
  expect(listed.toSorted()).toEqual(idsIn(rulePage(name)).toSorted());
});

test("docs/README.md lists every page of the manual", () => {
  const index = readFileSync(join(root, "docs/README.md"), "utf8");
  const manual = pages.flatMap((name) => /^docs\/(.+\/.+)$/.exec(name)?.[1] ?? []);
  expect(manual).toContain("guides/tutorial.md");
  expect(manual.filter((path) => !index.includes(`](${path}) |`))).toEqual([]);
});

test("`npm run docs` has written the figures that pages quote from benchmarks", () => {
  expect(outdatedPages().map(([path]) => path)).toEqual([]);
});

test("The newest release in the changelog is the version of the package", () => {
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
    version: string;
  };
  expect(
    /^## (?!.* \(unreleased\)$)(\S+)/m.exec(readFileSync(join(root, "CHANGELOG.md"), "utf8"))?.[1],
  ).toBe(version);
});

test("The source has each error that the table of breaking changes quotes", () => {
  const source = filesOf("src")
    .filter((name) => /(?<!\.generated)\.tsx?$/.test(name))
    .map((name) => readFileSync(join(root, name), "utf8"))
    .join("\n");
  const page = readFileSync(join(root, "CHANGELOG.md"), "utf8");
  const [table] = /^\| Find in your code \|.*\n(?:\|.*\n)+/m.exec(page)!;
  const quotes = table.split("\n").flatMap((row) => row.split("|")[2]?.match(/`[^`]+`/g) ?? []);
  // An ellipsis stands for a part that varies, or that is left out.
  const parts = quotes.flatMap((quote) => quote.slice(1, -1).split("…"));
  expect(parts).not.toEqual([]);
  expect(parts.filter((part) => !source.includes(part.trim()))).toEqual([]);
});

test.each(["settings.md", "cost.md"])(
  "docs/reference/%s has the tables that `npm run docs` writes",
  (name) => {
    const page = readFileSync(join(root, "docs/reference", name), "utf8");
    expect(updateParts(page)).toBe(page);
  },
);

test("docs/reference/settings.md has a row for each environment variable and secret", () => {
  const names = settings.map(({ name }) => name);
  expect(names).toEqual(expect.arrayContaining(["REPLICAS", "KV_ROOT_TOKEN"]));
  const page = readFileSync(join(root, "docs/reference/settings.md"), "utf8");
  expect(names.filter((name) => !page.includes(`\n| \`${name}\` |`))).toEqual([]);
});

test("The documented defaults are those of the store", () => {
  const defaults = settings.flatMap(({ name, fallback }) =>
    /^`\w+`$/.test(fallback) ? [[name, fallback.slice(1, -1)]] : [],
  );
  expect(defaults.length).toBeGreaterThan(8);
  expect(parseSettings(Object.fromEntries(defaults))).toEqual(parseSettings({}));
});

test("A bill has only the usage beyond the plan", () => {
  expect(Object.values(billOf({ reads: 0.1, writes: 0, gigabytes: 1 })).filter(Boolean)).toEqual([
    5,
  ]);
  // A read makes three requests, of which the plan includes a million.
  expect(
    billOf({ reads: 5, writes: 0, gigabytes: 0 })[
      "Requests to Durable Objects, 1 million included"
    ],
  ).toBeCloseTo(2.1);
});

test("docs/reference/cost.md prices the first request of an isolate by the measured cold start", () => {
  const cost = readFileSync(join(root, "docs/reference/cost.md"), "utf8");
  const [, stated] = /first requests cost about \$([\d.]+)/.exec(cost)!;
  expect(Math.abs((coldStartMs() * workerPrices.cpuMs) / Number(stated) - 1)).toBeLessThan(0.2);
});

test("http-api.cluster.test.ts has a test for each row about the HTTP API", () => {
  const tests = readFileSync(join(root, "test/cluster/http-api.cluster.test.ts"), "utf8");
  expect(documentedRows().filter((row) => !tests.includes(`"${row}":`))).toEqual([]);
});

test("Each alert has a runbook_url that leads to a section of a guide", () => {
  const alerts = readFileSync(join(root, "docs/monitoring/alerts.yml"), "utf8")
    .split("- alert: ")
    .slice(1);
  const lacksRunbook = (alert: string): boolean => {
    const link = /runbook_url: (docs\/guides\/\S+#\S+)/.exec(alert)?.[1];
    return link === undefined || !leadsSomewhere(join(root, "README.md"), link);
  };
  expect(alerts).not.toEqual([]);
  expect(alerts.filter(lacksRunbook)).toEqual([]);
});

test("The panels of the Grafana dashboard do not overlap", () => {
  const text = readFileSync(join(root, "docs/monitoring/dashboard.json"), "utf8");
  const { panels } = JSON.parse(text) as {
    panels: { id: number; gridPos: { x: number; y: number; w: number; h: number } }[];
  };
  const cells = panels.flatMap(({ gridPos: { x, y, w, h } }) =>
    Array.from({ length: w * h }, (_, i) => `${x + (i % w)}/${y + Math.floor(i / w)}`),
  );
  expect(new Set(cells).size).toBe(cells.length);
  expect(Math.max(...panels.map(({ gridPos: { x, w } }) => x + w))).toBe(24);
  expect(new Set(panels.map(({ id }) => id)).size).toBe(panels.length);
});

/** The files in a folder and those below it, except the programs of earlier releases. */
function filesOf(folder: string): string[] {
  if (folder === "docs") return manualFiles().map((name) => join(folder, name));
  return readdirSync(join(root, folder), { recursive: true, encoding: "utf8" })
    .map((name) => join(folder, name))
    .filter((name) => !name.startsWith(join("test", "fixtures")));
}

function rulePage(name: string): string {
  return readFileSync(join(root, "docs/internals", name), "utf8");
}

function leadsSomewhere(page: string, link: string): boolean {
  const [path = "", section] = link.split("#");
  const target = path === "" ? page : join(dirname(page), path);
  if (!existsSync(target)) return false;
  return section === undefined || anchorsOf(target).has(section);
}

/** The anchors that GitHub gives to headings. */
function anchorsOf(page: string): ReadonlySet<string> {
  const headings = [...withoutCode(page).matchAll(/^#+ (.+)$/gm)].map(([, text]) => text!);
  const anchors = headings.map((text) =>
    text
      .toLowerCase()
      .replace(/\[([^\]]*)\]\([^)]*\)/g, "$1")
      .replace(/[^\p{L}\p{N}\s_-]/gu, "")
      .replaceAll(" ", "-"),
  );
  return new Set(anchors);
}

const withoutCode = (page: string): string =>
  readFileSync(page, "utf8").replace(/^```[^]*?^```/gm, "");
