// @module-tag long
/** The map of replicas and clients on the dashboard, in Chromium. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { browserPath } from "../support/programs/browser.ts";
import { leaderOf, settled } from "../support/clusters/cluster-status.ts";
import { DashboardUnderTest, rootToken } from "../support/programs/dashboard.ts";
import { maxWaitMs } from "../support/eventually.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";

describe.skipIf(browserPath === null)("The dashboard of a store with regions", () => {
  let dashboard: DashboardUnderTest;

  beforeAll(async () => {
    dashboard = await DashboardUnderTest.start(["wnam", "enam", "weur"]);
    const fromJapan = (url: string, init?: RequestInit): Promise<Response> => {
      const headers = new Headers(init?.headers);
      headers.set("Local-Region", "apac-ne");
      return fetch(url, { ...init, headers });
    };
    const { url } = dashboard.cluster;
    const kv = new QuorumKV({ url, token: rootToken, fetch: fromJapan, retryMs: maxWaitMs });
    // A later request reports the earlier ones.
    for (let i = 0; i < 10; i++) await kv.put("a", i);
  });

  afterAll(() => dashboard?.stop());

  test("marks an uncertain region in the list of namespaces", async () => {
    const { page } = dashboard;
    await page.route(/\/status\?/, async (route) => {
      const response = await route.fetch();
      const json = await response.json();
      for (const { replicas } of json.namespaces) replicas[0].region_uncertain = true;
      await route.fulfill({ response, json });
    });
    await dashboard.open("");
    const badges = page.getByRole("row", { name: "default" }).locator(".badge");
    await badges.first().waitFor();
    const marks = (await badges.allInnerTexts()).map((text) => text.includes("(uncertain)"));
    await page.unrouteAll();
    expect(marks).toEqual([true, false, false]);
  });

  test("shows the commands in warnings and in advice on placement as code", async () => {
    const { page } = dashboard;
    await page.route(/\/ns\/default(\/cluster)?(\?|$)/, async (route) => {
      const response = await route.fetch();
      const advice = {
        placement_off: "run `quorumkv a`",
        warnings: [{ detail: "`quorumkv <b>`", replicas: [] }],
      };
      await route.fulfill({ response, json: { ...(await response.json()), ...advice } });
    });
    await dashboard.open("#/default/replicas");
    for (const hasText of ["quorumkv a", "quorumkv <b>"])
      await page.locator("code", { hasText }).waitFor();
    const text = await page.locator("main").innerText();
    await page.unrouteAll({ behavior: "wait" });
    await dashboard.open("");
    expect(text).not.toContain("`");
  });

  test("shows where the clients are, and offers the next step only to those who may take it", async () => {
    const { page } = dashboard;
    await dashboard.open("#/default/replicas");
    const map = page.getByRole("img", { name: "Most clients are in Northeast Asia-Pacific." });
    await map.waitFor();
    expect(await map.getAttribute("aria-label")).toMatch(/replica \d \(leader\) in /);
    const row = page.getByRole("row", { name: "Northeast Asia-Pacific" });
    const [requests, nowMs, bestMs] = (await row.getByRole("cell").allInnerTexts()).map(Number);
    expect(requests).toBeGreaterThan(0);
    expect(nowMs).toBeGreaterThan(bestMs!);
    await page.getByText(/^Next step: replace replica \d by one in /).waitFor();
    const take = page.getByRole("button", { name: "Take this step" });
    const edit = page.getByRole("switch", { name: "Edit mode" });
    expect(await take.count()).toBe(0);
    await edit.click();
    await take.click();
    await page.getByRole("dialog").getByText("To stop this").waitFor();
    await page.keyboard.press("Escape");
    const can = ["read", "monitor"];
    const reader = await dashboard.createToken({ namespaces: ["*"], can, ttl: "1h" });
    await page.getByRole("button", { name: "Menu" }).click();
    await page.getByRole("button", { name: "Sign out" }).click();
    await dashboard.signIn(reader);
    await edit.click();
    await page.getByText("Your token cannot change this").waitFor();
    expect(await take.count()).toBe(0);
    await page.getByRole("button", { name: "Use another token" }).click();
    await dashboard.signIn(rootToken);
    await take.waitFor();
  });

  test("marks a dead replica on the map, keeps its counts, and does not offer it as leader", async () => {
    const { page, cluster } = dashboard;
    await dashboard.open("#/default/replicas");
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await page.getByRole("columnheader", { name: "Estimated ms now" }).waitFor();
    const count = page
      .getByRole("row", { name: "Northeast Asia-Pacific" })
      .getByRole("cell")
      .first();
    const before = Number(await count.innerText());
    expect(before).toBeGreaterThan(0);
    // The leader has received the reports of the writes.
    const leader = await leaderOf(cluster);
    await cluster.kill(leader);
    await page.getByRole("img", { name: `replica ${leader} (down)` }).waitFor();
    // This request begins after the kill, so its response lacks the counts of the leader.
    await page.getByRole("link", { name: "Backups" }).click();
    await page.getByText("Backups are not set up").waitFor();
    await page.getByRole("link", { name: "Replicas", exact: true }).click();
    await page.getByText("The next step appears when all replicas respond").waitFor();
    expect(Number(await count.innerText())).toBeGreaterThanOrEqual(before);
    await page.locator(".map .down").waitFor();
    const card = page.locator(".replica", { hasText: `Replica ${leader}` });
    await card.getByRole("button", { name: "Replace" }).waitFor();
    expect(await card.getByRole("button", { name: "Make leader" }).count()).toBe(0);
    await cluster.restart(leader);
    await settled(cluster);
  });

  test("takes the next step, and lets the store take the others", async () => {
    const { page } = dashboard;
    // The page has an outdated suggestion.
    await page.route(/\/ns\/default$/, async (route) => {
      const response = await route.fetch();
      const json = await response.json();
      await route.fulfill({
        response,
        json: { ...json, next: { ...json.next, type: "lead" } },
      });
    });
    await dashboard.open("#/default/replicas");
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await page.getByRole("button", { name: "Take this step" }).click();
    await page.unrouteAll({ behavior: "ignoreErrors" });
    await page.getByRole("button", { name: "Move the leader" }).click();
    await page.getByText("Nothing was changed").waitFor();
    await page.getByRole("dialog", { name: "Replace replica" }).waitFor();
    expect((await dashboard.cluster.status()).replicas).toHaveLength(3);
    const confirm = page.getByRole("dialog").locator("[type=submit]");
    await confirm.click();
    await page
      .getByRole("log")
      .getByText(/Replica 4 in .* was added/)
      .waitFor();
    // The event that removes the first dialog would also close one that is opened before it.
    await page.locator("dialog", { hasText: "Replace replica" }).waitFor({ state: "detached" });
    await page.getByRole("button", { name: "Turn on automatic placement" }).click();
    await confirm.click();
    await page.getByText("Automatic placement is on").waitFor();
    await page.getByRole("button", { name: "Turn off automatic placement" }).waitFor();
  });
});

describe.skipIf(browserPath === null)("The dashboard of a store with overlapping regions", () => {
  let dashboard: DashboardUnderTest;

  beforeAll(async () => {
    dashboard = await DashboardUnderTest.start(["apac", "wnam", "apac-se"], { vars: steadyTimers });
    await dashboard.kv.put("a", 1);
  });

  afterAll(() => dashboard?.stop());

  test("shows the warning and the repair", async () => {
    const { page } = dashboard;
    await dashboard.open("#/default/replicas");
    await page.getByText("Warning: replica 1 (apac) and replica 3 (apac-se) can be").waitFor();
    await page.getByText(/^Next step: replace replica 1, which can share a region/).waitFor();
  });
});
