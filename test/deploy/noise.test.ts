import { expect, test } from "vitest";
import { killReason } from "../../src/cluster/worker/faults.ts";
import { isKillReport, withoutStoreModules } from "../../src/deploy/noise.ts";

const gray = (text: string): string => `\u001B[90m${text}\u001B[39m`;

const tableOf = (names: readonly string[]): string =>
  names.map((name) => `${gray("│")} ${name}  ${gray("│")}`).join(`\n${gray("├──┤")}\n`);

/** An error as wrangler prints it. */
const report = (text: string): string =>
  `\u001B[31m✘ \u001B[41;31m[\u001B[41;97mERROR\u001B[41;31m]\u001B[0m \u001B[1m${text} \u001B[0m\n\n`;

test("The table of modules keeps the project's own modules and the total", () => {
  const names = ["Name", "quorumkv/a-1.js", "own.js", "quorumkv/b-2.js", "Total (3 modules)"];
  expect(withoutStoreModules(tableOf(names))).toBe(
    tableOf(["Name", "own.js", "Total (3 modules)"]),
  );
});

test("Another table keeps its rows", () => {
  const table = tableOf(["Name", "quorumkv/a-1.js", "Sum"]);
  expect(withoutStoreModules(table)).toBe(table);
});

test("Only the runtime's report of a kill is left out", () => {
  expect(isKillReport(report(`Uncaught Error: ${killReason}`))).toBe(true);
  expect(isKillReport(report("Uncaught Error: the replica tries its storage again"))).toBe(false);
  expect(isKillReport(report(`the checkout failed: ${killReason}`))).toBe(false);
});
