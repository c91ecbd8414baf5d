import { readFileSync } from "node:fs";
import { join } from "node:path";
import { requestHeaders } from "../../../src/edge/openapi/headers.ts";

/** Pages about the HTTP API. Each of their tables has a name, so that it cannot be left out by mistake. */
const apiPages = ["http-api.md", "administration.md", "api-reference.md"];

/** Pages in which only the tables and lists with a name have tests. */
const otherPages = [
  "cli.md",
  "guarantees.md",
  "limits.md",
  "../guides/concepts.md",
  "details/client-libraries.md",
];

/** Parameters that most operations accept. Each has one row, instead of one for each path. */
const commonParameters = ["consistency", "max_staleness", "stale_if_error", "timeout"];

/**
 * The rows of all tables and lists about the HTTP API, as `table: id`. A comment before each names it. The
 * id of a row is its first comment or, without one, its first code, so that other text can be reworded. In a
 * list, it can also be the text before the colon. What the page `/docs` lists counts as rows too.
 */
export function documentedRows(): string[] {
  const rows = [...apiPages, ...otherPages].flatMap((page) =>
    partsOf(readFileSync(join(import.meta.dirname, "../../../docs/reference", page), "utf8"))
      .filter(({ name }) => name !== null || apiPages.includes(page))
      .flatMap(({ name, rows: texts }) => texts.map((text) => describeRow(name, text))),
  );
  // The methods of a path share parameters.
  return [...new Set([...rows, ...describeOperations()])];
}

interface Operation {
  readonly parameters?: readonly { readonly in?: string; readonly name: string }[];
}

/**
 * A row for each path, each of its query parameters, and each request header. The paths are those of the recorded
 * OpenAPI document, which test/edge/api-docs/document.test.ts compares with the present one.
 */
function describeOperations(): string[] {
  const paths = readFileSync(join(import.meta.dirname, "../../fixtures/openapi.jsonl"), "utf8")
    .split("\n")
    .filter((line) => line.startsWith('{"/'))
    .flatMap((line) =>
      Object.entries(JSON.parse(line) as Record<string, Record<string, Operation>>),
    );
  const endpoints = paths.flatMap(([fullPath, methods]) => {
    const path = fullPath.replace("/v1/ns/{namespace}/", "…/");
    // A request to one replica has the parameters of `…/keys/{key}`.
    const names = (path.includes("/replicas/") ? [] : Object.values(methods))
      .flatMap(({ parameters = [] }) => parameters)
      .filter((parameter) => parameter.in === "query" && !commonParameters.includes(parameter.name))
      .map(({ name }) => `parameters of ${path.replace("…", "")}: ${name}`);
    return [`endpoints: ${path}`].concat(names);
  });
  return [
    ...endpoints,
    ...commonParameters.map((name) => `common parameters: ${name}`),
    ...Object.keys(requestHeaders).map((name) => `request headers: ${name}`),
  ];
}

interface Part {
  /** Null for a table without a comment. */
  readonly name: string | null;
  readonly rows: readonly string[];
}

/** Returns the lists with a name, and all tables except a table of tasks, which only links to sections. */
function partsOf(page: string): Part[] {
  const blocks = page.split(/\n{2,}/);
  return blocks.flatMap((block, i) => {
    const [, name = null] = /^<!-- (?:table|generated): (.+) -->$/m.exec(blocks[i - 1] ?? "") ?? [];
    if (/^\|(?! Task \|).*\n\| ?---/.test(block))
      return [{ name, rows: block.split("\n").slice(2) }];
    return name === null ? [] : [{ name, rows: block.split(/^- /m).slice(1) }];
  });
}

function describeRow(table: string | null, row: string): string {
  const label = row.startsWith("|") ? row : row.split(":", 1)[0]!;
  const [, id = label] = /<!-- (.+?) -->/.exec(row) ?? /`(.+?)`/.exec(label) ?? [];
  return `${table ?? "a table without a name"}: ${id}`;
}
