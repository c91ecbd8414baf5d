import { existsSync } from "node:fs";
import { appendFile, mkdir, writeFile } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { type Command, InvalidArgumentError } from "commander";
import { createRootToken } from "../../deploy/root-token.ts";
import { locationHints } from "../../protocol/settings.ts";
import { warnAboutOverlap } from "../cluster/overlap-warning.ts";
import type { Context } from "../context.ts";
import { usageError } from "../failure.ts";
import { projectFiles } from "../init/files.ts";
import { checkEmpty } from "../init/folder.ts";
import { packInto } from "../init/pack.ts";

export function addInitCommand(program: Command, context: Context): void {
  program
    .command("init")
    .summary("create a project")
    .description(
      "Creates a Worker with its own store, and a test for it. Without a folder, it uses the current one, which must be empty except for files of Git, editors and the system.",
    )
    .argument("[folder]", "a new folder, such as my-app; the Worker gets its name")
    .option(
      "--regions <list>",
      "regions of the three replicas, like weur,eeur,enam; auto lets the first request decide",
      parseRegions,
      "auto",
    )
    .action(async (typed = ".", { regions }: { readonly regions: string }) => {
      context.rejectStoreOptions("init");
      const folder = resolve(typed);
      const name = checkName(basename(folder));
      await checkEmpty(folder, typed);
      await createProject(folder, name, regions);
      if (regions !== "auto" && new Set(regions.split(",")).size < 3)
        await context.tell("warning: replicas share a region, so its outage stops the store");
      else await warnAboutOverlap(context, regions.split(","), "change REGIONS in wrangler.toml");
      if (context.json) await context.printJson({ name, folder });
      else await context.print(describeNextSteps(name, typed));
    });
}

/** The names that Cloudflare accepts for Workers. npm accepts them, too. */
const namePattern = /^[a-z\d](?:[a-z\d-]{0,61}[a-z\d])?$/;

function checkName(name: string): string {
  if (namePattern.test(name)) return name;
  throw usageError(
    `"${name}" cannot be the name of a Worker: name the folder with 1 to 63 of a-z, 0-9 and -, with a letter or digit at both ends, as in \`quorumkv init my-app\``,
  );
}

/** Returns the value of REGIONS. */
function parseRegions(text: string): string {
  const regions = text.split(",").map((region) => region.trim());
  const areKnown = regions.every((region) => locationHints.some((hint) => hint === region));
  if (text === "auto" || (areKnown && regions.length <= 3)) return regions.join();
  throw new InvalidArgumentError(
    `It must be auto, or up to three of these regions, separated by commas: ${locationHints.join(", ")}.`,
  );
}

async function createProject(folder: string, name: string, regions: string): Promise<void> {
  await mkdir(folder, { recursive: true });
  const packedFile = await packInto(folder);
  const files = projectFiles({ name, packedFile, regions, devToken: createRootToken() });
  for (const [path, text] of Object.entries(files)) {
    const file = join(folder, path);
    await mkdir(dirname(file), { recursive: true });
    // A new repository may have this file. No other existing file is ever changed.
    if (path === ".gitignore" && existsSync(file)) await appendFile(file, `\n${text}`);
    else await writeFile(file, text, { flag: "wx", mode: path === ".dev.vars" ? 0o600 : 0o666 });
  }
}

/** @param typed the folder as it was typed. */
const describeNextSteps = (
  name: string,
  typed: string,
): string => `Created the Worker ${name}. Start it:

${typed === "." ? "" : `  cd ${/^[\w./~:\\-]+$/.test(typed) ? typed : JSON.stringify(typed)}\n`}  npm install
  npm run types
  npm run dev

Its page is http://localhost:8787, and the dashboard of its store http://localhost:8787/kv/ui. The dashboard asks for
the token in .dev.vars. Read a value in another terminal:

  npx quorumkv get visits

\`npm test\` tests the Worker. \`npm run deploy\` deploys it, and prints a token for its store. README.md has more.`;
