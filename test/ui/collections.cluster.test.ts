// @module-tag long
/** Collections in the dashboard, in Chromium. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { z } from "zod";
import { collection } from "../../src/structures/collection.ts";
import { browserPath } from "../support/programs/browser.ts";
import { DashboardUnderTest } from "../support/programs/dashboard.ts";

const User = z.object({ email: z.string(), number: z.number() });
const define = (name: string) =>
  collection(name, User, {
    unique: { email: (user) => user.email, number: (user) => user.number },
  });

describe.skipIf(browserPath === null)("With collections, the dashboard", () => {
  let dashboard: DashboardUnderTest;

  beforeAll(async () => {
    dashboard = await DashboardUnderTest.start();
    for (const number of [7, 8])
      await define("users")(dashboard.kv).put(`u${number}`, {
        email: `user${number}@example.com`,
        number,
      });
    await define("shop/staff")(dashboard.kv).put("a/b", { email: "<img src=x>", number: 1 });
  });

  afterAll(() => dashboard?.stop());

  const click = (name: string) =>
    dashboard.page.getByRole("button", { name, exact: true }).last().click();
  const see = (text: string) => dashboard.page.getByText(text).waitFor();
  const search = (text: string) => dashboard.page.getByRole("searchbox").fill(text);
  const warning = "does not update the indexes of the collection";

  test.each([
    [" User7@example.com", "users/u7", "email"],
    ["8", "users/u8", "number"],
    ["<img src=x>", "shop/staff/a%2Fb", "email"],
  ])("finds a record by %s", async (text, key, field) => {
    await dashboard.open("#/default/keys");
    await search(text);
    await see(`which has this value in ${field}.`);
    expect(await dashboard.page.locator(".record a").allInnerTexts()).toEqual([key]);
    expect(await dashboard.page.locator("img").count()).toBe(0);
  });

  test("shows the value of a record first, and its index entries on demand", async () => {
    const { page, kv } = dashboard;
    await dashboard.open("#/default/keys?key=users/u7");
    await see("Index entries");
    const text = await page.locator(".value-panel").innerText();
    expect(text).toMatch(/user7@example\.com[^]*Revision/);
    expect(text).not.toContain("unique/email/");
    await page.getByText("Index entries").click();
    await see("unique/email/");
    await kv.put("notes/1", "1", { metadata: { entries: ["first", "second"] } });
    await dashboard.open("#/default/keys?key=notes/1");
    await see('["first","second"]');
  });

  test("folds index keys away, unless one is searched for or selected", async () => {
    const row = (name: string) => dashboard.page.getByTitle(name, { exact: true });
    await dashboard.open("#/default/keys");
    await row("users/").waitFor();
    expect([await row("users:unique/").count(), await row("users:indexes").count()]).toEqual([
      0, 0,
    ]);
    await dashboard.page.getByLabel("Show index keys").check();
    await row("users:unique/").waitFor();
    for (const query of ["prefix=users:", "key=users:indexes"]) {
      await dashboard.open(`#/default/keys?${query}`);
      await row("users:indexes").waitFor();
    }
  });

  test("warns before an edit and a deletion, and doubts the entry that they leave", async () => {
    const { page } = dashboard;
    await dashboard.open("#/default/keys?prefix=user8@example.com");
    await page.getByRole("link", { name: "users/u8" }).click();
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await click("Edit");
    await see(`${warning} users.`);
    await page.getByRole("textbox", { name: "Value" }).fill('{"email":"xuser8@example.com"}');
    await click("Save");
    expect(await dashboard.kv.get("users/u8")).not.toContain("xuser8");
    await page.getByLabel("Ignore the indexes").check();
    await click("Save");
    await see("The index entry may be stale");
    await click("Delete");
    await see(`${warning} users.`);
    await see("This namespace keeps no history");
    await page.getByRole("dialog").getByLabel("Ignore the indexes").check();
    await click("Delete");
    await page.locator(".record").waitFor({ state: "detached" });
    expect(dashboard.problems).toEqual([]);
  });

  test("warns before a deletion by prefix, a new key and an import", async () => {
    const { page } = dashboard;
    await dashboard.open("#/default/keys?prefix=users/");
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await click("Delete by prefix …");
    await see(`${warning} users.`);
    await click("Cancel");
    await page.getByText(warning).waitFor({ state: "detached" });
    await click("New key");
    await see(`${warning} users.`);
    await page.getByRole("textbox", { name: "Key", exact: true }).fill("other/1");
    await page.getByText(warning).waitFor({ state: "detached" });
    const keys = [...Array.from({ length: 200 }, (_, i) => `k${i}`), "users/late"];
    const buffer = Buffer.from(JSON.stringify(keys.map((key) => ({ key, value: "{}" }))));
    await page
      .getByLabel("Import a file")
      .setInputFiles({ name: "a.json", mimeType: "application/json", buffer });
    expect(await page.getByRole("dialog").getByText(warning).innerText()).toContain("users");
  });

  test("shows indexes that are building or have lost their state, until a rewrite", async () => {
    const { page, kv } = dashboard;
    await kv.put("users:indexes", { "unique/number": "complete", "index/team": "building" });
    await dashboard.open("#/default/keys?prefix=nobody");
    await see("can miss records in an incomplete index: users:unique/email.");
    await search("");
    const notice = page.getByText("Incomplete index").filter({ hasText: "Queries" });
    expect(await notice.innerText()).toContain(": users:unique/email, users:index/team.");
    let cursor: string | null = null;
    do ({ cursor } = await define("users")(kv).rewrite({ cursor }));
    while (cursor !== null);
    await notice.waitFor({ state: "detached" });
  });

  test("finds a record with a token for only its collection", async () => {
    const { page } = dashboard;
    const token = await dashboard.createToken({
      namespaces: ["default"],
      prefixes: ["users"],
      can: ["read"],
      ttl: "1h",
    });
    await page.evaluate("sessionStorage.clear()");
    await dashboard.open("#/default/keys?prefix=user7@example.com");
    await dashboard.signIn(token);
    expect(await page.locator(".record a").innerText()).toBe("users/u7");
    const refusal = page.locator(".forbidden");
    await refusal.waitFor({ state: "attached" });
    expect(await refusal.isVisible()).toBe(false);
  });
});
