/** Finds the configuration that wrangler deploys. */
import { existsSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";

/** In the order in which wrangler looks for them. */
const wranglerNames = ["wrangler.json", "wrangler.jsonc", "wrangler.toml"];

/** `cf migrate` writes this file, and leaves the one of wrangler next to it. */
const newName = "cloudflare.config.ts";

function findUpwards(folder: string, names: readonly string[]): string | undefined {
  const found = names.map((name) => join(folder, name)).find(existsSync);
  return found ?? (dirname(folder) === folder ? undefined : findUpwards(dirname(folder), names));
}

/** @param named the file in the option `--config`. */
export const findConfig = (folder: string, named: string | undefined): string | undefined =>
  named === undefined ? findUpwards(resolve(folder), wranglerNames) : resolve(folder, named);

/** Returns a message if the Worker is configured in a file that wrangler would ignore; otherwise null. */
export function describeReplacedConfig(folder: string, named: string | undefined): string | null {
  const names = [newName, ...wranglerNames];
  const nearest =
    named === undefined ? findUpwards(resolve(folder), names) : resolve(folder, named);
  // A file with another name belongs to another Worker.
  if (nearest === undefined || !names.includes(basename(nearest))) return null;
  const file = join(dirname(nearest), newName);
  if (!existsSync(file)) return null;
  return (
    `${file} configures this Worker, but quorumkv deploy uses wrangler, which would ignore that file. ` +
    "Deploy with `npx cf deploy` (docs/guides/add-to-a-worker.md#cloudflareconfigts), or delete the file to stay with wrangler"
  );
}
