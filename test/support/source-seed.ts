import { spawnSync } from "node:child_process";

/** A seed from the Git hash of `src`: new after each change, and equal in all runs of one commit. 1 outside of a repository. */
export function seedOfSource(): number {
  const options = { cwd: import.meta.dirname, encoding: "utf8" } as const;
  const { status, stdout } = spawnSync("git", ["rev-parse", "HEAD:src"], options);
  return status === 0 ? 1 + Number.parseInt(stdout.slice(0, 6), 16) : 1;
}
