import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { describeWrongModules } from "../../src/deploy/modules.ts";

const usual = "node_modules/quorumkv/dist/worker";
const ofPnpm =
  "node_modules/.pnpm/quorumkv@file+quorumkv.tgz_miniflare@5.1.0/node_modules/quorumkv";

/** Creates the project `app`, and installs the package at a path. Returns the folder of the project. */
function createProject(installed: string, config: string, name = "wrangler.toml"): string {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "quorumkv-modules-")));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const [app, folder] = [join(root, "app"), join(root, installed)];
  mkdirSync(join(folder, "dist/worker"), { recursive: true });
  mkdirSync(join(app, "node_modules"), { recursive: true });
  writeFileSync(join(folder, "dist/worker/index.js"), "");
  writeFileSync(join(folder, "package.json"), '{"exports":{"./worker":"./dist/worker/index.js"}}');
  if (!/^(?:app\/)?node_modules\/quorumkv$/.test(installed))
    symlinkSync(folder, join(app, "node_modules/quorumkv"));
  writeFileSync(join(app, name), config);
  return app;
}

test.each([
  ["app/node_modules/quorumkv", `base_dir = "${usual}"`],
  ["app/node_modules/quorumkv", `base_dir = './${usual}/'`],
  ["node_modules/quorumkv", `base_dir = "../${usual}"`],
  ["clone", 'base_dir = "../clone/dist/worker"'],
  ["clone", `# base_dir = "${usual}"`],
  ["clone", 'base_dir = "own/dist/worker"'],
  ["clone", ""],
  [`app/${ofPnpm}`, ""],
  [`app/${ofPnpm}`, `base_dir = "${ofPnpm}/dist/worker"`],
])("A package in %s passes with %j", (installed, config) => {
  expect(describeWrongModules(createProject(installed, config), undefined)).toBeNull();
});

test.each([
  [`app/${ofPnpm}`, usual],
  [`app/${ofPnpm}`, `${ofPnpm.replace("5.1.0", "5.0.0")}/dist/worker`],
  [ofPnpm, usual],
  ["store/links/@/quorumkv/0.7.0/5f3a/node_modules/quorumkv", usual],
  ["app/node_modules/.bun/quorumkv@0.7.0+5f3a/node_modules/quorumkv", usual],
])("The folder %s is not advised for %s, because an update renames it", (installed, given) => {
  const message = describeWrongModules(
    createProject(installed, `base_dir = "${given}"`),
    undefined,
  );
  expect(message).toMatch(/nodeLinker: hoisted.*remove find_additional_modules/);
  expect(message).not.toContain("@");
});

test.each([
  ["wrangler.toml", `name = "a"\nbase_dir = "${usual}"`],
  ["wrangler.toml", `\uFEFFbase_dir = "${usual}" # the store\r\n`],
  ["wrangler.jsonc", `{\r\n\t// Modules\r\n\t"base_dir": "${usual}",\r\n}`],
  ["wrangler.json", `{"main":"src/index.ts","base_dir":"${usual}"}`],
])("A linked and a hoisted package get the right path, for %s with %j", (name, config) => {
  expect(describeWrongModules(createProject("clone", config, name), undefined)).toMatch(
    /twice\. Set it to "\.\.\/clone\/dist\/worker"/,
  );
  expect(
    describeWrongModules(createProject("node_modules/quorumkv", config, name), name),
  ).toContain(`Set it to "../${usual}"`);
});
