/**
 * `npm run build:ui`: bundles the dashboard into src/edge/ui/assets.generated.ts. That file is committed,
 * so that the Worker builds with any wrangler.toml, also one without assets or a build step.
 */
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { minifySync } from "rolldown/utils";

const root = join(import.meta.dirname, "../..");

export const assetsPath = join(root, "src/edge/ui/assets.generated.ts");

/** Returns the license of a bundled package as a comment. */
function noticeOf(name: string): string {
  const license = readFileSync(join(root, "node_modules", name, "LICENSE"), "utf8").trim();
  const text = `\nContains the package ${name}, whose license requires this notice:\n\n${license}`;
  return `${text.replaceAll(/^/gm, "// ").replaceAll(/ +$/gm, "")}\n`;
}

const head = `// Written by \`npm run build:ui\` from src/ui.\n${["diff", "preact"].map(noticeOf).join("")}`;

/** Oxc, the minifier of Rolldown, makes the output of esbuild about 3 % smaller after gzip. */
function minifyAgain(script: string): string {
  const options = { module: true, compress: { target: "es2025" } };
  const { code, errors } = minifySync("app.js", script, options);
  if (errors.length > 0)
    throw new Error(`cannot minify the dashboard: ${errors.map(({ message }) => message).join()}`);
  return code;
}

export interface UiAssets {
  /** The text of the module. The same source always gives the same text. */
  readonly module: string;
  /** The paths of the source files, from the root of the repository. */
  readonly sources: readonly string[];
}

export async function buildAssets(): Promise<UiAssets> {
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints: { app: "src/ui/main.tsx", style: "src/ui/style.css" },
    outdir: "ui",
    bundle: true,
    minify: true,
    format: "esm",
    target: "es2025",
    // Calls of `createElement` are shorter than those of the JSX runtime, which name `children` each time.
    tsconfigRaw: {
      compilerOptions: {
        target: "es2025",
        jsxFactory: "createElement",
        jsxFragmentFactory: "Fragment",
      },
    },
    inject: ["preact"],
    charset: "utf8",
    legalComments: "none",
    metafile: true,
    write: false,
  });
  const textOf = (extension: string): string =>
    outputFiles.find(({ path }) => path.endsWith(extension))!.text;
  const page = readFileSync(join(import.meta.dirname, "index.html"), "utf8");
  const assets = { page, script: minifyAgain(textOf(".js")), style: textOf(".css") };
  const lines = Object.entries(assets).map(([name, text]) => {
    const etag = `"${createHash("sha256").update(text).digest("base64url").slice(0, 16)}"`;
    return `// oxfmt-ignore\nexport const ${name} = ${JSON.stringify({ etag, text })};\n`;
  });
  return {
    module: `${head}\n${lines.join("")}`,
    sources: Object.keys(metafile.inputs),
  };
}

if (import.meta.main) writeFileSync(assetsPath, (await buildAssets()).module);
