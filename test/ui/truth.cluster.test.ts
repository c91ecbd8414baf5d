// @module-tag long
/** The dashboard shows failures, names and health as they are, in Chromium. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { eventually } from "../support/eventually.ts";
import { browserPath } from "../support/programs/browser.ts";
import { DashboardUnderTest } from "../support/programs/dashboard.ts";

describe.skipIf(browserPath === null)("The dashboard", () => {
  let dashboard: DashboardUnderTest;

  beforeAll(async () => {
    dashboard = await DashboardUnderTest.start();
  });
  afterEach(async () => {
    await dashboard.page.unrouteAll();
    expect(dashboard.problems).toEqual([]);
  });
  afterAll(() => dashboard?.stop());

  const see = (text: string) => dashboard.page.getByText(text).first().waitFor();
  const button = (name: string) => dashboard.page.getByRole("button", { name, exact: true });
  const editMode = () => dashboard.page.getByRole("switch", { name: "Edit mode" }).click();
  const submit = () => dashboard.page.locator("dialog [type=submit]").click();

  test("shows a failed search instead of an empty result, and what an export has", async () => {
    const { page, kv } = dashboard;
    await kv.put("users:unique/email/x", "1");
    await page.route("**/get*", (route) => route.fulfill({ status: 418, body: "broken" }));
    await dashboard.open("#/default/keys?prefix=ann@example.com");
    await page.getByRole("alert").getByText("broken").waitFor();
    await page.getByText("No key has this prefix").waitFor({ state: "attached" });
    expect(await page.getByText("No key has this prefix").isVisible()).toBe(false);
    await page.unrouteAll();
    await page.reload();
    await see("No key has this prefix");
    await button("Export …").click();
    await see("default-ann@example.com.ndjson");
    await see("0 keys with the prefix");
  });

  test("shows the keys that remain after a deletion of all loaded ones", async () => {
    const { kv } = dashboard;
    const txn = kv.txn().put("f/b", "1");
    for (let i = 0; i < 110; i++) txn.put(`f/a${i}`, "1");
    await txn.commit();
    await dashboard.open("#/default/keys?prefix=f/");
    await see("Show more keys");
    await kv.deletePrefix("f/a");
    await dashboard.page.getByText("Show more keys").waitFor({ state: "detached" });
    expect(await dashboard.page.getByRole("treeitem").count()).toBe(1);
  });

  test("finds a queue by a part of its name, and leaves an emptied page of letters", async () => {
    const { page, kv } = dashboard;
    const txn = kv.txn();
    for (let i = 10; i < 31; i++) txn.put(`mails:dead/j${i}`, { data: i, error: "refused" });
    await txn.commit();
    await dashboard.open("#/default/queues");
    await editMode();
    await page.getByLabel("Name of a queue").fill("mials");
    await see("No such queue");
    await page.getByLabel("Name of a queue").fill("mail");
    await button("Next page").click();
    await see("j30");
    expect(await page.locator("section h2").allInnerTexts()).toEqual(["mails"]);
    await button("Retry").click();
    await submit();
    await see("j10");
    await page.getByLabel("Search the dead letters").fill("j29 ");
    await page.getByText("j10").waitFor({ state: "detached" });
    await see("j29");
  });

  test("names tokens, shows a space in a prefix, and revokes the caller of a hot key", async () => {
    const { page, cluster } = dashboard;
    await dashboard.open("#tokens");
    await editMode();
    await button("New token").click();
    await page.getByLabel("Name (optional)").fill("carts");
    await page.getByLabel("Namespaces", { exact: true }).fill("default");
    await page.getByLabel("Key prefixes").fill("cart/ ");
    await see("The prefix cart/␣ has a space");
    await submit();
    await page.getByRole("heading", { name: "New token carts" }).waitFor();
    await see("keys with the prefix cart/␣ in");
    const id = await page.locator("main code").innerText();
    await dashboard.open("#tokens");
    await editMode();
    await button("Revoke a token").click();
    await page.getByLabel("Token or its id").fill(id);
    await see("Revoke the token carts");
    await submit();
    await see(`carts ${id}`);

    const scope = { namespaces: ["default"], can: ["read"], ttl: "1h", name: "flood" };
    const kv = new QuorumKV({ url: cluster.url, token: await dashboard.createToken(scope) });
    for (let i = 0; i < 36; i++) await kv.get(i % 3 === 0 ? "hot" : `other${i}`);
    await dashboard.open("#/default/usage");
    await editMode();
    const row = page.getByRole("row", { name: /^hot Mostly from flood/ });
    await row.getByRole("button", { name: "Revoke flood" }).click();
    await submit();
    await see("The token flood was revoked");
    await dashboard.open("#tokens");
    await page.getByRole("listitem").getByText("flood").waitFor();
  });

  test("disconnects only one replica, and has one verdict on all pages", async () => {
    const { page, cluster } = dashboard;
    const verdictOn = async (fragment: string): Promise<string> => {
      await dashboard.open(fragment);
      return page.locator(".verdict, td .health").innerText();
    };
    await dashboard.open("#/default/replicas");
    await button("Disconnect").nth(1).click();
    await button("Reconnect").waitFor();
    const faults = await (await fetch(`${cluster.url}/_local`)).json();
    expect(faults).toMatchObject({ groups: [["*"], ["2"]] });
    await dashboard.kv.put("a", "1");
    await cluster.heal();
    await cluster.kill("1");
    await eventually("all pages have the verdict", async () => {
      await dashboard.kv.put("a", "2");
      for (const fragment of ["#/default/replicas", "#/default/usage", ""])
        if ((await verdictOn(fragment)) !== "Survives no further failure") return false;
      return true;
    });
  });
});
