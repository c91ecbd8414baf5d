/** The figures that the guide to geography copies from the tables which `npm run bench -- geography` writes. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

const guide = read("guides/geography.md");
const results = read("internals/geography-simulation.md");

test("The guide has the simulated latencies of a new namespace", () => {
  const simulated = rowsAfter(results, "| clients in | replicas in");
  const quoted = rowsAfter(guide, "| Clients in | Put");
  expect(quoted.length).toBeGreaterThan(0);
  for (const [label, ...latencies] of quoted) {
    const [, , created] = simulated.find(([region]) => label!.startsWith(`\`${region}\``)) ?? [];
    expect(latencies.join("/"), label).toBe(created);
  }
});

test("The guide has the simulated failover times of the default timers", () => {
  const [, ...times] = rowsAfter(results, "| `HEARTBEAT_MS`")[0]!;
  const medians = times.map((time) => time.split("/")[0]);
  expect(rowsAfter(guide, "| The leader |").map(([, time]) => time)).toEqual(medians);
});

function read(page: string): string {
  return readFileSync(join(import.meta.dirname, "../docs", page), "utf8");
}

/** The cells of the table whose head begins with this text. */
function rowsAfter(page: string, head: string): string[][] {
  const table = page.split("\n\n").find((block) => block.startsWith(head)) ?? "";
  return table
    .trimEnd()
    .split("\n")
    .slice(2)
    .map((row) => row.slice(2, -2).split(" | "));
}
