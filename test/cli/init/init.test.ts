/** test/package creates a project. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { projectFiles } from "../../../src/cli/init/files.ts";
import { checkEmpty } from "../../../src/cli/init/folder.ts";
import * as pack from "../../../src/cli/init/pack.ts";
import { CliUnderTest } from "../cli-under-test.ts";

const cli = new CliUnderTest();
let parent = "";

beforeAll(() => {
  parent = mkdtempSync(join(tmpdir(), "quorumkv-init-"));
  mkdirSync(join(parent, "used"));
  writeFileSync(join(parent, "used/notes.txt"), "mine");
  writeFileSync(join(parent, "file"), "mine");
});
afterAll(() => rmSync(parent, { recursive: true }));

test.each([
  ["My App", 2, `"My App" cannot be the name of a Worker: name the folder with 1 to 63 of a-z`],
  ["-app", 2, `"-app" cannot be the name of a Worker`],
  ["a".repeat(64), 2, "cannot be the name of a Worker"],
  [
    "used",
    1,
    "used is not empty: name a new folder, as in `quorumkv init my-app`, or move away notes.txt",
  ],
  ["file", 1, "file cannot be the folder of a new project: ENOTDIR"],
  ["file/app", 1, "file/app cannot be the folder of a new project: ENOTDIR"],
])("init %s fails, and changes nothing", async (name, code, message) => {
  const result = await cli.run(["init", join(parent, name)]);
  expect(result).toMatchObject({ code, stdout: "", stderr: expect.stringContaining(message) });
  expect(readdirSync(parent, { recursive: true, encoding: "utf8" }).toSorted()).toEqual([
    "file",
    "used",
    join("used", "notes.txt"),
  ]);
});

test.each(["europe", "", "weur,", "auto,weur", "weur eeur", "weur,eeur,enam,oc"])(
  "init refuses the regions %j before it writes anything",
  async (regions) => {
    const { code, stderr } = await cli.run(["init", join(parent, "app"), "--regions", regions]);
    expect([code, stderr]).toEqual([
      2,
      expect.stringMatching(/must be auto, or .*wnam, enam, sam/),
    ]);
    expect(readdirSync(parent)).not.toContain("app");
  },
);

test("init without a name needs an empty folder", async () => {
  // The present one is the repository.
  const { code, stderr } = await cli.run(["init"]);
  expect(code).toBeGreaterThan(0);
  expect(stderr).toMatch(/the current folder is not empty|cannot be the name of a Worker/);
  expect((await cli.run(["init", "a", "--url", "http://a"])).stderr).toBe(
    "quorumkv: init has no option --url\n",
  );
});

test.each([
  [".DS_Store .idea", null],
  ["Thumbs.db desktop.ini ._app .vscode", null],
  [".git .gitignore .gitattributes LICENSE", null],
  [".DS_Store .env", "move away .env"],
  [".dev.vars README.md", "move away .dev.vars, README.md"],
  ["a b c d e f g", "move away a, b, c, d, e and 2 more"],
])("a folder with %s is refused with: %s", async (names, message) => {
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-init-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const name of names.split(" ")) writeFileSync(join(folder, name), "");
  const checking = checkEmpty(folder, ".");
  if (message === null) await checking;
  else await expect(checking).rejects.toThrow(message);
});

const files = projectFiles({ name: "app", packedFile: "quorumkv.tgz", devToken: "token" });

test("the Worker of a new project tells the store where its client is", () => {
  expect(files["src/index.ts"]).toMatch(/new QuorumKV\(.*\{ cf: request\.cf,/);
});

test("the client of a new project has a timeout, which its tests raise", () => {
  expect(files["src/index.ts"]).toMatch(/new QuorumKV\(.*timeout: env\.CLIENT_TIMEOUT/);
  expect(files["wrangler.toml"]).toMatch(/^\[vars\]\n[^[]*^CLIENT_TIMEOUT = "5s"$/m);
  expect(files["vitest.config.ts"]).toContain('CLIENT_TIMEOUT: "50s"');
});

test("a new project makes backups as soon as it has a cron trigger", () => {
  expect(files["src/index.ts"]).toContain("scheduled: worker.scheduled");
});

test("a new project is minified, and uploads its source maps", () => {
  const [topLevel] = files["wrangler.toml"]!.split(/^\[/m);
  for (const line of ["minify = true", "keep_names = false", "upload_source_maps = true"])
    expect(topLevel).toContain(`\n${line}\n`);
});

test("a new project does not log every request and alarm of its replicas", () => {
  expect(files["wrangler.toml"]).toMatch(
    /^\[observability\.logs\]\n[^[]*^invocation_logs = false$/m,
  );
});

test("a new project turns traces off", () => {
  expect(files["wrangler.toml"]).toContain("\n[observability.traces]\nenabled = false\n");
});

test("a new project and its previews have the chosen regions, or automatic ones", () => {
  const chosen = projectFiles({ name: "app", packedFile: "", devToken: "", regions: "oc,weur" });
  const regions = [chosen, files].flatMap((each) =>
    each["wrangler.toml"]!.match(/(?<=^REGIONS = ").*(?=")/gm),
  );
  expect(regions).toEqual(["oc,weur", "oc,weur", "auto", "auto"]);
});

test("The copy that init packs leaves out the packages and secrets of an installed example", async () => {
  const [from, to] = [join(parent, "example"), join(parent, "copy")];
  mkdirSync(join(from, "node_modules/vite"), { recursive: true });
  for (const name of ["README.md", ".dev.vars"]) writeFileSync(join(from, name), "");
  await pack.copyContents(from, to);
  expect(readdirSync(to)).toEqual(["README.md"]);
});

test.each([
  ["sam,enam,weur", /sam and enam can share a region, .* change REGIONS/],
  ["afr,me,enam", /afr and me can share a region, so an outage of weur/],
  ["weur,enam", /replicas share a region/],
  ["sam,wnam,weur", /^$/],
  ["auto", /^$/],
])("init warns if one outage can stop the replicas in %s", async (regions, warning) => {
  const packInto = vi.spyOn(pack, "packInto").mockResolvedValue("quorumkv.tgz");
  const folder = join(parent, "placed");
  onTestFinished(() => {
    packInto.mockRestore();
    rmSync(folder, { recursive: true });
  });
  const { code, stderr } = await cli.run(["init", folder, "--regions", regions]);
  expect([code, stderr]).toEqual([0, expect.stringMatching(warning)]);
});
