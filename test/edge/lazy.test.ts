import { build } from "esbuild";
import { expect, test } from "vitest";
import { createApp } from "../../src/edge/app.ts";
import { lazy } from "../../src/lazy.ts";
import { operations } from "../../src/edge/api-docs/operations.ts";
import { workersKvRoutes } from "../../src/edge/workers-kv/routes.ts";
import { inRoot } from "../support/imports.ts";
import { EdgeUnderTest } from "./edge-under-test.ts";

test("A load that never ends does not block later callers, and the first result is kept", async () => {
  const first = Promise.withResolvers<object>();
  const results = [first.promise, Promise.resolve({ load: 2 })];
  const load = lazy(() => results.shift()!);
  const waiting = load();
  expect(await load()).toEqual({ load: 2 });
  first.resolve({ load: 1 });
  expect(await waiting).toBe(load());
});

test("A failed load is retried", async () => {
  let calls = 0;
  const load = lazy(async () => {
    if (++calls === 1) throw new Error("failed");
    return { calls };
  });
  await expect(load()).rejects.toThrow("failed");
  expect(await load()).toEqual({ calls: 2 });
});

test("Each path of an operation and of the Workers KV API has a route, and each route has handlers", async () => {
  const routed = createApp().routes.map(({ path }) => path);
  const paths = [...operations.map(({ path }) => path), ...Object.keys(workersKvRoutes), ...routed];
  const examples = paths
    .filter((path) => path !== "/*")
    .map((path) => path.replaceAll(/\{\w+\}|:\w+|\*/g, "a"));
  const edge = new EdgeUnderTest();
  for (const path of new Set(examples)) {
    expect((await edge.fetch(path, { method: "PATCH" })).status, path).toBe(405);
  }
});

const { metafile, outputFiles } = await build({
  absWorkingDir: inRoot(""),
  entryPoints: ["src/worker.ts"],
  bundle: true,
  format: "esm",
  external: ["cloudflare:*"],
  minifyWhitespace: true,
  metafile: true,
  write: false,
});

/** Returns the files that are loaded together with one. */
function loadedWith(entry: string): Set<string> {
  const files = new Set([entry]);
  for (const file of files) {
    for (const { path, kind } of metafile.inputs[file]?.imports ?? []) {
      if (kind === "import-statement") files.add(path);
    }
  }
  return files;
}

test("An isolate loads only the code of its roles", () => {
  expect([...loadedWith("src/worker.ts")].toSorted()).toEqual([
    "cloudflare:workers",
    "src/base/runtime-flags.ts",
    "src/lazy.ts",
    "src/roles/load-edge.ts",
    "src/roles/own-objects.ts",
    "src/worker.ts",
  ]);
  const below = (folder: string, role: string): string[] =>
    [...loadedWith(`src/roles/${role}.ts`)].filter((path) => path.startsWith(folder));
  for (const folder of ["src/edge/", "src/routing/", "src/base/"])
    expect(below(folder, "object")).toEqual([]);
  expect(below("src/replica/", "edge")).toEqual(["src/replica/gateway.ts"]);
});

test("A cold start runs no code that a request for a key does not need", () => {
  const eager = loadedWith("src/roles/edge.ts");
  const rarelyNeeded =
    /node_modules\/(?:zod|jose|csv-parse)|^src\/files\/|\.generated\.ts$|^src\/routing\/(?:batcher|creation|watch)\/|^src\/edge\/(?:namespaces\/|placement\/choose|export\/|cluster\/|api\/(?!keys)|backups\/|workers-kv\/(?!errors|response))/;
  expect([...eager].filter((path) => rarelyNeeded.test(path))).toEqual([]);
  expect(eager).toContain("src/edge/api/keys.ts");
  expect(eager).toContain("src/edge/access/props.ts");
  expect(Object.keys(metafile.inputs).filter((path) => path.includes("zod-openapi"))).toEqual([]);
});

test("Each file that imports code later uses `lazy`, which notices a terminated load", () => {
  const unguarded = Object.entries(metafile.inputs).filter(
    ([, { imports }]) =>
      imports.some(({ kind }) => kind === "dynamic-import") &&
      !imports.some(({ path }) => path === "src/lazy.ts"),
  );
  expect(unguarded.map(([path]) => path)).toEqual([]);
});

test("The code of the Worker is ASCII, which is decoded faster and takes half of the memory", () => {
  // Bundlers escape other characters in strings, but not in regular expressions.
  expect(outputFiles[0]!.text.match(/\P{ASCII}.{0,40}/gu)).toBeNull();
});
