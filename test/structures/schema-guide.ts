/** The examples of docs/guides/change-a-schema.md, as programs. */
import { z } from "zod";
import type { QuorumKV } from "../../src/client/index.ts";
import { type Collection, collection } from "../../src/structures/collection.ts";
import { readGuide } from "../client/recipe-under-test.ts";
import { examplesIn, run, toProgram } from "../support/manual/run-examples.ts";

export type Fields = Record<string, string | undefined>;
export type Users = Collection<Fields, Fields, string>;
export type Definitions = Record<string, (kv: QuorumKV) => Users>;

const [introduction, ...sections] = readGuide("change-a-schema").split(/^#{2,3} /m);

/** Returns the text up to the next heading of any level. */
export const sectionOf = (heading: string): string =>
  sections.find((text) => text.startsWith(`${heading}\n`))!;

/** Returns a function that runs the example of a procedure, and returns `users` and the definition of each step. */
export async function compileSteps(
  heading: string,
  edit = (code: string): string => code,
): Promise<(names?: object) => Promise<Definitions>> {
  const code = [introduction!, sectionOf(heading)].flatMap(examplesIn).map(edit);
  const steps = code.join("").match(/(?<=^const )step\d/gm) ?? [];
  const program = await toProgram([...code, `return { users, ${steps.join()} };`]);
  return (names) => run(program, { collection, z, ...names }) as Promise<Definitions>;
}

/** Returns a function that runs a script for a definition, and returns the errors that it prints. */
async function compileScript(heading: string, edit = (code: string): string => code) {
  const program = await toProgram(examplesIn(sectionOf(heading)).map(edit));
  return async (users: Definitions[string], kv: QuorumKV): Promise<string[]> => {
    const printed: string[] = [];
    await run(program, { users, kv, console: { error: (line: string) => printed.push(line) } });
    return printed;
  };
}

export const build = await compileScript("Build the indexes");
export const convert = await compileScript("Convert the records", (code) =>
  // The old fields of all procedures.
  code.replace('["note"]', '["note", "admin", "name"]'),
);
export const checkDefinition = await compileScript("Check a definition before you deploy it");
