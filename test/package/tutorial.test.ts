// @module-tag long
/** Follows docs/guides/tutorial.md with the packed package: writes its files, and runs its commands, in their order. */
import {
  appendFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { expect, inject, onTestFinished, test } from "vitest";
import packageJson from "../../package.json" with { type: "json" };
import { eventually } from "../support/eventually.ts";
import { install, root, run, runWithStderr } from "./user-project.ts";
import { type DevServer, runDevScript } from "./wrangler-dev.ts";

const page = readFileSync(join(root, "docs/guides/tutorial.md"), "utf8");
const versions: Readonly<Record<string, string>> = packageJson.devDependencies;

/** The arguments of `npm install` for the packages that the page names. */
type Packages = (names: readonly string[]) => readonly string[];

const pinned: Packages = (names) => names.map((name) => `${name}@${versions[name]}`);
const newest: Packages = (names) => [
  "--prefer-offline=false",
  "--prefer-online",
  ...names.map((name) => `${name}@latest`),
];

/** `quorumkv init` pins these tools, and a reader updates them later. Vitest stays, because its plugin supports a new version late. */
const tools = ["@cloudflare/vitest-plugin", "typescript", "wrangler"];

/** The stage `newest` of .ci/soak sets this environment variable. */
const cases: readonly (readonly [string, Packages])[] = process.env["NEWEST"]
  ? [
      ["the newest packages", newest],
      ["the newest packages and tools", (names) => newest([...names, ...tools])],
    ]
  : [["pinned packages", pinned]];

/** Each code block, with the line that introduces it. */
const blocks = Array.from(page.matchAll(/^(.*)\n\n```(\w+)\n([^]*?)^```$/gm), (match) => ({
  introduction: match[1]!,
  language: match[2]!,
  code: match[3]!,
}));

/** A comment after a command is its output, in which "…" stands for any text. */
function outputPattern(comment: string): RegExp {
  const parts = comment.split(/ ?… ?/).map((part) => RegExp.escape(part));
  return new RegExp(`^${parts.join("[^]*")}\\s*$`);
}

/** A reader's terminal. */
class Terminal {
  #folder: string;
  readonly #packages: Packages;
  /** Started by `npm run dev`. */
  server: DevServer | undefined;

  constructor(folder: string, packages: Packages) {
    this.#folder = folder;
    this.#packages = packages;
  }

  /** Writes the file that the introduction names. */
  write(introduction: string, code: string): void {
    const [, verb, path] = /(Create|Replace|Append it to) `([\w./]+)`:$/.exec(introduction) ?? [];
    if (path === undefined) throw new Error(`this line names no file: ${introduction}`);
    const save = verb === "Append it to" ? appendFileSync : writeFileSync;
    save(join(this.#folder, path), code);
  }

  async type(line: string): Promise<void> {
    const [command = "", output = "…"] = line.split(/ +# /);
    expect(command, "a test must not deploy").not.toMatch(/login|deploy(?!.*--dry-run)/);
    if (command.startsWith("cd ")) this.#folder = resolve(this.#folder, command.slice(3));
    else if (command.startsWith("npm install ")) await this.#install(command.split(" ").slice(2));
    else if (command === "npm run dev") await this.#startServer();
    else if (command.startsWith("curl ")) await this.#curl(command, output);
    // A job writes this value after the response.
    else if (command.startsWith("npx quorumkv get "))
      await eventually(command, () => this.#run(command, output).then(() => true));
    else await this.#run(command, output);
  }

  async #install(names: readonly string[]): Promise<void> {
    await install(this.#folder, ...this.#packages(names));
    console.log(await run(this.#folder, "npm", "ls", "--depth=0"));
  }

  /** The machine may have no curl. */
  async #curl(command: string, output: string): Promise<void> {
    const [, path, body] = /^curl '?localhost:8787([^ ']+)'?(?: -d '(.*)')?$/.exec(command)!;
    const headers = { "Content-Type": "application/x-www-form-urlencoded" };
    const init = body === undefined ? {} : { method: "POST", headers, body };
    const response = await fetch(`${this.server!.url}${path}`, init);
    expect(await response.text(), command).toMatch(outputPattern(output));
  }

  async #run(command: string, output: string): Promise<void> {
    const { stdout, stderr } = await runWithStderr(this.#folder, "sh", "-c", command);
    expect(stdout, command).toMatch(outputPattern(output));
    expect(stdout + stderr, command).not.toMatch(/uncaught exception|has a cron trigger/i);
  }

  async #startServer(): Promise<void> {
    this.server = await runDevScript(this.#folder);
    expect((await fetch(`${this.server.url}/kv/ui`)).status).toBe(200);
  }
}

test.each(cases)("docs/guides/tutorial.md works as it says, with %s", async (_, packages) => {
  expect(blocks, "no block is left out").toHaveLength(page.match(/^```/gm)!.length / 2);
  const parent = mkdtempSync(join(tmpdir(), "quorumkv-tutorial-"));
  onTestFinished(() => rmSync(parent, { recursive: true, force: true, maxRetries: 5 }));
  // Stands in for the clone, in which `npx quorumkv` is the same command.
  const clone = join(parent, "clone");
  mkdirSync(clone);
  writeFileSync(join(clone, "package.json"), "{}");
  await install(clone, inject("tarball"));

  const terminal = new Terminal(clone, packages);
  for (const { introduction, language, code } of blocks) {
    if (language !== "sh") terminal.write(introduction, code);
    else for (const line of code.trimEnd().split("\n")) await terminal.type(line);
  }
  expect(terminal.server!.log().match(/Welcome, .*/g)).toEqual(["Welcome, Ann!"]);

  const long = "x".repeat(3000);
  const statusOf = async (path: string, init?: RequestInit): Promise<number> =>
    (await fetch(terminal.server!.url + path, init)).status;
  const bodies = ["{", JSON.stringify({ name: "Long", email: `${long}@example.com` })];
  for (const body of bodies) expect(await statusOf("/users", { method: "POST", body })).toBe(400);
  expect(await statusOf(`/users/${long}`)).toBe(400);

  // The page leaves no job for its cron trigger.
  const program = `
    import { readFileSync } from "node:fs";
    import { parseEnv } from "node:util";
    import { QuorumKV } from "quorumkv";
    import { users, welcomes } from "./src/data.ts";

    const token = parseEnv(readFileSync(".dev.vars", "utf8")).KV_ROOT_TOKEN;
    const kv = new QuorumKV("${terminal.server!.url}/kv", { token });
    await users(kv).put("cy", { name: "Cy", email: "cy@example.com" });
    await welcomes(kv).enqueue({ userId: "cy" });`;
  const node = ["--input-type=module", "--eval", program];
  await run(join(parent, "waitlist"), process.execPath, ...node);
  await terminal.type(/^curl .*scheduled.*/m.exec(page)![0]);
  await terminal.type("npx quorumkv get mails-sent # 2");
});
