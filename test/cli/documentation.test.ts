/** The commands in README.md and docs have only arguments and options that exist. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { exitCodes } from "../../src/cli/failure.ts";
import { manualFiles } from "../support/manual/manual-files.ts";
import { CliUnderTest } from "./cli-under-test.ts";

const root = join(import.meta.dirname, "../..");
const manual = ["README.md", ...manualFiles().map((name) => join("docs", name))]
  .filter((name) => name.endsWith(".md"))
  .map((name) => readFileSync(join(root, name), "utf8"))
  .join("\n");

/** The lines of examples, and complete commands in a sentence or table, which name a namespace. */
const lines = [
  ...[...manual.matchAll(/^```sh\n(.*?)^```/gms)].flatMap(([, code]) => code!.split("\n")),
  ...Array.from(manual.matchAll(/`(quorumkv [^`]* -n [^`]*)`/g), ([, code]) => code!),
];

/** The arguments of each command. Those that use no store would start programs. */
const commands = lines
  .filter((line) => !line.includes("…"))
  .map((line) => /^quorumkv (?!(?:dev|demo|init|deploy)\b)([^|#&]+)/.exec(line)?.[1]?.trim())
  .filter((args) => args !== undefined);

/** Refuses all requests, so that a valid command has no effect. */
const refuse = async (): Promise<Response> =>
  Response.json({ code: "forbidden", detail: "refused", outcome: "not_applied" }, { status: 403 });

const env = { CLOUDFLARE_ACCOUNT_ID: "account", CLOUDFLARE_API_TOKEN: "token" };

test.each([...new Set(commands)])("quorumkv %s", async (line) => {
  const args = Array.from(
    line.matchAll(/"([^"]*)"|'([^']*)'|(\S+)/g),
    ([, double, single, plain]) => double ?? single ?? plain!,
  );
  const { code, stderr } = await new CliUnderTest().run(args, { env, fetch: refuse });
  expect(code, stderr).not.toBe(exitCodes.usage);
});
