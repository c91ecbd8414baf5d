import { readdirSync } from "node:fs";

/** The recorded releases that simulated benchmarks can run. Earlier ones do not know all requests of the present client. */
export const releases = readdirSync(new URL("../test/fixtures", import.meta.url))
  .flatMap((name) => /^release-([\d.]+)$/.exec(name)?.[1] ?? [])
  .toSorted((a, b) => a.localeCompare(b, "en", { numeric: true }))
  .slice(-2);

export const previousRelease = releases.at(-1)!;
