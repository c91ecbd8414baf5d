import { readdirSync } from "node:fs";
import { join } from "node:path";

const docs = join(import.meta.dirname, "../../../docs");

/** Matches the files that an example generates when it runs. .gitignore and the `files` of package.json exclude them too. */
const generatedByExample =
  /^examples\/[^/]+\/(?:\..*|node_modules|dist|package-lock\.json|quorumkv\.tgz|worker-configuration\.d\.ts)$/;

/** Returns the sorted paths of the files in `docs`, relative to that folder. */
export function manualFiles(folder = ""): string[] {
  return readdirSync(join(docs, folder), { withFileTypes: true })
    .flatMap((entry) => {
      const path = folder + entry.name;
      if (generatedByExample.test(path)) return [];
      return entry.isDirectory() ? manualFiles(`${path}/`) : [path];
    })
    .toSorted();
}
