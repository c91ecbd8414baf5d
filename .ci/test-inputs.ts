/** Finds everything on which the result of a test file can depend. In doubt, a file or an environment variable counts. */
import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import { delimiter, posix } from "node:path";
import { parseSync } from "rolldown/utils";

export interface TestFile {
  /** The path from the root, like all paths here. */
  readonly path: string;
  /** The modules that its project loads before each test file. */
  readonly setupFiles: readonly string[];
  /** False in workerd, which loads the Worker of a wrangler.toml without an import. */
  readonly runsInNode: boolean;
}

export interface Inputs {
  readonly hash: string;
  /** True if one of the files was edited after it was hashed. */
  hasChanged(): boolean;
}

/** Each test depends on these files. */
const configuration =
  /^(?:package(?:-lock)?\.json|vitest\.config\.mts|\.ci\/(?:resume-tests|test-inputs)\.ts)$|tsconfig\.json$/;

/** npm lists the installed versions here, which can differ from the lock file. */
const installedPackages = "node_modules/.package-lock.json";

/** Node loads these modules without an import: see `simulatedRuntime` and `nativeImports` in vitest.config.mts. */
const preloaded = ["test/world/cloudflare-workers.ts", "test/world/register.ts"];

/** These packages read no file of the repository, and start no program. Any other package can. */
const closedPackages =
  /^(?:node:(?:assert|async_hooks|buffer|crypto|events|https?|net|os|path|stream|timers|url|util|v8|zlib)|cloudflare:workers|@exodus\/bytes|@msgpack\/msgpack|@noble\/hashes|ajv|commander|csv-parse|diff|hono|jose|keyv|p-map|pako|preact|undici|unstorage|vitest|zod|zod-openapi)(?:\/(?!node$)|$)/;

/** These modules can read any file, but read only the files that begin with the given path. */
const knownReaders: Readonly<Record<string, string>> = {
  "test/fixtures/recorded-code.ts": "test/fixtures/release-",
  "test/fixtures/stored-state.ts": "test/fixtures/release-",
  "test/world/register.ts": "test/world/register.ts",
  "test/world/releases.ts": "test/fixtures/release-",
};

/** Node and the tools read these environment variables. Any other counts if one of the inputs has its name. */
const toolVariables =
  /^(?:NODE_|VITE|WRANGLER_|MINIFLARE_|CLOUDFLARE_|LC_|(?:LANG|TZ|PATH)$)|_(?:PROXY|COLOR)$/i;

/** These environment variables differ between two runs, and change no result. */
const ignoredVariables =
  /^(?:_|PWD|OLDPWD|SHLVL|INIT_CWD|NODE_COMPILE_CACHE|TEST_(?:TIMES|FAILURES|SKIPS)|PASSED_TESTS)$/;

const git = (...args: string[]): string[] =>
  execFileSync("git", args, { encoding: "utf8", maxBuffer: Infinity }).split("\0").slice(0, -1);

const changeTimeOf = (path: string): number | undefined =>
  statSync(path, { throwIfNoEntry: false })?.ctimeMs;

const tree = git("ls-files", "-z", "--cached", "--others", "--exclude-standard")
  .filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile())
  .toSorted();

const environment: NodeJS.ProcessEnv = {
  ...process.env,
  // npm and npx each add the same folders.
  PATH: [...new Set(process.env["PATH"]?.split(delimiter))].join(delimiter),
};
const variables = Object.keys(environment).filter((name) => !ignoredVariables.test(name));

interface Content {
  readonly changeTime: number | undefined;
  readonly hash: string;
  /** The environment variables whose names it has. */
  readonly variables: readonly string[];
}

const contents = new Map<string, Content>();

const contentOf = (path: string): Content =>
  contents.getOrInsertComputed(path, () => {
    const changeTime = changeTimeOf(path);
    const text = changeTime === undefined ? "" : readFileSync(path, "latin1");
    const words = new Set(text.match(/\w+/g));
    const named = variables.filter((name) => words.has(name));
    return { changeTime, hash: hash("sha256", `${path}\0${text}`), variables: named };
  });

interface Module {
  readonly imports: readonly string[];
  /** True if it can read any file, or start a program that does. */
  readonly readsFiles: boolean;
  readonly usesGit: boolean;
}

const modules = new Map<string, Module>();

const moduleOf = (path: string): Module => modules.getOrInsertComputed(path, parse);

function parse(path: string): Module {
  // The test of a missing module fails.
  const isCode = /\.[cm]?[jt]sx?$/.test(path) && contentOf(path).changeTime !== undefined;
  const code = isCode ? readFileSync(path, "utf8") : "";
  const { staticImports, staticExports, dynamicImports, importMetas } = parseSync(
    path,
    code,
  ).module;
  const names = [
    ...[...staticImports, ...staticExports.flatMap(({ entries }) => entries)].flatMap(
      ({ start, moduleRequest }) =>
        code.startsWith("import type ", start) ? [] : (moduleRequest?.value ?? []),
    ),
    // A computed name counts as an unknown package.
    ...dynamicImports.map(
      ({ moduleRequest: { start, end } }) => /^"([^"]*)"$/.exec(code.slice(start, end))?.[1] ?? "",
    ),
  ];
  const isRelative = (name: string): boolean => name.startsWith(".");
  const readsFiles =
    names.some((name) => !isRelative(name) && !closedPackages.test(name)) ||
    importMetas.some(({ end }) => code.startsWith(".glob", end)) ||
    /\b(?:getBuiltinModule|toMatchFileSnapshot|toMatchSnapshot|vi\.importActual)\(/.test(code);
  return {
    imports: names.filter(isRelative).map((name) => posix.join(path, "..", name.split("?")[0]!)),
    readsFiles: readsFiles && !(path in knownReaders),
    usesGit: readsFiles && /"git"|git\+file/.test(code),
  };
}

export function inputsOf({ path, setupFiles, runsInNode }: TestFile): Inputs {
  const imported = new Set([path, ...setupFiles, ...preloaded]);
  for (const each of imported) for (const next of moduleOf(each).imports) imported.add(next);
  const loaded = [...imported].map(moduleOf);

  const readsFiles = !runsInNode || loaded.some((module) => module.readsFiles);
  const folders = [...imported].flatMap((each) => knownReaders[each] ?? []);
  // Only the tests of the repository itself and of the mutants read other test files.
  const readsTests = /^test\/(?:mutants\/)?[^/]+$/.test(path);
  const canRead = (other: string): boolean =>
    readsFiles
      ? readsTests || !/^test\/.*\.test\.ts$/.test(other)
      : configuration.test(other) || folders.some((folder) => other.startsWith(folder));
  const paths = [...imported.union(new Set(tree.filter(canRead))), installedPackages];

  const named = new Set(paths.flatMap((each) => contentOf(each).variables));
  const parts = [
    process.version,
    ...paths.map((each) => contentOf(each).hash),
    ...variables
      .filter((name) => named.has(name) || toolVariables.test(name))
      .map((name) => `${name}=${environment[name]}`)
      .toSorted(),
    ...(loaded.some((module) => module.usesGit) ? git("ls-tree", "-z", "HEAD") : []),
  ];
  return {
    hash: hash("sha256", parts.join("\0")),
    hasChanged: () => paths.some((each) => changeTimeOf(each) !== contentOf(each).changeTime),
  };
}
