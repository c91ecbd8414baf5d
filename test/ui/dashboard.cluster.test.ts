// @module-tag long
/** The dashboard in Chromium. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { browserPath } from "../support/programs/browser.ts";
import { DashboardUnderTest, rootToken } from "../support/programs/dashboard.ts";
import { eventually } from "../support/eventually.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";

describe.skipIf(browserPath === null)("The dashboard", () => {
  let dashboard: DashboardUnderTest;

  beforeAll(async () => {
    dashboard = await DashboardUnderTest.start();
  });

  afterAll(() => dashboard?.stop());

  /** The value of the selected key. The table has previews with the same text. */
  const value = (text: string) =>
    dashboard.page.locator("pre.value").getByText(text, { exact: true });

  test("shows keys, values, metadata and namespaces only as text", async () => {
    const { page, kv } = dashboard;
    const html = "<img src=x onerror=\"document.title='run'\">";
    await kv.put(html, `value ${html}`, { contentType: "text/html", metadata: `metadata ${html}` });
    await dashboard.open(`#/default/keys?key=${encodeURIComponent(html)}`);
    await value(`value ${html}`).waitFor();
    await page.getByRole("treeitem").getByText(`value ${html}`).waitFor();
    await page.getByText(`metadata ${html}`.replaceAll('"', String.raw`\"`)).waitFor();
    await page.getByRole("treeitem").getByText(html, { exact: true }).waitFor();
    await dashboard.open(`#/${encodeURIComponent(html)}/keys`);
    await page.locator("header").getByText(html).waitFor();
    await page.getByText("Bad namespace name").waitFor();
    expect(await page.locator("img").count()).toBe(0);
    expect(await page.title()).toContain(html);
  });

  test("saves a value only if it is still the one that was loaded", async () => {
    const { page, kv } = dashboard;
    await kv.put("a/1", "old", { metadata: { n: 1 }, contentType: "text/plain" });
    await dashboard.open("#/default/keys?key=a/1");
    await value("old").waitFor();
    const edit = page.getByRole("button", { name: "Edit", exact: true });
    expect(await edit.count()).toBe(0);
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await edit.click();
    await page.getByRole("textbox", { name: "Value" }).fill("mine");
    await kv.put("a/1", "theirs");
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByText("Not saved").waitFor();
    expect((await page.locator(".diff .removed").innerText()).trim()).toBe("− theirs");
    expect(await kv.get("a/1")).toBe("theirs");
    await page.getByRole("button", { name: "Replace it with mine" }).click();
    await page.getByText(/^Saved as revision/).waitFor();
    expect(await kv.entry("a/1")).toMatchObject({
      value: "mine",
      metadata: { n: 1 },
      contentType: "text/plain",
    });
  });

  test("asks before it saves invalid JSON, also without a content type", async () => {
    const { page, kv } = dashboard;
    await kv.put("flag", new TextEncoder().encode('{"on":true}'));
    await dashboard.open("#/default/keys?key=flag");
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await page.getByRole("button", { name: "Edit", exact: true }).click();
    await page.getByRole("textbox", { name: "Value" }).fill('{"on":fals');
    await page.keyboard.press("Control+s");
    const dialog = page.getByRole("dialog", { name: "Save invalid JSON?" });
    await dialog.getByText("line 1, column 7").waitFor();
    // Cancel has the focus.
    await page.keyboard.press("Enter");
    await dialog.waitFor({ state: "detached" });
    expect(await kv.get("flag")).toBe('{"on":true}');
    await page.getByRole("button", { name: "Save" }).click();
    await dialog.getByRole("button", { name: "Save anyway" }).click();
    await page.getByText(/^Saved as revision/).waitFor();
    expect(await kv.get("flag")).toBe('{"on":fals');
  });

  test("says that a namespace does not exist, unlike one without keys", async () => {
    const { page, kv } = dashboard;
    for (const fragment of ["#/nosuch", "#/nosuch/usage", "#/nosuch/keys?prefix=a"]) {
      await dashboard.open(fragment);
      await page.getByText("This namespace does not exist").waitFor();
    }
    await dashboard.createNamespace("emptied");
    await kv.namespace("emptied").put("a", "1");
    await kv.namespace("emptied").delete("a");
    await dashboard.open("#/emptied");
    await page.getByText("This namespace has no keys yet").waitFor();
  });

  test("replaces keys without a safety backup only after that choice is ticked", async () => {
    const { page } = dashboard;
    const kv = await dashboard.createNamespace("unsaved");
    await kv.put("a", "1");
    const header = '{"format":"quorumkv-export","version":1,"namespace":"x","revision":0}';
    const buffer = Buffer.from(
      `${header}\n{"key":"b","value":"2"}\n{"done":true,"count":1,"revision":0}\n`,
    );
    await dashboard.open("#/unsaved/keys");
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await page
      .getByLabel("Import a file")
      .setInputFiles({ name: "x.ndjson", mimeType: "text/plain", buffer });
    await page.getByLabel("Delete all other keys").check();
    await page.getByText("This cannot be undone, because backups are not set up").waitFor();
    await page.getByLabel("to confirm").fill("unsaved");
    const replace = page.getByRole("button", { name: "Replace all keys" });
    expect(await replace.isDisabled()).toBe(true);
    await page.getByLabel("Replace without a safety backup").check();
    await replace.click();
    await page.getByText("1 key imported").waitFor();
    expect([await kv.get("a"), await kv.get("b")]).toEqual([null, "2"]);
  });

  test("warns that a deletion cannot be undone if backups are not set up", async () => {
    const { page, kv } = dashboard;
    await dashboard.createNamespace("doomed");
    await kv.namespace("doomed").put("a", "1");
    await dashboard.open("");
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await page.getByRole("button", { name: "Delete doomed" }).click();
    await page.getByText("This cannot be undone, because backups are not set up").waitFor();
    expect(await page.getByLabel("Revoke its access tokens").isChecked()).toBe(true);
    await page.getByLabel("Revoke its access tokens").uncheck();
    await page.getByLabel("to confirm").fill("doomed");
    const deletion = page.waitForRequest((request) => request.method() === "DELETE");
    await page.keyboard.press("Enter");
    expect((await deletion).url()).toContain("revoke_tokens=false");
    await page.getByText("Namespace doomed was deleted").waitFor();
    expect(await page.getByRole("button", { name: "Undo" }).count()).toBe(0);
  });

  test("shows the load of each replica and the batchers, and no number for an unknown load", async () => {
    const { page, kv, cluster } = dashboard;
    await kv.put("load", "1");
    const headers = { Authorization: `Bearer ${rootToken}` };
    const response = await retryingFetch(`${cluster.url}/v1/ns/default/cluster`, { headers });
    const status = await response.json<{ replicas: object[] }>();
    const loads = [{ callsPerSecond: 1420 }, { callsPerSecond: 0 }, null];
    const replicas = status.replicas.map((replica, i) => ({ ...replica, load: loads[i] }));
    const json = { ...status, replicas, batchers: { enam: 2, weur: 1 } };
    // The client recognises a response of the store by this header.
    const timing = { "Server-Timing": "edge;dur=1" };
    await page.route(/\/cluster\?/, (route) => route.fulfill({ json, headers: timing }));
    try {
      await dashboard.open("#/default/replicas");
      await page.getByText("Batchers in use: 2 in enam, 1 in weur").waitFor();
      const calls = page.locator('dt:text-is("Calls a second") + dd');
      expect(await calls.allInnerTexts()).toEqual(["1,420", "0", "–"]);
    } finally {
      await page.unrouteAll();
    }
  });

  test("works with the keyboard, and shows changes as they happen", async () => {
    const { page, kv } = dashboard;
    await kv.put("b/1", "first");
    await dashboard.open("#/default/keys?prefix=b/");
    const row = page.getByRole("treeitem", { name: "b/1" });
    await row.waitFor();
    await page.getByRole("searchbox").focus();
    await page.keyboard.press("ArrowDown");
    await page.keyboard.press("Enter");
    await value("first").waitFor();
    await Promise.all([kv.put("b/1", "second"), kv.put("b/2", "new")]);
    await value("second").waitFor();
    await page.getByRole("treeitem", { name: "b/2" }).waitFor();
    await page.keyboard.press("ArrowDown");
    await page.keyboard.press("Enter");
    await value("new").waitFor();
    await page.getByRole("button", { name: "Close the key" }).press("Enter");
    await page.locator('[role="treeitem"]:focus').waitFor();
    await kv.delete("b/1");
    await row.waitFor({ state: "detached" });
  });

  test("shows changes of a key that the search does not list", async () => {
    const { kv } = dashboard;
    await kv.put("d/1", "before");
    await dashboard.open("#/default/keys?prefix=none&key=d/1");
    await value("before").waitFor();
    await kv.put("d/1", "after");
    await value("after").waitFor();
  });

  test("shows a failover, while writes continue", async () => {
    const { page, kv } = dashboard;
    await dashboard.open("#/default/replicas");
    await page.getByText("affects the replica with that id in all namespaces").waitFor();
    const start = page.getByRole("button", { name: "Start writing" });
    expect(await start.isDisabled()).toBe(true);
    await page.getByRole("switch", { name: "Edit mode" }).click();
    await start.click();
    const kill = page.getByRole("button", { name: "Kill the leader" });
    const leader = /\d/.exec(await kill.innerText())![0];
    await page.getByText(/\d writes, none failed/).waitFor();
    // As from another window, or a terminal.
    await dashboard.cluster.kill(leader);
    const mark = page.locator("figure li").getByText(`Replica ${leader} does not respond`);
    await mark.waitFor();
    const number = /^\d+/.exec(await mark.innerText())![0];
    await page.locator("figure text").getByText(number, { exact: true }).waitFor();
    const event = page
      .getByRole("log")
      .getByText(/Replica \d leads in term/)
      .first();
    expect(await event.innerText()).not.toContain(`Replica ${leader}`);
    await page.getByRole("button", { name: "Restart" }).click();
    await page.getByRole("log").getByText(`Replica ${leader} responds again`).waitFor();
    await page.getByRole("button", { name: "Stop writing" }).click();
    await eventually("the test key is deleted", async () => {
      return (await kv.get("dashboard-write-test")) === null;
    });
  });

  test("imports a file after it has shown its keys", async () => {
    const { page, kv } = dashboard;
    await dashboard.open("#/imported/keys");
    await page.getByRole("switch", { name: "Edit mode" }).click();
    const choose = (text: string) =>
      page.getByLabel("Import a file").setInputFiles({
        name: "keys.csv",
        mimeType: "text/csv",
        buffer: Buffer.from(text),
      });
    await choose("key;value\n;1\n");
    await page.getByText("the key is empty").waitFor();
    await page.getByRole("button", { name: "Cancel" }).click();
    await page.locator("dialog").waitFor({ state: "detached" });
    await choose("key;value;color\nfrom/file;1;red\n");
    await page.getByText('Ignored the fields "color".').waitFor();
    expect(await kv.namespace("imported").get("from/file")).toBeNull();
    await page.getByRole("button", { name: "Import", exact: true }).click();
    await page.getByText("1 key imported").waitFor();
    expect(await kv.namespace("imported").get("from/file")).toBe("1");
    await choose('{"name":"shop","value":"42"}');
    await page.getByText("the file has two readings").waitFor();
    await page.getByRole("combobox", { name: "Format" }).selectOption("object");
    await page.getByRole("button", { name: "Import", exact: true }).click();
    await page.getByText("2 keys imported").waitFor();
    expect(await kv.namespace("imported").get("name")).toBe("shop");
  });

  test("violates no content security policy", () => {
    expect(dashboard.problems).toEqual([]);
  });
});
