/** The files of the packed package, as users get them without the repository. No test here needs a registry. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, posix, relative } from "node:path";
import { beforeAll, expect, inject, test } from "vitest";
import { manualFiles } from "../support/manual/manual-files.ts";
import { run } from "./user-project.ts";

/** The text of each packed file, by its path in the package. */
const packed = new Map<string, string>();

beforeAll(async () => {
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-contents-"));
  try {
    await run(folder, "tar", "-xzf", inject("tarball"), "--strip-components=1");
    for (const path of filesIn(folder)) packed.set(path, readFileSync(join(folder, path), "utf8"));
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test("the package has the build and the whole manual, and no source files", () => {
  const paths = [...packed.keys()];
  expect(paths.filter((path) => !/^(?:dist|docs)\//.test(path))).toEqual([
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "LICENSE",
    "README.md",
    "SECURITY.md",
    "package.json",
  ]);
  const manual = manualFiles().filter((path) => !/^[^/]+\.ts$|^tsconfig/.test(path));
  expect(paths.filter((path) => path.startsWith("docs/"))).toEqual(
    manual.map((path) => `docs/${path}`),
  );
  expect(paths.filter((path) => /^dist\/.*(?<!\.js|\.js\.map|\.d\.ts)$/.test(path))).toEqual([
    "dist/LICENSES.txt",
  ]);
});

test("the declarations of the client refer to no module of the server", () => {
  const reached = new Set(["dist/types/client/index.d.ts"]);
  for (const path of reached) {
    for (const [, name] of packed.get(path)!.matchAll(/"(\.[^"]*)\.js"/g))
      reached.add(posix.join(posix.dirname(path), `${name}.d.ts`));
  }
  const folders = new Set(reached.values().map((path) => path.split("/")[2]));
  expect(folders).toEqual(new Set(["client", "protocol"]));
});

// test/docs.test.ts checks the sections that the links name.
test("each relative link and image of a packed page leads to a packed file", () => {
  const links = [...packed]
    .filter(([page]) => page.endsWith(".md"))
    .flatMap(([page, text]) =>
      linkedPaths(text).map((path) => ({ page, to: posix.join(posix.dirname(page), path) })),
    );
  expect(links).toContainEqual({ page: "README.md", to: "docs/guides/dashboard.png" });
  expect(links).toContainEqual({ page: "docs/README.md", to: "README.md" });
  expect(links.filter(({ to }) => !packed.has(to))).toEqual([]);
});

/** Returns the paths in the links, images, link definitions and HTML attributes of a page, without their sections. */
function linkedPaths(page: string): string[] {
  const prose = page.replaceAll(/^ *```[^]*?^ *```/gm, "").replaceAll(/`[^`\n]*`/g, "");
  const targets = prose.matchAll(/(?:\]\(|^\[[^\]]+\]: +|\b(?:src|href)=")([^\s)"#]+)/gm);
  return Array.from(targets, ([, target]) => target!).filter((to) => !/^[a-z]+:/.test(to));
}

/** Returns the sorted paths of the files in a folder and below it. */
function filesIn(folder: string): string[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)).replaceAll("\\", "/"))
    .toSorted();
}
