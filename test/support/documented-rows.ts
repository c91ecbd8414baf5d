import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Pages about the HTTP API. Each of their tables has a name, so that it cannot be left out by mistake. */
const apiPages = ["http-api.md", "administration.md", "api-reference.md"];

/** Pages in which only the tables and lists with a name have tests. */
const otherPages = ["cli.md", "guarantees.md", "limits.md"];

/**
 * Parts without testable rows. Those of the parameters are tested with each endpoint that has the parameter.
 */
const untested = new Set(["terms", "parameters"]);

/**
 * The rows of all tables and lists about the HTTP API, as `table: id`. A comment before each names it. The
 * id of a row is its first comment or, without one, its first code, so that other text can be reworded. In a
 * list, it can also be the text before the colon.
 */
export function documentedRows(): string[] {
  const rows = [...apiPages, ...otherPages].flatMap((page) =>
    partsOf(readFileSync(join(import.meta.dirname, "../../docs/reference", page), "utf8"))
      .filter(({ name }) => (name === null ? apiPages.includes(page) : !untested.has(name)))
      .flatMap(({ name, rows: texts }) => texts.flatMap((text) => describeRow(name, text))),
  );
  // A path has several items if its methods need different permissions.
  return [...new Set(rows)];
}

interface Part {
  /** Null for a table without a comment. */
  readonly name: string | null;
  readonly rows: readonly string[];
}

/** Returns all tables, and the lists with a name. */
function partsOf(page: string): Part[] {
  const blocks = page.split(/\n{2,}/);
  return blocks.flatMap((block, i) => {
    const [, name = null] = /^<!-- (?:table|generated): (.+) -->$/m.exec(blocks[i - 1] ?? "") ?? [];
    if (/^\|.*\n\| ?---/.test(block)) return [{ name, rows: block.split("\n").slice(2) }];
    return name === null ? [] : [{ name, rows: block.split(/^- /m).slice(1) }];
  });
}

/** An endpoint also has a row for each of its parameters. */
function describeRow(table: string | null, row: string): string[] {
  const label = row.startsWith("|") ? row : row.split(":", 1)[0]!;
  const [, id = label] = /<!-- (.+?) -->/.exec(row) ?? /`(.+?)`/.exec(label) ?? [];
  const described = `${table ?? "a table without a name"}: ${id}`;
  if (table !== "endpoints") return [described];
  const names = row.slice(label.length).matchAll(/`(\w+)`/g);
  const path = id.replace("…", "");
  return [described, ...[...names].map(([, name]) => `parameters of ${path}: ${name}`)];
}
