import { readFile } from "node:fs/promises";
import { extname, join } from "node:path";

/** `.ts` in the repository, and `.js` in the npm package, which has each program as one built file. */
const extension = extname(new URL(import.meta.url).pathname);

/** Returns the path of a file of this folder that runs outside of this process. */
export const programPath = (name: string): string => join(import.meta.dirname, name + extension);

let bundle: Promise<string> | undefined;

/** Returns the deployed code with fault injection as one ES module. Each process bundles it once. */
export const loadLocalWorker = (): Promise<string> => (bundle ??= readLocalWorker());

async function readLocalWorker(): Promise<string> {
  const path = programPath("local-worker");
  if (extension === ".js") return readFile(path, "utf8");
  const { build } = await import("esbuild");
  const { outputFiles } = await build({
    entryPoints: [path],
    bundle: true,
    format: "esm",
    target: "es2025",
    external: ["cloudflare:*"],
    sourcemap: "inline",
    // Miniflare copies the code repeatedly as it starts: with the sources, a start takes a third
    // longer.
    sourcesContent: false,
    write: false,
  });
  return outputFiles[0]!.text;
}
