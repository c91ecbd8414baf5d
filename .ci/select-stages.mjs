// Decides which stages of .ci/soak a change can affect. docs/internals/testing.md has the rules.
// Usage: node .ci/select-stages.mjs REV. Prints each affected stage, a tab, and the reason.
import { execFileSync } from "node:child_process";
import { existsSync, globSync } from "node:fs";
import { posix } from "node:path";
import { inRoot, read, sourcesIn } from "../test/support/imports.ts";
import config from "../vitest.config.mts";

const { scripts } = JSON.parse(read("package.json"));
const captures = (text, pattern) => Array.from(text.matchAll(pattern), ([, captured]) => captured);
const isWithin = (path, input) => path === input || path.startsWith(`${input}/`);
const isModule = (path) => /\.tsx?$/.test(path);

/** The build of src/ui. The Worker loads it only for a request to the dashboard, so it counts as a part of src/ui. */
const dashboard = "src/edge/ui/assets.generated.ts";

/** The files and folders that a test names in a string, because it reads, bundles or starts them. */
function pathsNamedIn({ path, code, imports }) {
  // The mutants name the files that they change, and the tests that catch them.
  if (/^(src\/|test\/mutants\/(symbol|lists\/.*|random-mutants)\.ts$)/.test(path)) return [];
  const strings = captures(code, /["`]([\w./-]+)(?:["`]|(?<=\/)\$\{)/g);
  const paths = strings.filter((text) => /^docs$|\w\/|\.(ts|json|md)$/.test(text));
  return paths
    .flatMap((text) => [text, posix.join(posix.dirname(path), text)])
    .map((name) => posix.normalize(name).replace(/\/$/, ""))
    .filter(
      (name) =>
        name !== "test" &&
        existsSync(inRoot(name)) &&
        !imports.some(({ target }) => target === name),
    );
}

const dependencies = new Map(
  ["src", "test", "bench"].flatMap(sourcesIn).map((source) => {
    const imported = source.imports.filter(({ typeOnly }) => !typeOnly).map(({ target }) => target);
    const own = isWithin(source.path, "src") ? imported.filter((to) => to !== dashboard) : imported;
    return [source.path, [...own, ...pathsNamedIn(source)]];
  }),
);

/** Maps each file and folder that the roots depend on to the nearest of those roots. */
function inputsOf(roots) {
  const inputs = new Map(roots.map((root) => [root, root]));
  // The loop also visits the entries that it adds.
  for (const [path, root] of inputs) {
    const within = isModule(path)
      ? []
      : [...dependencies.keys()].filter((each) => isWithin(each, path));
    for (const target of dependencies.get(path) ?? within)
      if (!inputs.has(target)) inputs.set(target, root);
  }
  return inputs;
}

function filesOfProject({
  test: { include, exclude, setupFiles = [], globalSetup = [] },
  resolve,
}) {
  const aliases = Object.values(resolve?.alias ?? {}).map((path) =>
    posix.relative(inRoot("."), path),
  );
  return [
    globSync(include, { cwd: inRoot("."), exclude }),
    setupFiles,
    globalSetup,
    aliases,
  ].flat();
}

/** The files that shell commands run: the tests of Vitest projects, the files of npm scripts, and the paths after `uses`. */
function rootsOf(commands) {
  const projects = captures(commands, /--project (\S+)/g);
  const npmScripts = captures(commands, /npm run --silent (\S+)/g).map((name) => scripts[name]);
  return [
    ...config.test.projects
      .filter(({ test }) => projects.includes(test.name))
      .flatMap(filesOfProject),
    ...captures(npmScripts.join(" "), /\b((?:src|test|bench)\/\S+)/g),
    ...captures(commands, /^ *uses (.*)/gm).flatMap((paths) => paths.split(" ")),
  ];
}

const soak = read(".ci/soak");
const oncePerRelease = captures(soak, /^once_per_release=\((.*)\)/gm)[0].split(" ");
const stages = Array.from(soak.matchAll(/^soak_(.+)\(\) \{\n([^]*?)^\}/gm))
  .filter(([, name]) => !oncePerRelease.includes(name))
  .map(([, name, commands]) => ({ name, inputs: inputsOf(rootsOf(commands)) }));

/** All that a test or an npm script depends on, also outside of these stages. */
const used = inputsOf([
  ...config.test.projects.flatMap(filesOfProject),
  ...captures(Object.values(scripts).join(" "), /\b((?:src|test|bench)\/\S+)/g),
]);

/** False for a path whose readers the imports cannot tell, such as a setting, a lock file or a fixture. */
function isKnown(path) {
  if (/^((src|docs|bench|test\/(mutants|package|scenarios))\/|[^/]+\.md$)/.test(path)) return true;
  if (!/^test\/(?!fixtures\/release-)/.test(path) || !isModule(path)) return false;
  // A module can only be deleted together with its imports.
  return used.has(path) || !existsSync(inRoot(path));
}

/** Maps the name of each stage that the changed paths can affect to the reason. */
export function selectStages(paths) {
  const unknown = paths.find((path) => !isKnown(path));
  if (unknown !== undefined)
    return new Map(stages.map(({ name }) => [name, `${unknown} can affect any stage`]));
  const reasons = new Map();
  for (const { name, inputs } of stages) {
    const [first, ...others] = paths.flatMap((path) => {
      const root = inputs.get(path) ?? [...inputs].find(([input]) => isWithin(path, input))?.[1];
      return root === undefined ? [] : isWithin(path, root) ? path : `${path}, through ${root}`;
    });
    if (first !== undefined)
      reasons.set(name, others.length === 0 ? first : `${first}, and ${others.length} more`);
  }
  return reasons;
}

/** Includes changes that are not committed, and both paths of a renamed file. */
function changedSince(revision) {
  const git = (...args) => execFileSync("git", args, { cwd: inRoot("."), encoding: "utf8" });
  const changed = git("diff", "-z", "--name-only", "--no-renames", revision, "--");
  const added = git("ls-files", "-z", "--others", "--exclude-standard");
  return (changed + added).split("\0").filter(Boolean);
}

if (import.meta.main)
  for (const [name, reason] of selectStages(changedSince(process.argv[2])))
    console.log(`${name}\t${reason}`);
