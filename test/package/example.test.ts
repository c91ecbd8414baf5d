/** The application in docs/examples/catalog, copied out of the installed package and used as its README says. */
import { spawn } from "node:child_process";
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseEnv } from "node:util";
import type { Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, inject, onTestFinished, test } from "vitest";
import { browserPath } from "../support/programs/browser.ts";
import { launchBrowser } from "../support/programs/dashboard.ts";
import { reservePort } from "../support/clusters/reserved-ports.ts";
import { createProject, root, run, runWithStderr, userEnv } from "./user-project.ts";

const patience = { timeout: 120_000, interval: 200 };

describe("The example catalog", { tags: "long" }, () => {
  let parent: string;
  let project: string;

  const npmRun = (...args: string[]): Promise<string> => run(project, "npm", "run", ...args);
  const read = (name: string): string => readFileSync(join(project, name), "utf8");

  beforeAll(async () => {
    parent = await createProject(inject("tarball"));
    project = join(parent, "catalog");
    cpSync(join(parent, "node_modules/quorumkv/docs/examples/catalog"), project, {
      recursive: true,
    });
    writeFileSync(join(project, ".npmrc"), "prefer-offline=true\naudit=false\nfund=false\n");

    // Until it is told where the package is, the copy installs nothing in its place.
    await expect(run(project, "npm", "install")).rejects.toThrow("quorumkv.tgz");
    await expect(npmRun("setup")).rejects.toThrow("npm run setup -- ");
    expect(existsSync(join(project, "node_modules/quorumkv"))).toBe(false);
    await npmRun("setup", "--", "../node_modules/quorumkv");
  });

  afterAll(() => rmSync(parent, { recursive: true, force: true, maxRetries: 5 }));

  test("passes the compiler, and the lint rules that need the types of its packages", async () => {
    await npmRun("types");
    const oxlint = join(root, "node_modules/.bin/oxlint");
    const sources = ["common", "page", "scripts", "test", "worker"];
    await run(project, oxlint, "-c", join(root, ".ci/oxlint.json"), ...sources);
  });

  test("passes its own tests", async () => {
    expect(await npmRun("test")).toMatch(/Tests +(\d+) passed \(\1\)/);
  });

  test("builds, and passes a dry run of its first deployment", async () => {
    const options = ["--dry-run", "--secrets-file", ".dev.vars"];
    const { stderr: output } = await runWithStderr(
      project,
      "npm",
      "run",
      "deploy",
      "--",
      ...options,
    );
    // In a Preview, this binding would lead to production.
    expect(output).not.toContain("env.REPLICA");
    expect(output).toContain("env.BACKUPS (catalog-backups)");
  });

  /** Starts `npm run dev`, which ends with the test. */
  async function serve(): Promise<{ url: string; apiKey: string; log: () => string }> {
    // The machine may be busy.
    const config = "cloudflare.config.ts";
    writeFileSync(join(project, config), read(config).replace('"5s"', '"50s"'));
    // The servers of concurrent tests would race for the inspector's default port.
    writeFileSync(
      join(project, "vite.config.ts"),
      read("vite.config.ts").replace("cloudflare()", "cloudflare({ inspectorPort: false })"),
    );
    const port = await reservePort();
    const options = { cwd: project, env: userEnv(), detached: true };
    const server = spawn("npm", ["run", "dev", "--", "--port", `${port}`], options);
    // npm does not pass the signal on to all processes that it has started.
    onTestFinished(() => void process.kill(-server.pid!, "SIGTERM"));
    let log = "";
    for (const stream of [server.stdout, server.stderr]) stream.on("data", (text) => (log += text));
    const greeting = /Sign in at (\S+) as demo, with the API key (\S+)\n/;
    await expect.poll(() => log, patience).toMatch(greeting);
    const [, url, apiKey] = greeting.exec(log)!;
    return { url: url!, apiKey: apiKey!, log: () => log };
  }

  async function killLeader(url: string): Promise<void> {
    const headers = { Authorization: `Bearer ${parseEnv(read(".dev.vars"))["KV_ROOT_TOKEN"]}` };
    const members = await fetch(`${url}/kv/v1/ns/tenant-demo/cluster/members`, { headers });
    const { leader } = await members.json<{ leader: string }>();
    const kill = await fetch(`${url}/kv/_local/replicas/${leader}/kill`, {
      method: "POST",
      headers,
    });
    expect(kill.ok, await kill.text()).toBe(true);
  }

  test.skipIf(browserPath === null)(
    "shows changes in a second window, also after the leader is killed",
    async () => {
      const { url, apiKey, log } = await serve();
      const browser = await launchBrowser();
      onTestFinished(() => browser.close());
      const context = await browser.newContext();
      context.setDefaultTimeout(patience.timeout);
      const [editor, viewer] = [await context.newPage(), await context.newPage()];
      const names = (): Promise<string[]> =>
        viewer.locator("td:nth-child(2):not(thead *)").allTextContents();
      const error = (): Promise<string | null> => editor.getByRole("alert").textContent();

      await editor.goto(url);
      await submit(editor, "Sign in", { Tenant: "demo", "API key": "wrong" });
      await expect.poll(error, patience).toBe("wrong tenant or API key");
      await submit(editor, "Sign in", { "API key": apiKey });
      await editor.getByText("demo: live").waitFor();
      await viewer.goto(editor.url());
      await viewer.getByText("demo: live").waitFor();

      await submit(editor, "Add", { SKU: "mug", Name: "<b>Mug</b>", Price: "19.99" });
      await expect.poll(names, patience).toEqual(["<b>Mug</b>"]);
      await expect
        .poll(log, patience)
        .toContain('Webhook: {"tenant":"demo","type":"product.saved"');
      await expect.poll(() => editor.getByLabel("SKU").inputValue(), patience).toBe("");
      await submit(editor, "Add", { SKU: "MUG", Name: "Copy", Price: "1" });
      await expect.poll(error, patience).toBe("another product has this SKU");

      await killLeader(url);
      await submit(editor, "Add", { SKU: "pot", Name: "Teapot" });
      await expect.poll(names, patience).toEqual(["<b>Mug</b>", "Teapot"]);
      await editor.getByRole("row", { name: "$19.99" }).getByRole("button").click();
      await expect.poll(names, patience).toEqual(["Teapot"]);

      const cron = /^curl '[^']*:5173(\/cdn-cgi\/.*)'$/m.exec(read("README.md"))![1];
      expect(await (await fetch(url + cron)).text()).toBe("ok");
    },
  );
});

async function submit(page: Page, button: string, fields: Record<string, string>): Promise<void> {
  for (const [label, text] of Object.entries(fields)) await page.getByLabel(label).fill(text);
  await page.getByRole("button", { name: button }).click();
}
