// @module-tag long
/** The signals of the dashboard during an incident, in Chromium. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { hasCode } from "../../src/client/error.ts";
import { topBlindSpots } from "../../src/protocol/top.ts";
import { asleep } from "../support/clusters/cluster-status.ts";
import { eventually } from "../support/eventually.ts";
import { browserPath } from "../support/programs/browser.ts";
import { DashboardUnderTest, rootToken } from "../support/programs/dashboard.ts";

describe.skipIf(browserPath === null)("The dashboard", () => {
  let dashboard: DashboardUnderTest;
  const key = `<img src=x>\u202E${"k".repeat(200)}`;

  beforeAll(async () => {
    dashboard = await DashboardUnderTest.start(["enam", "wnam", "weur"], {
      vars: { SLEEP_AFTER_MS: "500", STORAGE_BYTES: "1000000" },
    });
    await dashboard.page.setViewportSize({ width: 390, height: 700 });
  });
  afterEach(async () => {
    await dashboard.page.unrouteAll();
    expect(dashboard.problems).toEqual([]);
  });
  afterAll(() => dashboard?.stop());

  const button = (name: string) => dashboard.page.getByRole("button", { name, exact: true });
  const fail = (path: string) =>
    dashboard.page.route(path, (route) => route.fulfill({ status: 418, body: "broken" }));
  const signIn = async (token: string): Promise<void> => {
    await button("Menu").click();
    await button("Sign out").click();
    await dashboard.signIn(token);
  };

  test("names a new token, and lists it among the busiest callers without waking the namespace", async () => {
    const { page, cluster } = dashboard;
    await dashboard.open("#tokens");
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await button("New token").click();
    await page.getByLabel("Namespaces", { exact: true }).fill("default");
    await page.getByLabel("write").check();
    await page.getByLabel("Name (optional)").fill("two words");
    await button("Create").click();
    await page.getByText("The name must be 1 to 64").waitFor();
    await page.getByLabel("Name (optional)").fill("billing");
    await button("Create").click();
    const headers = { Authorization: `Bearer ${await page.locator("pre").innerText()}` };
    const url = `${cluster.url}/v1/ns/default/keys/${encodeURIComponent(key)}`;
    await eventually(
      "a write succeeds",
      async () => (await fetch(url, { method: "PUT", headers, body: "1" })).ok,
    );
    const before = await asleep(cluster, ["default"], rootToken);
    await dashboard.open("#/default/usage");
    const writes = page.getByRole("group", { name: "Writes" });
    expect(await writes.getByRole("row", { name: /^billing/ }).innerText()).toContain(
      "<img src=x>",
    );
    await writes.getByText("Mostly from billing").waitFor();
    await page.getByText(topBlindSpots).waitFor();
    expect(await writes.innerText()).not.toContain("\u202E");
    expect(await page.locator("img").count()).toBe(0);
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(390);
    const { alarmsSet, rowsWritten } = before;
    expect(await cluster.counts()).toMatchObject({ alarmsSet, rowsWritten });
  });

  test("shows the hit rate of the edge cache", async () => {
    const cached = dashboard.kv.cached("100ms");
    await dashboard.open("#/default/usage");
    const panel = dashboard.page.getByRole("region", { name: "Edge cache" });
    await eventually("the page shows cached reads", async () => {
      await cached.get("flag");
      return (await panel.count()) > 0;
    });
    expect(await panel.innerText()).toMatch(/[\d.]+ % of \d+ cached reads?/);
    expect(await dashboard.page.evaluate("document.documentElement.scrollWidth")).toBe(390);
  });

  test("shows why the busiest callers cannot be read", async () => {
    await fail("**/cluster/top*");
    await dashboard.open("#/default/usage");
    await dashboard.page.getByRole("region", { name: "Busiest" }).getByRole("alert").waitFor();
  });

  test("does not ask for the busiest callers without the admin permission", async () => {
    const { page } = dashboard;
    await dashboard.open("#/default/keys");
    await signIn(
      await dashboard.createToken({
        namespaces: ["default"],
        prefixes: [""],
        can: ["monitor"],
        ttl: "1h",
      }),
    );
    const urls: string[] = [];
    page.on("request", (request) => urls.push(request.url()));
    await dashboard.open("#/default/usage");
    await page.getByText("These lists need the admin permission").waitFor();
    await page.waitForResponse(/\/metrics/);
    expect(urls.filter((url) => url.includes("/cluster/top"))).toEqual([]);
    expect(await page.getByRole("alert").count()).toBe(0);
    await signIn(rootToken);
  });

  test("warns before a deletion that no history can undo", async () => {
    const { page } = dashboard;
    await dashboard.kv.put("p/a", "1");
    await dashboard.open("#/default/keys?prefix=p/");
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await button("Delete by prefix …").click();
    await page.locator("dialog").getByText("keeps no history, so only a backup").waitFor();
  });

  test("does not shorten a history that somebody has turned on meanwhile", async () => {
    const { page, cluster } = dashboard;
    const kv = await dashboard.createNamespace("kept");
    await kv.put("a", "1");
    await dashboard.open("#/kept/keys?key=a");
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await page.getByText("Earlier values").click();
    await button("Keep them for 24 hours").click();
    const init = { method: "PUT", headers: { Authorization: `Bearer ${rootToken}` } };
    await eventually(
      "the history is on",
      async () => (await fetch(`${cluster.url}/v1/ns/kept/history?keep=30d`, init)).ok,
    );
    await button("Keep them").click();
    expect(await page.getByText("Replaced values are kept for").innerText()).toContain("30 d");
    await kv.put("a", "2");
    await page.getByText(/^replaced at /).waitFor();
  });

  test("does not show the health from before a failed check as the present one", async () => {
    const { page } = dashboard;
    await dashboard.open("#/default/replicas");
    await page.locator(".replica .health").first().waitFor();
    await fail("**/cluster?*");
    await page.locator(".stale .health").first().waitFor();
  });

  test("reports a region that is down in one sentence, on the first screen of a phone", async () => {
    const { page, cluster } = dashboard;
    await cluster.kill("3");
    await dashboard.open("");
    const sentence = page.getByText("Region weur: 3 of its 3 replicas do not respond.");
    const { x, y, width, height } = (await sentence.boundingBox())!;
    expect([x + width <= 390, y + height <= 700]).toEqual([true, true]);
    await dashboard.open("#/default/usage");
    await page.getByText("The counts of replica 3 in weur are missing").waitFor();
    await cluster.restart("3");
  });

  test("shows on each page that writes fail in a full namespace", async () => {
    const { page } = dashboard;
    const kv = await dashboard.createNamespace("big");
    await eventually("the namespace is full", () =>
      kv.put(crypto.randomUUID(), crypto.getRandomValues(new Uint8Array(60_000))).then(
        () => false,
        (error: unknown) => hasCode(error, "storage_full"),
      ),
    );
    for (const fragment of ["", "#/big/keys", "#/big/usage", "#/big/replicas"]) {
      await dashboard.open(fragment);
      await page.locator(".bad", { hasText: "writes that add data fail" }).waitFor();
    }
  });
});
