// @module-tag long
/** Longer scenarios of the dashboard in Chromium. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { browserPath } from "../support/programs/browser.ts";
import { DashboardUnderTest } from "../support/programs/dashboard.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";

describe.skipIf(browserPath === null)("The dashboard", () => {
  let dashboard: DashboardUnderTest;

  beforeAll(async () => {
    dashboard = await DashboardUnderTest.start([], { vars: steadyTimers });
  });

  afterAll(() => dashboard?.stop());

  test("restores a deleted value from the history, with its attributes", async () => {
    const { page, kv } = dashboard;
    await kv.put("a", "before");
    await dashboard.open("#/default/keys?key=a");
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await page.getByText("Earlier values").click();
    await page.getByRole("button", { name: "Keep them for 24 hours" }).click();
    const { x, y, width, height } = (await page.getByRole("dialog").boundingBox())!;
    const viewport = page.viewportSize()!;
    expect(x + width / 2).toBeCloseTo(viewport.width / 2, 0);
    expect(y + height / 2).toBeCloseTo(viewport.height / 2, 0);
    await page.getByRole("button", { name: "Keep them", exact: true }).click();
    await page.getByText("Replaced values are kept").waitFor();
    await kv.put("a", "line 1\r\nline 2", { contentType: "text/plain", metadata: { n: 1.5 } });
    await page.getByText("line 2").first().waitFor();
    await page.getByRole("button", { name: "Delete", exact: true }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
    await page.getByText("This key has no value").waitFor();
    expect(await kv.get("a")).toBeNull();
    await page.getByText(/replaced at .*, 14 bytes/).waitFor();
    await page.getByRole("button", { name: "Edit and restore" }).first().click();
    await page.getByRole("button", { name: "Create" }).click();
    await page.getByText(/^Saved as revision/).waitFor();
    expect(await kv.entry("a")).toMatchObject({
      value: "line 1\r\nline 2",
      contentType: "text/plain",
      metadata: { n: 1.5 },
    });
  });

  test("moves the leader, and adds and removes a replica", async () => {
    const { page, cluster } = dashboard;
    await dashboard.open("#/default/replicas");
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await page.getByRole("button", { name: "Make leader" }).first().click();
    await page.getByText("Writes wait for about two round trips").waitFor();
    const { leader } = await cluster.status();
    await page.getByRole("button", { name: "Move the leader" }).click();
    await page.getByRole("dialog").waitFor({ state: "detached" });
    expect((await cluster.status()).leader).not.toBe(leader);
    await page.getByRole("button", { name: "Add a replica" }).click();
    await page.getByText("4 replicas survive the loss of 1").waitFor();
    await page.getByRole("button", { name: "Add", exact: true }).click();
    const added = page.getByRole("listitem").filter({ hasText: "Replica 4" });
    await added.getByRole("button", { name: "Remove" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Remove" }).click();
    await added.getByRole("button").first().waitFor({ state: "detached" });
    await expect.poll(async () => (await cluster.status()).replicas).toHaveLength(3);
  });

  test("keeps a new key that is not saved while the user looks at another page", async () => {
    const { page } = dashboard;
    await dashboard.open("#/default/keys");
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await page.getByRole("button", { name: "New key" }).click();
    await page.getByLabel("Key", { exact: true }).fill("new/1");
    await page.getByRole("link", { name: "Replicas" }).click();
    await page.getByRole("link", { name: "Keys" }).click();
    await page.getByRole("button", { name: "New key" }).click();
    expect(await page.getByLabel("Key", { exact: true }).inputValue()).toBe("new/1");
    await page.getByRole("button", { name: "Discard" }).click();
  });

  test("repeats failed requests by itself once the store responds", async () => {
    const { page } = dashboard;
    await dashboard.open("");
    await page.getByRole("link", { name: "default", exact: true }).waitFor();
    await page.context().setOffline(true);
    await page.getByRole("searchbox").fill("def");
    await page.getByText("No connection").waitFor();
    await page.context().setOffline(false);
    await page.getByText("No connection").waitFor({ state: "detached" });
  });

  test("stops asking for the state of replicas after five minutes without input", async () => {
    const { page } = dashboard;
    await page.clock.install();
    await dashboard.open("#/default/replicas");
    await page.getByRole("heading", { name: "Replica 1" }).waitFor();
    await page.clock.fastForward("05:01");
    await page.getByText("Live updates are paused").waitFor();
    const requests: string[] = [];
    page.on("request", (request) => requests.push(request.url()));
    await page.clock.runFor(10_000);
    expect(requests).toEqual([]);
    await page.keyboard.press("Shift");
    await page.getByText("Live updates are paused").waitFor({ state: "detached" });
    await page.waitForRequest(/\/cluster/);
  });

  test("works with a token that is limited to some keys, and names a missing permission", async () => {
    const { page, kv } = dashboard;
    await kv.put("c/1", "value");
    const rights = { namespaces: ["default"], prefixes: ["c/"], can: ["read"], ttl: "10m" };
    const token = await dashboard.createToken(rights);
    await page.getByRole("button", { name: "Menu" }).click();
    await page.getByRole("button", { name: "Sign out" }).click();
    await dashboard.signIn("wrong");
    await page.getByText("The token is not valid here").waitFor();
    await dashboard.signIn(token);
    await dashboard.open("");
    await page.getByRole("link", { name: "default", exact: true }).click();
    await page.getByRole("treeitem", { name: "c/1" }).click();
    await page.getByLabel("Value", { exact: true }).getByText("value", { exact: true }).waitFor();
    await page.getByText("needs the watch permission").waitFor();
    await page.getByRole("link", { name: "Replicas" }).click();
    await page.getByText("needs the admin or monitor permission").waitFor();
    expect(page.url()).not.toContain(token);
  });

  test("violates no content security policy", () => {
    expect(dashboard.problems).toEqual([]);
  });
});
