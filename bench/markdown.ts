import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** The manual that benchmarks update. .ci/soak sets the environment variable to a copy. */
export const docs = process.env["BENCH_DOCS"] ?? join(import.meta.dirname, "../docs");

/** Replaces the text between the markers of this name in a page of docs. */
export function writeMeasured(page: string, measured: string, name: string): void {
  const path = join(docs, page);
  const [before, , after] = readFileSync(path, "utf8").split(new RegExp(`<!-- /?${name} -->\\n`));
  if (after === undefined) throw new Error(`${path} has no markers "${name}"`);
  const text = `${before}<!-- ${name} -->\n${measured}<!-- /${name} -->\n${after}`;
  writeFileSync(path, text);
}

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(" | ")} |\n`;
  return line(head) + line(head.map(() => "---")) + rows.map(line).join("");
}

export const rounded = (value: number): string => value.toFixed(value < 10 ? 1 : 0);
