/**
 * Loosens the CLI tests of the previous release (.ci/previous-tests.mjs). Scripts rely on exit codes, standard output and
 * JSON, so a new or reworded message on standard error is no break. The present tests check those messages.
 */
import { expect } from "vitest";

interface Cli {
  run(...args: never[]): Promise<{ readonly stderr: string }>;
}

/** Lets the whole standard error of a command equal any text, unless it is empty or JSON. Checks of its parts still apply. */
export function loosenStderr(cli: Cli): void {
  const messages = new Set<unknown>();
  const run = Reflect.get(cli, "run");
  cli.run = async function (...args) {
    const completed = await run.apply(this, args);
    if (/^[^{]/.test(completed.stderr)) messages.add(completed.stderr);
    return completed;
  };
  const isLoose = (actual: unknown, expected: unknown): boolean =>
    messages.has(actual) && typeof expected === "string" && !expected.startsWith("{");
  expect.addEqualityTesters([(actual, expected) => isLoose(actual, expected) || undefined]);
}
