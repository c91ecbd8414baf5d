/** Recognizes output of wrangler that tells a user of the store nothing. Output in any other form stays as it is. */
import { stripVTControlCharacters } from "node:util";

/** Removes the store's rows from the table of additional modules. The project's own modules and the total remain. */
export function withoutStoreModules(text: string): string {
  const plain = stripVTControlCharacters(text).split("\n");
  if (!plain.some((line) => /^│ Total \(\d+ modules?\) /.test(line))) return text;
  const isStoreRow = (i: number): boolean => /^│ quorumkv[/\\]\S+\.js +│/.test(plain[i] ?? "");
  // A rule follows each row.
  return text
    .split("\n")
    .filter((_, i) => !isStoreRow(i) && !isStoreRow(i - 1))
    .join("\n");
}

/** True for the error that the runtime logs when fault injection aborts an object: `killReason` in cluster/worker/faults.ts. */
export const isKillReport = (text: string): boolean =>
  /^\S+ \[ERROR\] Uncaught Error: Instance disposed: killed by fault injection$/.test(
    stripVTControlCharacters(text).split("\n")[0]!.trimEnd(),
  );
