/**
 * Checks the `base_dir` with which a project uploads the store as separate modules. Wrangler compares real paths with it.
 * So it uploads a linked package twice, and does not find a package that a workspace has installed in a parent folder.
 */
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join, relative, resolve, sep } from "node:path";
import { findConfig } from "./config-file.ts";

/** Matches the setting in TOML and JSON, but not in a comment. */
const baseDirPattern =
  /^(?!\s*(?:#|\/\/)).*?\bbase_dir"?\s*[=:]\s*["']([^"'\n]*\/dist\/worker)\/?["']/gm;

/** Matches a folder that pnpm or a similar installer names after the versions of the package and its peers. */
const versionedPattern = /\/quorumkv[@/].+\/node_modules\/quorumkv\//;

/**
 * Returns a message if a configuration names the modules of the store by a wrong path; otherwise null.
 *
 * @param named the file in the option `--config`.
 */
export function describeWrongModules(folder: string, named: string | undefined): string | null {
  const config = findConfig(folder, named);
  if (config === undefined || !existsSync(config)) return null;
  const project = realpathSync(dirname(config));
  const modules = findModules(project);
  if (modules === null) return null;
  for (const [, given = ""] of readFileSync(config, "utf8").matchAll(baseDirPattern)) {
    const path = resolve(project, given);
    const isLink = existsSync(path) && realpathSync(path) === modules;
    if (path === modules || (!isLink && !given.includes("quorumkv"))) continue;
    const effect = isLink
      ? "passes a symbolic link, so wrangler would upload the store twice"
      : "is not the folder of the installed package quorumkv";
    const right = JSON.stringify(relative(project, modules).replaceAll(sep, "/"));
    const remedy = versionedPattern.test(right)
      ? "The package's real folder changes with updates. Install packages without links " +
        '(for pnpm, add "nodeLinker: hoisted" to pnpm-workspace.yaml, delete node_modules and install again)'
      : `Set it to ${right}`;
    return (
      `base_dir in ${config} ${effect}. ${remedy}, or remove ` +
      "find_additional_modules, base_dir and rules, which lengthens cold starts"
    );
  }
  return null;
}

/** Returns the real folder of the modules; null if the project has no package quorumkv. */
function findModules(project: string): string | null {
  try {
    return dirname(createRequire(join(project, "package.json")).resolve("quorumkv/worker"));
  } catch {
    return null;
  }
}
