// @module-tag long
/** The page /docs in Chromium. */
import { type Browser, type BrowserContextOptions, chromium, type Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../../src/cluster/start.ts";
import { browserPath, hasSandbox, quietFlags } from "../../support/programs/browser.ts";
import { maxWaitMs } from "../../support/eventually.ts";

describe.skipIf(browserPath === null)("/docs", () => {
  let cluster: Cluster;
  let browser: Browser;
  /** Violations of the content security policy, and errors of the page itself. */
  const problems: string[] = [];

  beforeAll(async () => {
    [cluster, browser] = await Promise.all([
      startCluster({ replicas: 1 }),
      chromium.launch({
        executablePath: browserPath!,
        chromiumSandbox: hasSandbox,
        args: [...quietFlags],
      }),
    ]);
  });

  afterEach(() => {
    expect(problems.splice(0)).toEqual([]);
  });

  afterAll(() => Promise.all([browser?.close(), cluster?.stop()]));

  async function open(path: string, options: BrowserContextOptions): Promise<Page> {
    const page = await browser.newPage(options);
    page.setDefaultTimeout(maxWaitMs);
    page.on("pageerror", (error) => problems.push(String(error)));
    page.on("console", (message) => {
      if (/Content Security Policy|Trusted/.test(message.text())) problems.push(message.text());
    });
    await page.goto(cluster.url + path);
    return page;
  }

  test("filters operations, copies a request, and fits a phone in the dashboard's theme", async () => {
    const page = await open("/docs", {
      viewport: { width: 390, height: 844 },
      permissions: ["clipboard-read", "clipboard-write"],
    });
    const filter = page.getByLabel("Filter");
    await filter.fill("no such thing");
    expect(await page.getByRole("status").innerText()).toBe("Nothing matches.");
    await filter.fill("Lock DELETE");
    expect(await page.locator("h2:visible, h3:visible").allTextContents()).toEqual([
      "Locks",
      "DELETE /v1/ns/{namespace}/locks/{key}",
    ]);
    await page.locator("h3:visible").click();
    await page.locator("button:visible").click();
    await page.getByText("Copied").waitFor();
    expect(await page.evaluate("navigator.clipboard.readText()")).toBe(
      `curl -i -X DELETE "${cluster.url}/v1/ns/default/locks/nightly?token=10"`,
    );
    await page.getByRole("link", { name: "Backups", exact: true }).click();
    expect(await filter.inputValue()).toBe("");

    await page.evaluate("document.querySelectorAll('details').forEach((each) => each.open = true)");
    // The panels clip their content, so the page's width alone would not show an overflow.
    const overflowing = `[...document.querySelectorAll("html, .panel, pre, dt, dd")]
      .filter((each) => each.scrollWidth > each.clientWidth).map((each) => each.textContent.slice(0, 80))`;
    expect(await page.evaluate(overflowing)).toEqual([]);

    const background = "getComputedStyle(document.documentElement).backgroundColor";
    const light = await page.evaluate(background);
    await page.evaluate("localStorage.setItem('quorumkv theme', 'dark')");
    for (const path of ["/", "/problems/idempotency-key-in-flight"]) {
      await page.goto(cluster.url + path);
      expect(await page.evaluate(overflowing)).toEqual([]);
      expect(await page.evaluate(background)).not.toBe(light);
    }
  });

  test("opens an operation for its anchor without script, and hides controls that need script", async () => {
    const page = await open("/docs#putKey", { javaScriptEnabled: false });
    await page.locator("#putKey pre").first().waitFor();
    // The request, and the example of its body.
    expect(await page.locator("#putKey pre:visible").count()).toBe(2);
    expect(await page.locator("pre:visible").count()).toBe(2);
    expect(await page.locator("button:visible, input:visible").count()).toBe(0);
  });
});
