/** The environment variables and secrets, from the comments on their declarations. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

export interface Setting {
  readonly name: string;
  readonly meaning: string;
  readonly fallback: string;
  /** The section of docs/reference/settings.md. */
  readonly category: string;
}

export const settings: readonly Setting[] = ["secrets.ts", "settings.ts"].flatMap((file) => {
  const source = readFileSync(join(import.meta.dirname, "../src/protocol", file), "utf8");
  const declarations = source.matchAll(
    /^(?: {2}\/\*\*\n((?: {3}\*.*\n)+))? {2}readonly ([A-Z_]+)\?:/gm,
  );
  return Array.from(declarations, ([, comment = "", name]) => parseComment(name!, comment));
});

function parseComment(name: string, comment: string): Setting {
  // The links of a comment begin at the root of the repository.
  const text = comment
    .replaceAll(/\s*^ {3}\*\/?/gm, "")
    .replaceAll(/\]\(docs\/(?:reference\/(?:settings\.md)?)?/g, (link) =>
      link === "](docs/" ? "](../" : "](",
    );
  const [, meaning, fallback, category] =
    /^ (.+)\. @default (.+) @category (.+)$/m.exec(text) ?? [];
  if (category === undefined)
    throw new Error(`${name} needs a comment with @default and @category`);
  return { name, meaning: meaning!, fallback: fallback!, category };
}

/** Returns the table of each category, by the name in its marker. */
export const settingsTables: Readonly<Record<string, () => string>> = Object.fromEntries(
  Map.groupBy(settings, ({ category }) => category)
    .entries()
    .map(([category, members]) => [
      `settings of ${category}`,
      () => formatTable(category, members),
    ]),
);

function formatTable(category: string, members: readonly Setting[]): string {
  const head = category === "Secrets" ? "Secret | If it is missing" : "Variable | Default";
  const rows = members.map(
    ({ name, fallback, meaning }) => `| \`${name}\` | ${fallback} | ${meaning} |\n`,
  );
  return `| ${head} | Meaning |\n|---|---|---|\n${rows.join("")}`;
}
