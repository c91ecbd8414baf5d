import { join, relative } from "node:path";
import { type Plugin, build } from "esbuild";
import { type Mutant, mutate } from "../../mutants/mutant.ts";

const root = join(import.meta.dirname, "../../..");

/** The bundles without a mutant, by their entry. */
const bundles = new Map<string, Promise<string>>();

/** Bundles a Worker into one ES module: the deployed one, or one with a known mistake. */
export function bundleWorker(mutant: Mutant | null, entry = "src/worker.ts"): Promise<string> {
  if (mutant !== null) return bundle(mutant, entry);
  if (!bundles.has(entry)) bundles.set(entry, bundle(null, entry));
  return bundles.get(entry)!;
}

async function bundle(mutant: Mutant | null, entry: string): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [join(root, entry)],
    bundle: true,
    format: "esm",
    target: "es2025",
    external: ["cloudflare:*"],
    write: false,
    plugins: mutant === null ? [] : [mutation(mutant)],
  });
  return outputFiles[0]!.text;
}

function mutation(mutant: Mutant): Plugin {
  const { file, source } = mutate(mutant);
  return {
    name: "mutation",
    setup(esbuild) {
      esbuild.onLoad({ filter: /\.ts$/ }, ({ path }) =>
        relative(root, path) === file ? { contents: source, loader: "ts" } : undefined,
      );
    },
  };
}
