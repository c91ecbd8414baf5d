// @module-tag long
/** The copy buttons of the dashboard in Chromium, with a clock and a clipboard that the test controls. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { browserPath } from "../support/programs/browser.ts";
import { DashboardUnderTest } from "../support/programs/dashboard.ts";

describe.skipIf(browserPath === null)("A copy button", () => {
  let dashboard: DashboardUnderTest;

  beforeAll(async () => {
    dashboard = await DashboardUnderTest.start();
    await dashboard.kv.put("greeting", "hello", { timeout: "2m" });
    await dashboard.page.clock.install({ time: 0 });
  });

  afterAll(() => dashboard?.stop());

  test('shows "Copied" for six seconds once the clipboard has the text', async () => {
    const { page } = dashboard;
    const noticeAfter = async (ms: number): Promise<string | null> => {
      await page.clock.runFor(ms);
      return page.locator(".message[role=status]").textContent();
    };
    await dashboard.open("#/default/keys?key=greeting");
    const button = page.getByRole("button", { name: "Copy value" });
    await button.waitFor();
    await page.clock.pauseAt(3_600_000);
    await page.evaluate(`void (navigator.clipboard.writeText = (text) =>
      new Promise((finish) => (window.copying = { text, finish })))`);
    await button.click();
    expect(await page.evaluate("window.copying?.text")).toBe("hello");
    expect(await noticeAfter(1000)).toBe("");
    await page.evaluate("window.copying.finish()");
    expect(await noticeAfter(0)).toBe("Copied");
    expect(await noticeAfter(5500)).toBe("Copied");
    expect(await noticeAfter(1000)).toBe("");
  });
});
