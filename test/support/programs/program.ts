import { execFileSync } from "node:child_process";

/** Returns the path of a program; null if it is not installed. */
export function findProgram(name: string): string | null {
  try {
    return execFileSync("which", [name], { encoding: "utf8" }).trim();
  } catch {
    return null;
  }
}
