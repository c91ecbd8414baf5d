/** Compiles the TypeScript examples of the manual in strict mode, as users would copy them. */
import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { promisify } from "node:util";

const root = join(import.meta.dirname, "../../..");

/** Names that examples use without a declaration, and the types that `wrangler types` would create. */
const ambient = `
  import type { QuorumKV } from "quorumkv";
  declare global {
    const kv: QuorumKV;
    const env: Env;
    interface Env {
      readonly KV: Fetcher;
      readonly KV_ADMIN: Fetcher;
      readonly REPLICA: DurableObjectNamespace;
    }
    namespace Cloudflare {
      interface GlobalProps {
        mainModule: typeof import("quorumkv/worker");
      }
    }
  }`;

const options = {
  target: "es2025",
  lib: ["es2026", "esnext.disposable"],
  module: "esnext",
  moduleResolution: "bundler",
  types: ["@cloudflare/workers-types", "node"],
  strict: true,
  noEmit: true,
  skipLibCheck: true,
  allowImportingTsExtensions: true,
};

/** Returns modules: each example with an export, and one of the others, which continue each other. */
function modulesOf(page: string): string[] {
  const examples = [...page.matchAll(/^```ts\n(.*?)^```$/gms)].map(([, code]) => code!);
  const isFile = (code: string) => /^export /m.test(code);
  const files = examples.filter(isFile);
  const parts = examples.filter((code) => !isFile(code));
  if (parts.length === 0) return files;
  const statements = parts.flatMap((code) => code.match(/^import .*?;$/gms) ?? []);
  const imports = new Set(statements.flatMap(splitImport));
  // An example can declare the names of earlier ones again.
  const body = parts.map((code) => `{\n${code.replaceAll(/^import .*?;$/gms, "")}`).join("\n");
  return [...files, `${[...imports].join("\n")}\nexport {};\n${body}${"}".repeat(parts.length)}\n`];
}

/**
 * Returns the errors of the examples of some pages.
 *
 * @param parent a folder from which the packages of the examples are found.
 * @param paths the sources of packages that are not installed.
 */
export async function compileExamples(
  texts: ReadonlyMap<string, string>,
  parent: string,
  paths: Readonly<Record<string, readonly string[]>> = {},
): Promise<string[]> {
  mkdirSync(parent, { recursive: true });
  const folder = mkdtempSync(join(parent, "examples-"));
  writeFileSync(join(folder, "ambient.d.ts"), ambient);
  const compilerOptions = { ...options, paths };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify({ compilerOptions }));
  for (const [name, text] of texts) {
    for (const [i, code] of modulesOf(text).entries()) {
      writeFileSync(join(folder, `${basename(name, ".md")}-${i + 1}.ts`), code);
    }
  }
  try {
    await promisify(execFile)(join(root, "node_modules/.bin/tsc"), ["-p", folder], { cwd: folder });
    return [];
  } catch (error) {
    const { stdout } = error as { readonly stdout: string };
    // Users get the declarations of the package, so the options need not suit its source.
    return stdout.split("\n").filter((line) => /^\w/.test(line));
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** Returns one import for each name, since examples can import overlapping lists of names. */
function splitImport(statement: string): string[] {
  const [, names, source] = /^import \{(.*)\} from (.*);$/s.exec(statement) ?? [];
  if (names === undefined) return [statement];
  const each = names.split(",").map((name) => name.trim());
  return each.filter((name) => name !== "").map((name) => `import { ${name} } from ${source};`);
}
