/** Runs the TypeScript examples of the manual, and checks the results that their comments show. */
import { transform } from "esbuild";

export const withoutImports = (code: string): string => code.replaceAll(/^import .*\n/gm, "");

/** Runs the body of an async function. Not a direct eval, so the code sees only these names and the globals. */
export function run(code: string, names: object): Promise<unknown> {
  const AsyncFunction = Object.getPrototypeOf(async () => {}).constructor as FunctionConstructor;
  return AsyncFunction(...Object.keys(names), code)(...Object.values(names));
}

/** Returns the examples except whole files, which follow their name or have an export. Other tests run these. */
export const examplesIn = (page: string): string[] =>
  [...page.matchAll(/(?<!`:\n\n)^```ts\n(.*?)^```$/gms)]
    .map(([, code]) => code!)
    .filter((code) => !/^export /m.test(code));

/** A line like `call; // result`. */
export const checkedCall = /^(?!const|\s)(.+); \/\/ (.+)$/gm;

/** Lets each example continue those before it, and turns `call; // result` into `check(call, result)`. */
export async function toProgram(examples: readonly string[]): Promise<string> {
  const blocks = examples.map(
    (code) => `{\n${withoutImports(code).replaceAll(checkedCall, "check(await ($1), $2);")}`,
  );
  const program = `return (async () => {${blocks.join("\n")}${"}".repeat(blocks.length)}})();`;
  // The runtime of the tests may not support `using` yet.
  return (await transform(program, { loader: "ts", target: "es2022" })).code;
}
