// @module-tag long
/** The dashboard in Chromium, with 1,000 namespaces and more than 100,000 keys. */
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { NamespaceStatus, StatusPage } from "../../src/protocol/store-status.ts";
import { browserPath } from "../support/programs/browser.ts";
import { launchBrowser } from "../support/programs/dashboard.ts";
import { LargeStore } from "./large-store.ts";
import { maxWaitMs } from "../support/eventually.ts";

/** A text that looks like a UUID, and is sorted like `n`. */
const idOf = (n: number): string =>
  `${(n * 40_000).toString(16).padStart(8, "0")}-7c1e-4b0a-9d3f-5a6b7c8d9e0f`;

const times = <T>(count: number, make: (n: number) => T): T[] =>
  Array.from({ length: count }, (_, n) => make(n));

const keyCounts: Readonly<Record<string, number | null>> = {
  shop: 100_000,
  mixed: 5023,
  "tenant-700": null,
};

/**
 * Adds the number of keys, which replicas in memory do not report. Removes the warning that every namespace with one
 * replica has, so that there are healthy rows. operations.cluster.test.ts checks a row of real replicas.
 */
function completeRow(row: NamespaceStatus): NamespaceStatus {
  const { [row.name]: keys = 0 } = keyCounts;
  const attention = row.attention.filter(({ reason }) => reason !== "no_tolerance");
  return { ...row, keys, keys_complete: keys !== null && keys < 100_000, attention };
}

describe.skipIf(browserPath === null)("The dashboard of a large store", () => {
  const store = new LargeStore();
  const errors: string[] = [];
  let browser: Browser;
  let page: Page;
  let url: string;
  let loads = 0;

  const fill = (namespace: string, keys: readonly (readonly [string, string])[]): Promise<void> =>
    store.send(
      "POST",
      `${namespace}/import?overwrite`,
      JSON.stringify(keys.map(([key, value]) => ({ key, value }))),
    );

  beforeAll(async () => {
    [browser, url] = await Promise.all([launchBrowser(), store.listen()]);
    page = await browser.newPage();
    page.setDefaultTimeout(maxWaitMs);
    page.on("pageerror", (error) => errors.push(String(error)));
    for (const name of ["shop", "mixed", ...times(998, (n) => `tenant-${n + 1}`)]) {
      await store.send("PUT", name);
    }
    await fill(
      "shop",
      times(50_000, (n) => [`session:${idOf(n)}`, `{"user":${n},"theme":"dark"}`]),
    );
    await fill(
      "shop",
      times(50_000, (n) => [`session:${idOf(n + 50_000)}`, `{"user":${n}}`]),
    );
    await fill(
      "shop",
      times(500, (n) => [`users/${n}`, `{"name":"User ${n}"}`]),
    );
    await fill("mixed", [
      ...times(5000, (n) => [`app:session:${n}`, "1"] as const),
      ["app:users/1", "1"],
    ]);
    await store.send("PUT", "mixed/keys/a-binary", Uint8Array.of(255, 0, 1));
    await store.send("PUT", "mixed/keys/a-text", "<b>two</b>\n  lines");
    for (let n = 0; n < 20; n++)
      await store.send("PUT", `mixed/keys/a-large-${n}`, "x".repeat(100_000));
    store.down.add("tenant-700");
  }, 900_000);

  afterAll(async () => {
    await browser?.close();
    store.stop();
  });

  const open = (fragment: string) => page.goto(`${url}/ui?${loads++}${fragment}`);
  const fact = (name: string) => page.locator(`dt:text-is("${name}") + dd`);
  const names = () => page.locator("tbody th").allInnerTexts();
  const row = (name: string) => page.getByRole("treeitem", { name });

  test("sums, sorts, searches and filters all namespaces, and calls partial totals partial", async () => {
    const { promise: isReleased, resolve: release } = Promise.withResolvers<void>();
    await page.route(/\/status\?/, async (route) => {
      if (route.request().url().includes("cursor")) await isReleased;
      const response = await route.fetch();
      const status = (await response.json()) as StatusPage;
      const json = { ...status, namespaces: status.namespaces.map(completeRow) };
      await route.fulfill({ json, headers: { "Server-Timing": "edge;dur=1" } });
    });
    await open("");
    await page.getByText("The totals are partial").waitFor();
    await page.getByRole("progressbar").waitFor();
    expect(await fact("Namespaces").innerText()).toMatch(/^at least \d+$/);
    await page.getByRole("searchbox").fill("t-999");
    await page.getByText("No match so far").waitFor();
    release();
    await page.getByText("No namespace matches").waitFor();
    await page.unrouteAll();
    expect(await fact("Namespaces").innerText()).toBe("1,000");
    expect(await fact("Need attention").innerText()).toBe("1");
    // The count of shop stops at 100,000, and that of tenant-700 is unknown.
    expect(await fact("Keys").innerText()).toBe("at least 105,023");
    await page.getByRole("searchbox").fill("");
    await expect.poll(names).toHaveLength(200);
    expect((await names()).slice(0, 5)).toEqual([
      "tenant-700",
      "mixed",
      "shop",
      "tenant-1",
      "tenant-2",
    ]);
    await page.getByRole("button", { name: "Keys" }).click();
    await expect.poll(async () => (await names()).slice(0, 2)).toEqual(["shop", "mixed"]);
    await page.getByRole("button", { name: "Show more" }).click();
    await expect.poll(names).toHaveLength(400);
    await page.getByRole("searchbox").fill("150");
    await expect.poll(names).toEqual(["tenant-150"]);
    await page.getByRole("searchbox").fill("");
    await page.getByLabel("Only those that need attention").check();
    await expect.poll(names).toEqual(["tenant-700"]);
    await page.getByRole("link", { name: "No majority" }).waitFor();
  });

  test("shows a folder that follows 100,000 keys first, and keeps the total up to date", async () => {
    await open("#/shop");
    await page.getByText("100,500 keys", { exact: true }).waitFor();
    await row("users/").waitFor();
    expect(await page.getByRole("treeitem").first().innerText()).toContain("users/");
    const session = row(`session:${idOf(1)}`);
    await session.getByText('{"user":1,"theme":"dark"}').waitFor();
    expect(
      await session.evaluate(({ firstElementChild: key }) => key!.scrollWidth - key!.clientWidth),
    ).toBe(0);
    await row("users/").click();
    await row("users/").getByText("500 keys").waitFor();
    await store.send("PUT", "shop/keys/users/0", "changed");
    await store.send("PUT", "shop/keys/zones/1", "1");
    await store.send("PUT", "shop/keys/zones/2", "1");
    await store.send("DELETE", "shop/keys/users/1");
    await row("changed").waitFor();
    await row("zones/").waitFor();
    await row("users/").getByText("499 keys").waitFor();
    await page.getByText("100,501 keys", { exact: true }).waitFor();
  });

  test("loads a bounded amount for previews, and finds a folder among similar keys", async () => {
    await page.goto("about:blank");
    const previews = page.waitForResponse(/mixed\/get$/);
    await open("#/mixed");
    expect((await (await previews).request().sizes()).responseBodySize).toBeLessThan(300_000);
    await row("app:users/").waitFor();
    await row("a-binary").getByText("(binary)").waitFor();
    await row("a-text").getByText("<b>two</b> lines").waitFor();
    expect(
      await row("a-large")
        .filter({ hasText: /x{240}…/ })
        .count(),
    ).toBe(2);
    expect(await row("a-large").filter({ hasText: "(no preview)" }).count()).toBe(18);
    await page.getByLabel("Folder separator").fill(":");
    await page.keyboard.press("Enter");
    await row("app:users/").waitFor({ state: "detached" });
    await row("app:").click();
    await row("app:").getByText("5,001 keys").waitFor();
    await page.getByLabel("Folder separator").fill("/");
    await page.keyboard.press("Enter");
  });

  test("does not deny keys that a search has found", async () => {
    await open("#/mixed/keys?prefix=users");
    const denial = page.getByText("No key has this prefix");
    await denial.waitFor();
    await page.getByRole("button", { name: "anywhere in keys" }).click();
    await page.getByText("1 result in 5,023 keys").waitFor();
    expect(await denial.isVisible()).toBe(false);
  });

  test("is not wider than a phone", async () => {
    await page.setViewportSize({ width: 390, height: 800 });
    for (const [fragment, text] of [
      ["", "tenant-1"],
      ["#/shop", "users/"],
    ] as const) {
      await open(fragment);
      await page.getByText(text, { exact: true }).first().waitFor();
      expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(390);
    }
    expect(errors).toEqual([]);
  });
});
