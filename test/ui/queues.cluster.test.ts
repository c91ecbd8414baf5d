// @module-tag long
/** Queues in the dashboard, in Chromium. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { z } from "zod";
import { queue } from "../../src/structures/queue.ts";
import { browserPath } from "../support/programs/browser.ts";
import { DashboardUnderTest } from "../support/programs/dashboard.ts";

describe.skipIf(browserPath === null)("The page Queues", () => {
  let dashboard: DashboardUnderTest;
  const letter = { data: "<img src=x>", attempts: 1, error: "<img src=y>", failedAt: "never" };

  beforeAll(async () => {
    dashboard = await DashboardUnderTest.start();
  });

  afterAll(() => dashboard?.stop());

  const see = (text: string) => dashboard.page.getByText(text).waitFor();
  const button = (name: string) => dashboard.page.getByRole("button", { name, exact: true });
  async function confirm(name: string): Promise<void> {
    await button(name).first().click();
    await dashboard.page.locator("dialog [type=submit]").click();
  }

  test("shows dead letters as text, and retries and deletes them in edit mode", async () => {
    const { page, kv } = dashboard;
    const txn = kv.txn().put("mails:dead/z", "no JSON").put("mails:data/j11", "1");
    for (let i = 10; i < 32; i++) txn.put(`mails:dead/j${i}`, letter);
    await txn.commit();
    await dashboard.open("#/default/queues");
    await button("Next page").click();
    await see("malformed dead letter");
    await button("First page").click();
    await see("j10");
    expect([await page.locator("img").count(), await button("Retry").count()]).toEqual([0, 0]);
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await confirm("Retry");
    await see("Retried 1 dead letter");
    const jobs: unknown[] = [];
    await queue("mails", z.string())(kv).run("j10", (job) => void jobs.push(job));
    expect(jobs).toMatchObject([{ id: "j10", data: letter.data }]);
    await confirm("Retry all");
    await see("Retried 20 dead letters. Skipped");
    await confirm("Delete all");
    await page.locator(".message").getByText("Deleted 2 dead letters").waitFor();
    await page.locator("summary").waitFor({ state: "detached" });
    expect(await page.locator("dd").allInnerTexts()).toEqual(["20", expect.any(String), "0", "0"]);
    expect(dashboard.problems).toEqual([]);
  });

  test("searches all dead letters, and shows a long error on request", async () => {
    const { page } = dashboard;
    const kv = await dashboard.createNamespace("searched");
    const txn = kv.txn().put("q:dead/z", { ...letter, error: "Timeout\n    at the end" });
    for (let i = 10; i < 40; i++) txn.put(`q:dead/j${i}`, letter);
    await txn.commit();
    await dashboard.open("#/searched/queues");
    await page.getByLabel("Search the dead letters").fill("THE END");
    await page.locator("summary", { hasText: "Timeout" }).click();
    await page.locator("pre", { hasText: "at the end" }).waitFor();
    expect(await page.locator(".entry").count()).toBe(1);
  });

  test("shows the queues with dead letters first, marked and open", async () => {
    const { page } = dashboard;
    const kv = await dashboard.createNamespace("marked");
    await queue("a", z.string())(kv).enqueue("fine");
    await kv.put("b:dead/j1", letter);
    await dashboard.open("#/marked/queues");
    await see("j1");
    expect(await page.locator("section h2").allInnerTexts()).toEqual(["b", "a"]);
    expect(await page.locator("dd .health.bad").allInnerTexts()).toEqual(["1"]);
  });

  test("has the width of all other pages", async () => {
    const { page } = dashboard;
    await page.setViewportSize({ width: 1920, height: 1080 });
    const pages = ["keys", "queues", "usage", "replicas", "backups"].map(
      (name) => `default/${name}`,
    );
    const widths = new Set<number>();
    for (const path of ["", ...pages]) {
      await dashboard.open(`#/${path}`);
      widths.add((await page.locator("main").boundingBox())!.width);
    }
    expect(widths.size).toBe(1);
  });

  test("names a namespace that does not exist", async () => {
    await dashboard.open("#/misspelled/queues");
    expect(await dashboard.page.getByRole("alert").innerText()).toContain("does not exist");
  });

  test("finds the queues that a token can read", async () => {
    const { page, kv } = dashboard;
    for (const name of ["a", "b", "shop/c"]) await kv.put(`${name}:dead/x`, letter);
    const scope = { namespaces: ["default"], prefixes: ["a:", "shop/"], can: ["read"], ttl: "1h" };
    await page.evaluate("sessionStorage.clear()");
    await dashboard.open("#/default/queues");
    await dashboard.signIn(await dashboard.createToken(scope));
    await see("shop/c");
    expect(await page.locator("section h2").allInnerTexts()).toEqual(["a", "shop/c"]);
    await page.getByLabel("Name of a queue").fill("a");
    await page.getByText("shop/c").waitFor({ state: "detached" });
    expect(await page.locator("section h2").allInnerTexts()).toEqual(["a"]);
  });
});
