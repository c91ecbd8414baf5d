/**
 * Runs the commands of each file in test/scenarios and compares the whole output. `vitest -u`
 * rewrites the outputs; check every changed line.
 */
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { play } from "../support/raft/scenario.ts";

const folder = join(import.meta.dirname, "..", "scenarios");
const files = readdirSync(folder).filter((name) => name.endsWith(".txt"));

test.each(files)("%s leads to its recorded output", async (name) => {
  const path = join(folder, name);
  await expect(play(readFileSync(path, "utf8"))).toMatchFileSnapshot(path);
});

test("an unknown command is an error", () => {
  expect(() => play("cluster n1\n\nfrobnicate n1\n")).toThrow("unknown command: frobnicate n1");
});
