// @module-tag long
/** The dashboard's import in Chromium. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { browserPath } from "../support/programs/browser.ts";
import { DashboardUnderTest, rootToken } from "../support/programs/dashboard.ts";

describe.skipIf(browserPath === null)("The dashboard's import", () => {
  let dashboard: DashboardUnderTest;

  beforeAll(async () => {
    dashboard = await DashboardUnderTest.start();
  });

  afterAll(() => dashboard?.stop());

  async function choose(text: string): Promise<void> {
    await dashboard.open("#/default/keys");
    await dashboard.page.getByRole("switch", { name: "Edit mode" }).click();
    const file = { name: "keys.csv", mimeType: "text/csv", buffer: Buffer.from(text) };
    await dashboard.page.getByLabel("Import a file").setInputFiles(file);
  }

  const click = (name: string) => dashboard.page.getByRole("button", { name, exact: true }).click();

  test("reads the named columns, keeps another value, and overwrites it on request", async () => {
    const { page, kv } = dashboard;
    await kv.put("AT", "mine");
    await choose("Name,Code\nAustria,AT\nBelgium,BE\n");
    const refusal = page.getByRole("status").filter({ hasText: '"Name", "Code"' });
    expect(await refusal.textContent()).not.toMatch(/--|_column/);
    expect(await page.locator("dialog .bad").count()).toBe(0);
    await page.getByLabel("Key column").fill("Code");
    await page.getByLabel("Value column").fill("Name");
    await click("Import");
    await page
      .getByRole("dialog", { name: "Kept 1 key" })
      .getByText("AT", { exact: true })
      .waitFor();
    expect([await kv.get("AT"), await kv.get("BE")]).toEqual(["mine", "Belgium"]);
    await click("Close");
    await choose("key,value\nAT,first\nBE,Belgium\nAT,Austria\n");
    await page.getByLabel("Overwrite keys that have another value").check();
    await click("Import");
    await page.getByText("2 keys imported").waitFor();
    expect(await kv.get("AT")).toBe("Austria");
  });

  test("stores whole rows as JSON", async () => {
    const { page, kv } = dashboard;
    await choose("host,ttl\nwww,60\n");
    await page.getByLabel("Key column").fill("host");
    await page.getByLabel("Store each whole row as JSON").check();
    await page.getByRole("alert").filter({ hasText: "may say when the key expires" }).waitFor();
    await page.getByLabel("Other columns").selectOption("ignore");
    await click("Import");
    await page.getByText("1 key imported").waitFor();
    expect(await kv.get("www")).toBe('{"host":"www","ttl":"60"}');
  });

  test("stops at Cancel, even if its request arrives later", async () => {
    const { page, kv } = dashboard;
    const text = "key,value\nlate/1,1\nlate/2,2\n";
    await choose(text);
    const held = Promise.withResolvers<string>();
    await page.route(/overwrite=/, (route) => held.resolve(route.request().url()), { times: 1 });
    await click("Import");
    const url = await held.promise;
    await click("Cancel");
    await page.getByText("Stopped. Imported 0 of 2 keys.").waitFor();
    const headers = { Authorization: `Bearer ${rootToken}` };
    const late = await fetch(url, { method: "POST", headers, body: text });
    expect(await late.text()).toContain("another attempt of this import has taken over");
    expect(await kv.get("late/1")).toBeNull();
  });
});
