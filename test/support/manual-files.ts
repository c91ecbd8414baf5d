import { readdirSync } from "node:fs";
import { join } from "node:path";

const docs = join(import.meta.dirname, "../../docs");

/** What running an example leaves in its folder. .gitignore and the `files` of package.json exclude it too. */
const leftByExample =
  /^examples\/[^/]+\/(?:\..*|node_modules|dist|package-lock\.json|quorumkv\.tgz|worker-configuration\.d\.ts)$/;

/** Returns the sorted paths of the files in `docs`, relative to that folder. */
export function manualFiles(folder = ""): string[] {
  return readdirSync(join(docs, folder), { withFileTypes: true })
    .flatMap((entry) => {
      const path = folder + entry.name;
      if (leftByExample.test(path)) return [];
      return entry.isDirectory() ? manualFiles(`${path}/`) : [path];
    })
    .toSorted();
}
