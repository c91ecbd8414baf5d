/** Writes the generated tables of the documentation and the OpenAPI document, from the code of the API: `npm run docs`. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { advice } from "../src/edge/openapi/advice.ts";
import { createOpenApiDocument } from "../src/edge/openapi/document.ts";
import { requestHeaders, responseHeaders } from "../src/edge/openapi/headers.ts";
import { packDocument } from "../src/edge/openapi/shared-headers.ts";
import { metrics } from "../src/edge/metrics/catalog.ts";
import { storeMetrics } from "../src/edge/overview/metrics.ts";
import { type ApiOperation, commonParameters } from "../src/edge/operation.ts";
import { operations } from "../src/edge/openapi/operations.ts";
import { type ProblemCode, type ProblemKind, problemKinds } from "../src/edge/problem.ts";
import {
  describeParameter,
  type Parameter,
  type ParameterName,
  parameters,
} from "../src/edge/request/parameters.ts";
import { limits } from "./limits.ts";

/** The tables and lists by the names in their markers. */
const parts: Readonly<Record<string, () => string>> = {
  endpoints: () => formatList(listEndpoints()),
  "common parameters": () => formatList(commonParameters.flatMap(describeMeanings)),
  parameters: () =>
    formatList(
      (Object.keys(parameters) as ParameterName[])
        .filter((name) => !commonParameters.includes(name))
        .toSorted()
        .flatMap(describeMeanings),
    ),
  "request headers": () => formatHeaders(requestHeaders),
  "response headers": () => formatHeaders(responseHeaders),
  errors: () => formatList(Object.entries(problemKinds).map(describeError)),
  limits: () => formatList(limits),
  metrics: () =>
    formatTable(
      ["Metric", "Meaning"],
      metrics.map(({ name, help }) => [`\`${name}\``, escapeText(help)]),
    ),
  "store metrics": () =>
    formatTable(
      ["Metric", "Meaning"],
      storeMetrics.map(({ name, help }) => [`\`${name}\``, escapeText(help)]),
    ),
};

/** Replaces the generated parts of the page. A marker names each: `<!-- generated: errors -->`. */
export const updateParts = (page: string): string =>
  page.replaceAll(/(<!-- generated: (.+) -->\n)[^]*?(<!-- end -->)/g, (_, start, name, end) => {
    const format = parts[name];
    if (format === undefined) throw new Error(`there is no part ${name}`);
    return `${start}\n${format()}\n${end}`;
  });

/** An item of a list: a name and its description, which can be empty. */
type Item = readonly [name: string, description: string];

/** The sections about the paths that begin with these names. */
const sections: Readonly<Record<string, string>> = {
  ns: "administration.md#namespaces",
  compact: "administration.md#compaction",
  backups: "administration.md#backups",
  keys: "http-api.md#keys",
  txn: "http-api.md#transactions",
  get: "http-api.md#several-keys",
  watch: "http-api.md#watches",
  leases: "http-api.md#leases",
  locks: "http-api.md#locks",
  history: "http-api.md#history",
  export: "administration.md#export-and-import",
  import: "administration.md#export-and-import",
  cluster: "administration.md#cluster",
  tokens: "administration.md#access-control",
  livez: "administration.md#health",
  readyz: "administration.md#health",
  status: "administration.md#status-of-all-namespaces",
  metrics: "administration.md#metrics",
};

/** One item for the methods of a path that need the same permission and have the same parameters. */
function listEndpoints(): readonly Item[] {
  const endpoints = operations
    // The page says that these are the same as those of `…/keys/{key}`.
    .filter(({ path }) => !path.includes("/replicas/"))
    .map((operation) => ({
      method: operation.method,
      target: `${formatPath(operation.path)} (${formatPermissions(operation)})`,
      names: formatNames(operation),
    }));
  const groups = Map.groupBy(endpoints, ({ target, names }) => `${target}: ${names}`);
  return Array.from(groups.values(), (group) => {
    const { target, names } = group[0]!;
    return [`${group.map(({ method }) => method).join(", ")} ${target}`, names];
  });
}

function formatPath(path: string): string {
  const [, name = ""] = /^(?:\/v1\/ns\/\{namespace\}(?=\/))?\/(?:v1\/)?([\w.]+)/.exec(path) ?? [];
  const text = `\`${shorten(path)}\``;
  return name in sections ? `[${text}](${sections[name]})` : text;
}

/** Most paths are below that of a namespace. */
const shorten = (path: string): string => path.replace("/v1/ns/{namespace}/", "…/");

/** An asterisk stands for all keys. */
function formatPermissions({ needs, orNeeds, isPublicWithout }: ApiOperation): string {
  if (needs.length === 0) return "public";
  if (needs.includes("root")) return "root token";
  const format = (need: string): string =>
    `\`${need.replace(":all", "")}\`${need.endsWith(":all") ? "\\*" : ""}`;
  const or = orNeeds === undefined ? "" : ` or ${format(orNeeds)}`;
  const when = isPublicWithout === undefined ? "" : ` with \`${isPublicWithout}\``;
  return needs.map(format).join(", ") + or + when;
}

const formatNames = ({ query = [] }: ApiOperation): string =>
  query
    .filter((name) => !commonParameters.includes(name))
    .map((name) => `\`${name}\``)
    .join(", ");

/** The usual meaning of a parameter, and those in other operations. */
function describeMeanings(name: ParameterName): readonly Item[] {
  const { description, exceptions = {} }: Parameter = parameters[name];
  const others = operations
    .filter(({ id }) => id in exceptions)
    .map(({ id, path }): Item => [
      `\`${name}\` of \`${shorten(path)}\``,
      escapeText(describeParameter(name, id)),
    ]);
  return [[`\`${name}\``, escapeText(description)], ...others];
}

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
  items
    .map(([name, description]) => `- ${name}${description === "" ? "" : `: ${description}`}\n`)
    .join("");

function formatTable(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const lines = [head, ...rows].map((cells) => `| ${cells.join(" | ")} |\n`);
  return lines.toSpliced(1, 0, `|${"---|".repeat(head.length)}\n`).join("");
}

const escapeText = (text: string): string => text.replaceAll(/[*|<]/g, String.raw`\$&`);

/** The file is committed, so that the Worker builds without a build step. */
export const openApiModulePath = join(
  import.meta.dirname,
  "../src/edge/openapi/document.generated.ts",
);

/** Returns the text of that file. The document is a string, which a cold start parses much faster than an object. */
export const formatOpenApiModule = (): string => `\
// Written by \`npm run docs\` from the operations in src/edge/api.

// oxfmt-ignore
export const documentJson: string = ${JSON.stringify(packDocument(JSON.stringify(createOpenApiDocument(operations))))};
`;

if (import.meta.main) {
  writeFileSync(openApiModulePath, formatOpenApiModule());
  for (const name of [
    "reference/api-reference.md",
    "reference/limits.md",
    "guides/monitoring.md",
  ]) {
    const path = join(import.meta.dirname, name);
    writeFileSync(path, updateParts(readFileSync(path, "utf8")));
  }
}
