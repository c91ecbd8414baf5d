import { readFileSync } from "node:fs";
import { join } from "node:path";

const read = (page: string): string =>
  readFileSync(join(import.meta.dirname, "../../../docs/guides", page), "utf8");

/** Returns the whole files in these guides, by path. Each follows its path and a colon. */
export function filesIn(...pages: readonly string[]): ReadonlyMap<string, string> {
  const text = pages.map(read).join("\n");
  const files = text.matchAll(/`([\w./]+)`:\n\n```\w+\n([^]*?)^```/gm);
  return new Map(Array.from(files, ([, name, code]) => [name!, code!]));
}

/** Returns the first code block below a heading of a guide. */
export const codeBelow = (page: string, heading: string): string =>
  /^```\w+\n([^]*?)^```/m.exec(read(page).split(`## ${heading}\n`)[1]!)![1]!;

/** The files of "Test and develop" that belong to the Worker of add-to-a-worker.md. The others need another Worker. */
const testFiles = new Set([
  "vitest.config.ts",
  "index.test.ts",
  "faults.test.ts",
  "failover.test.ts",
]);

/** The files of "Build a live page". Those of the logs on the same page need another Worker. */
const livePageFiles = new Set(["live.ts", "stock.ts", "page.js", "token.ts"]);

/** The whole files in the guides about Workers. */
export const workerExamples: ReadonlyMap<string, string> = new Map([
  ...filesIn("add-to-a-worker.md", "tenants.md"),
  ...[...filesIn("watches-and-logs.md")].filter(([name]) => livePageFiles.has(name)),
  ...[...filesIn("test-routes-and-workers.md")].filter(([name]) => testFiles.has(name)),
]);

/** The guide's wrangler.toml after all of its steps. */
export const completeSettings = [
  codeBelow("add-to-a-worker.md", "Shorten cold starts"),
  workerExamples.get("wrangler.toml"),
  codeBelow("add-to-a-worker.md", "Deploy it"),
].join("\n");
