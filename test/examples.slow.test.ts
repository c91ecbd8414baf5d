/** The TypeScript examples of the manual compile in strict mode, as users would copy them. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { compileExamples } from "./support/manual/examples.ts";
import { manualFiles } from "./support/manual/manual-files.ts";

const root = join(import.meta.dirname, "..");
const pages = [
  "README.md",
  ...manualFiles()
    .filter((name) => name.endsWith(".md"))
    // Tests in test/package compile these pages, with the packages and files that they need.
    .filter((name) => !/^guides\/(?:integrations|tutorial)\.md$/.test(name))
    .map((name) => `docs/${name}`),
];

const paths = {
  quorumkv: [join(root, "src/client/index.ts")],
  "quorumkv/namespaces": [join(root, "src/client/namespaces.ts")],
  "quorumkv/history": [join(root, "src/client/history.ts")],
  "quorumkv/collection": [join(root, "src/structures/collection.ts")],
  "quorumkv/mirror": [join(root, "src/structures/mirror.ts")],
  "quorumkv/queue": [join(root, "src/structures/queue.ts")],
  "quorumkv/worker": [join(root, "src/package/worker.ts")],
  "quorumkv/faults": [join(root, "src/cluster/worker-faults.ts")],
  "quorumkv/testing": [join(root, "src/cluster/start.ts")],
  "quorumkv/*": [join(root, "src/adapters/*.ts")],
};

/**
 * Returns an example that calls each method with the parameters of its signature in the reference, and
 * returns the result as the type that the reference names.
 */
function callsOfSignatures(): string {
  const read = (path: string): string => readFileSync(join(root, path), "utf8");
  const types = read("src/client/index.ts").match(/\b[A-Z]\w+(?=,| \})/g)!;
  const calls = [...read("docs/reference/client.md").matchAll(/^```typescript\n(.*?)\n```$/gms)]
    .flatMap(([, lines]) => lines!.split("\n"))
    .map((line) => {
      const method = /^([\w.]+)(<[\w, ]+>)?\((.*)\): (.*)$/.exec(line);
      if (method === null) return line.replace(/^(.*?): (.*)$/, "(): $2 => $1;");
      const [, name, generics = "", parameters, result] = method;
      const values = `...values: Parameters<(${parameters}) => void>`;
      return `${generics}(${values}): ${result} => ${name}${generics}(...values);`;
    });
  expect(calls.length).toBeGreaterThan(30);
  return [
    "```ts",
    `import type { ${types.join(", ")} } from "quorumkv";`,
    "export declare const txn: Transaction, lock: Lock, lease: Lease;",
    ...calls,
    "```\n",
  ].join("\n");
}

test("The TypeScript examples of README.md and docs, and the signatures of the client, compile", async () => {
  // test/package/vite.test.ts compiles the configuration of Vite, with its packages.
  const vite = /^```ts\nimport .* from "@cloudflare\/vite-plugin";\n[^]*?^```$/gm;
  // test/package/recipes.test.ts compiles these sections, with the files that they import.
  const withOtherFiles = /^## (?:Routes of a framework|A second Worker)\n[^]*?(?=^## )/gm;
  const texts = pages.map((page) => {
    const text = readFileSync(join(root, page), "utf8");
    return [page, text.replaceAll(vite, "").replaceAll(withOtherFiles, "")] as const;
  });
  const mistake = "```ts\nawait kv.put('a', '1', { tll: 1 });\n```\n";
  const all = new Map([...texts, ["signatures.md", callsOfSignatures()], ["mistake.md", mistake]]);
  const cache = join(root, "node_modules/.cache");
  expect(await compileExamples(all, cache, paths)).toEqual([
    expect.stringMatching(/^mistake-1.ts.*'tll'/),
  ]);
});
