/**
 * `npm run build:bundles`: writes the dashboard's bundle and the OpenAPI document, which the Worker imports. Git ignores both, so
 * each command that builds or runs the Worker calls this program first. It ends at once if the source is unchanged.
 */
import { hash } from "node:crypto";
import { existsSync, globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { enableCompileCache, registerHooks } from "node:module";
import { dirname, join, normalize } from "node:path";

process.chdir(join(import.meta.dirname, "../.."));

/** The functions that return the text of each module, by its path. Their packages take seconds to load. */
const generators: Readonly<Record<string, () => Promise<string>>> = {
  "src/edge/ui/assets.generated.ts": async () =>
    (await (await import("../ui/build.ts")).buildAssets()).module,
  "src/edge/openapi/document.generated.ts": async () => {
    const { formatOpenApiModule, generateDocument } = await import("./openapi.ts");
    return formatOpenApiModule(generateDocument());
  },
};

/** Has the hashes of the source and of the modules that were generated from it. */
const stampPath = "node_modules/.cache/quorumkv/generated";

const read = (path: string): string => (existsSync(path) ? readFileSync(path, "utf8") : "");

const hashOf = (paths: readonly string[]): string =>
  hash("sha256", paths.map((path) => `${path}\0${read(path)}\0`).join(""));

function writeIfChanged(path: string, text: string): void {
  // `wrangler dev` would call this program again after each write.
  if (read(path) === text) return;
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

const outputs = Object.keys(generators).map(normalize);
const sources = globSync("src/**/*.{ts,tsx,css,html,json}").filter(
  (path) => !outputs.includes(path),
);
// The source is read first, so the next call notices an edit during this one.
const sourceHash = hashOf([
  "package.json",
  "node_modules/.package-lock.json",
  "tsconfig.json",
  ...sources.toSorted(),
]);

if (read(stampPath) !== sourceHash + hashOf(outputs)) {
  enableCompileCache();
  // The document describes the operation that serves it, which must load before the document exists.
  registerHooks({
    resolve: (specifier, context, next) =>
      specifier.endsWith("/document.generated.ts")
        ? { url: 'data:text/javascript,export const documentJson = ""', shortCircuit: true }
        : next(specifier, context),
  });
  for (const [path, generate] of Object.entries(generators)) writeIfChanged(path, await generate());
  writeIfChanged(stampPath, sourceHash + hashOf(outputs));
}
