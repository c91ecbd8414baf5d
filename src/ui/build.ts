/** Bundles the dashboard into a module of the Worker, so that a store needs no static assets in its wrangler.toml. */
import { createHash } from "node:crypto";
import { globSync, readFileSync } from "node:fs";
import { isAbsolute, join, relative } from "node:path";
import { build } from "esbuild";
import { build as bundle, type OutputChunk } from "rolldown";

const root = join(import.meta.dirname, "../..");

/** Returns the license of a bundled package as a comment. */
function noticeOf(name: string): string {
  const [path = ""] = globSync(join(root, "node_modules", name, "LICENSE*"));
  const license = readFileSync(path, "utf8").trim();
  const text = `\nContains the package ${name}, whose license requires this notice:\n\n${license}`;
  return `${text.replaceAll(/^/gm, "// ").replaceAll(/ +$/gm, "")}\n`;
}

const head = `// Written by \`npm run build:bundles\` from src/ui.\n${["diff", "preact"].map(noticeOf).join("")}`;

const hashOf = (text: string): string =>
  createHash("sha256").update(text).digest("base64url").slice(0, 16);

export interface UiAssets {
  /** The text of the module. The same source always gives the same text. */
  readonly module: string;
  /** The paths of the source files, from the root of the repository. */
  readonly sources: readonly string[];
}

/**
 * @param draft the scripts of an earlier pass. Similar code compresses better side by side, so the entry point of each
 * script then imports its modules without JSX before the views.
 */
async function bundleScripts(draft: readonly OutputChunk[] = []): Promise<OutputChunk[]> {
  const transform = (code: string, id: string): string | null => {
    const ids = draft.find((each) => each.facadeModuleId === id)?.moduleIds;
    const first = ids?.filter((each) => /\.(ts|m?js)$/.test(each) && isAbsolute(each));
    return first ? first.map((each) => `import ${JSON.stringify(each)};`).join("") + code : null;
  };
  const { output } = await bundle({
    cwd: root,
    input: { app: "src/ui/main.tsx" },
    tsconfig: false,
    optimization: { inlineConst: { mode: "all" } },
    plugins: [{ name: "order", transform }],
    // The second script imports what it shares from the first.
    preserveEntrySignatures: false,
    transform: {
      target: "es2025",
      // Calls of `h` are shorter than those of the JSX runtime, which name `children` each time.
      jsx: { runtime: "classic", pragma: "h", pragmaFrag: "Fragment" },
      inject: { h: ["preact", "h"], Fragment: ["preact", "Fragment"] },
    },
    output: { minify: true, chunkFileNames: "[name].js", comments: false },
    write: false,
  });
  return output.filter((each) => each.type === "chunk");
}

export async function buildAssets(): Promise<UiAssets> {
  const chunks = await bundleScripts(await bundleScripts());
  if (chunks.length !== 2) throw new Error("the Worker serves only app.js and pages.js");
  const [app, pages] = chunks.map(({ code }) => code) as [string, string];
  const styles = await build({
    entryPoints: [join(import.meta.dirname, "style.css")],
    minify: true,
    charset: "utf8",
    write: false,
  });
  const assets = {
    page: readFileSync(join(import.meta.dirname, "index.html"), "utf8"),
    script: app.replace("./pages.js", `./pages.js?v=${hashOf(pages)}`),
    pages,
    style: styles.outputFiles.map(({ text }) => text).join(""),
  };
  const lines = Object.entries(assets).map(([name, text]) => {
    const etag = `"${hashOf(text)}"`;
    return `// oxfmt-ignore\nexport const ${name} = ${JSON.stringify({ etag, text })};\n`;
  });
  return {
    module: `${head}\n${lines.join("")}`,
    sources: chunks.flatMap(({ moduleIds }) => moduleIds.map((id) => relative(root, id))),
  };
}
