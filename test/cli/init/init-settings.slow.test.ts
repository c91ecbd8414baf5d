/** The wrangler.toml of a new project, after the changes that the manual asks for. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { unstable_readConfig as readConfig } from "wrangler";
import { projectFiles } from "../../../src/cli/init/files.ts";
import { parseSettings } from "../../../src/protocol/settings.ts";
import { manualFiles } from "../../support/manual/manual-files.ts";
import { codeBelow } from "../../support/manual/worker-examples.ts";

const root = join(import.meta.dirname, "../../..");
const folder = mkdtempSync(join(tmpdir(), "quorumkv-init-"));
afterAll(() => rmSync(folder, { recursive: true }));

const templateOf = (name: string): string =>
  projectFiles({ name, packedFile: "quorumkv.tgz", devToken: "token" })["wrangler.toml"]!;

const commentedLine = /^# (\[.*\]|\w+ = .*)$/gm;
const uncomment = (text: string): string => text.replaceAll(commentedLine, "$1");

/** Lets wrangler read the settings, which must cause no warning, such as one about an unknown field. */
function parse(text: string) {
  const warn = vi.spyOn(console, "warn");
  onTestFinished(() => warn.mockRestore());
  const config = join(folder, "wrangler.toml");
  writeFileSync(config, text);
  const parsed = readConfig({ config });
  expect(warn).not.toHaveBeenCalled();
  return parsed;
}

test("wrangler and the store accept the template with all its sections uncommented", () => {
  const config = parse(uncomment(templateOf("app")));
  expect(config).toMatchObject({
    vars: { DEFAULT_HISTORY: "24h", BACKUP_KEEP: "7d,4w,12m" },
    observability: {
      traces: { enabled: false, head_sampling_rate: 0.01 },
      logs: { invocation_logs: false },
    },
    ratelimits: [{ name: "RATE_LIMIT" }],
    r2_buckets: [{ binding: "BACKUPS", bucket_name: "app-backups" }],
    triggers: { crons: ["0 3 * * *"] },
    limits: { subrequests: 100_000 },
  });
  expect(() => parseSettings(config.vars)).not.toThrow();
});

test("the bucket of a Worker with the longest name has a valid name", () => {
  expect(parse(uncomment(templateOf("a".repeat(63)))).r2_buckets).toHaveLength(1);
});

test("the template has each commented setting of the repository's wrangler.toml", () => {
  const namesIn = (text: string): string[] =>
    Array.from(text.matchAll(commentedLine), ([, line]) => line!.split(" = ")[0]!);
  const own = namesIn(readFileSync(join(root, "wrangler.toml"), "utf8"));
  expect(own).toContain("[[ratelimits]]");
  expect(namesIn(templateOf("app"))).toEqual(expect.arrayContaining(own));
});

/** The TOML blocks of the manual, except for whole files. */
const fragments = manualFiles()
  .filter((page) => page.endsWith(".md"))
  .flatMap((page) => {
    const blocks = readFileSync(join(root, "docs", page), "utf8").matchAll(/```toml\n([^`]*)```/g);
    return Array.from(blocks, ([, block]) => [page, block!.trim()] as const);
  })
  .filter(([, block]) => !block.startsWith("name = "));

/** True for the blocks by which an existing Worker gets settings that the template has already. */
const isOfTemplate = ([, block]: readonly [string, string]): boolean =>
  block.split("\n").every((line) => templateOf("app").includes(`\n${line.replace(/ #.*/, "")}`));

test("the template has the settings for the deployment and the cold starts of an existing Worker", () => {
  const page = "guides/add-to-a-worker.md";
  expect(fragments.filter(isOfTemplate).map(([each]) => each)).toEqual([page, page]);
});

test.each([
  ["a new project", templateOf("app")],
  ["the repository", readFileSync(join(root, "wrangler.toml"), "utf8")],
  ["an existing Worker", codeBelow("add-to-a-worker.md", "Deploy it")],
])("the settings of %s keep the tokens of watches out of the logs", (_, text) => {
  expect(text).toMatch(/^\[observability\][^[]*^redact_query_string = true/m);
});

test.each(fragments.filter((each) => !isOfTemplate(each)))(
  "a block of %s can be pasted into the template",
  (_page, block) => {
    // The manual says that a Durable Object in [exports] replaces the migration.
    const template = block.startsWith("[exports.Replica]")
      ? templateOf("app").replace(/^\[\[migrations\]\]\n(?:.+\n)+/m, "")
      : templateOf("app");
    const pasted = block.startsWith("# In the section [vars]:")
      ? template.replace("[vars]\n", `[vars]\n${block}\n`)
      : `${template}\n${block}\n`;
    expect(parse(pasted).name).toBe("app");
  },
);
