// @module-tag long
/** In Chromium: a resumed action is one action, an offer to undo says what it undoes, and the editor changes only what it shows. */
import { readFileSync } from "node:fs";
import type { Route } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";
import { browserPath } from "../support/programs/browser.ts";
import { DashboardUnderTest, rootToken } from "../support/programs/dashboard.ts";

describe.skipIf(browserPath === null)("The dashboard", () => {
  let dashboard: DashboardUnderTest;

  beforeAll(async () => {
    dashboard = await DashboardUnderTest.start([], { backups: true });
    await dashboard.page.setViewportSize({ width: 1366, height: 640 });
  });
  afterEach(async () => {
    await dashboard.page.unrouteAll({ behavior: "ignoreErrors" });
    await dashboard.page.evaluate("localStorage.clear()");
    expect(dashboard.problems).toEqual([]);
  });
  afterAll(() => dashboard?.stop());

  const button = (name: string) => dashboard.page.getByRole("button", { name, exact: true });
  const dialog = () => dashboard.page.locator("dialog");
  const see = (text: string | RegExp) => dashboard.page.getByText(text).first().waitFor();
  const submit = () => dialog().locator("[type=submit]").click();
  const closed = () => dialog().waitFor({ state: "detached" });
  const edit = async (fragment: string) => {
    await dashboard.open(fragment);
    await dashboard.page.getByRole("switch", { name: "Edit mode" }).click();
  };
  const confirm = (phrase: string) =>
    dashboard.page.getByLabel("to confirm").fill(phrase).then(submit);
  const send = async (method: string, path: string, body?: unknown) => {
    const init = { method, headers: { Authorization: `Bearer ${rootToken}` } };
    const url = `${dashboard.cluster.url}/v1/ns/${path}`;
    expect((await retryingFetch(url, { ...init, body: JSON.stringify(body) })).ok).toBe(true);
  };
  const rows = (prefix: string, length: number, value = "1") =>
    Array.from({ length }, (_, n) => ({ key: prefix + n, value }));
  const fill = async (namespace: string, keys: readonly object[]) => {
    await send("PUT", namespace, { history: "1h" });
    await send("POST", `${namespace}/import`, keys);
    return dashboard.kv.namespace(namespace);
  };
  /** Runs `start`, and holds the first request with this method and URL. */
  const hold = async (method: string, url: RegExp, start: () => Promise<void>) => {
    const { promise, resolve } = Promise.withResolvers<Route>();
    let isHeld = false;
    await dashboard.page.route(url, (route) => {
      if (isHeld || route.request().method() !== method) return route.fallback();
      isHeld = true;
      return resolve(route);
    });
    await start();
    return promise;
  };

  test("shows one error if both a load and the action of a dialog fail", async () => {
    const { page } = dashboard;
    await fill("errors", rows("a", 1));
    await edit("#/errors/keys?key=a0");
    await button("Delete").waitFor();
    const fail = (body: string) => (route: Route) => route.fulfill({ status: 418, body });
    await page.route(/errors\/history$/, fail("no history"));
    await button("Delete").click();
    await dialog().getByText("no history").waitFor();
    await page.route(/errors\/keys\/a0$/, fail("no deletion"));
    await submit();
    await see("no deletion");
    expect(await dialog().getByRole("alert").count()).toBe(1);
  });

  test("counts the keys of all attempts of an import, and keeps Cancel in view", async () => {
    const { page } = dashboard;
    const kv = await dashboard.createNamespace("resumed");
    const keys = rows("k/", 30);
    const buffer = Buffer.from(JSON.stringify(keys));
    await edit("#/resumed/keys");
    await page.getByLabel("Import a file").setInputFiles({ name: "a.json", mimeType: "", buffer });
    for (const [arrived, total] of [
      [10, 10],
      [25, 25],
      [0, 25],
    ] as const) {
      const upload = await hold("POST", /overwrite=/, submit);
      await upload.fetch({ postData: JSON.stringify(keys.slice(0, arrived)) });
      for (const each of [button("Cancel"), dialog().getByRole("status").last()]) {
        const [inner, outer] = [(await each.boundingBox())!, (await dialog().boundingBox())!];
        expect(inner.y + inner.height).toBeLessThan(outer.y + outer.height);
      }
      await button("Cancel").click();
      await see(`Stopped. Imported ${total} of 30 keys.`);
      expect(await kv.count()).toBe(total);
    }
    await submit();
    await see("30 keys imported");
  });

  test("counts the dead letters of all attempts, and retries their exact JSON", async () => {
    const data = '{"id":12345678901234567890}';
    const kv = await fill("letters", rows("q:dead/", 100, `{"data":${data},"error":"no"}`));
    await edit("#/letters/queues");
    await see(data);
    await button("Retry all").click();
    const batch = await hold("POST", /\/txn/, submit);
    await dashboard.page.keyboard.press("Escape");
    await see("Stopping");
    await batch.continue();
    await see("Stopped.");
    await see(`Retry ${await kv.count({ prefix: "q:dead/" })} dead letters`);
    await submit();
    await see(/^Retried 100 dead letters\.$/);
    await closed();
    expect(await kv.get("q:data/0")).toBe(data);
  });

  test("shows the present number of keys when a deletion is resumed", async () => {
    const kv = await fill("shrunk", rows("k/", 1002));
    await edit("#/shrunk/keys?prefix=k/");
    await button("Delete by prefix …").click();
    const batch = await hold("DELETE", /\/keys\?/, () => confirm("k/"));
    await button("Cancel").click();
    await batch.continue();
    await see("This deletes 2 keys");
    await kv.put("k/new", "1");
    await submit();
    await see("Nothing more was changed");
    await see("This deletes 3 keys");
    await confirm("k/");
    await closed();
    await see("Deleted 1,003 keys");
  });

  test("offers to undo a deletion whose response never arrived, and names what stays", async () => {
    const { page } = dashboard;
    const kv = await fill("lost", rows("k/", 10));
    await kv.put("k/leased", "1", { lease: (await kv.lease({ ttl: "1h" })).id });
    await edit("#/lost/keys?prefix=k/");
    await button("Delete by prefix …").click();
    await (await hold("DELETE", /\/keys\?/, () => confirm("k/"))).fetch();
    await kv.put("k/3", "2");
    page.once("dialog", (question) => void question.accept());
    await edit("#/lost/keys");
    await button("Undo …").click();
    await submit();
    await page.getByRole("dialog", { name: "Restored 9 keys" }).waitFor();
    expect(await dialog().getByRole("listitem").allInnerTexts()).toEqual([
      "k/3: was written since",
      "k/leased: has or had a lease",
    ]);
    await button("Close").click();
    await closed();
    expect(await button("Undo …").count()).toBe(0);
  });

  test("says what each offer undoes, until it is undone in its own namespace", async () => {
    const { page } = dashboard;
    const kv = await fill("shop", rows("k/", 1));
    await fill("copy", rows("k/", 1));
    await send("POST", "shop/backups");
    await kv.put("later", "1");
    const offers = page.locator(".undo p");
    const entry = (kind: string) => page.getByRole("listitem").filter({ hasText: kind });
    const timeOf = (kind: string) => entry(kind).locator("strong").innerText();
    const restore = async (target: string) => {
      await page.getByLabel("Target namespace").fill(target);
      await confirm(target);
      await closed();
    };
    await edit("#/shop/backups");
    await button("Restore").click();
    await page.getByLabel("Target namespace").fill("Not valid");
    await see("A name has 1 to 63");
    await restore("shop");
    const first = `To undo the restore of the backup of ${await timeOf("manual")}: the safety backup of ${await timeOf("safety")} has the previous keys of shop.`;
    await see(first);
    await button("Undo …").click();
    await restore("copy");
    await see("previous keys of copy");
    await see(first);
    await entry("safety").getByRole("button", { name: "Restore" }).click();
    await restore("shop");
    await offers.getByText(first).waitFor({ state: "detached" });
    await edit("");
    await button("Delete shop").click();
    await confirm("shop");
    await see("To undo the deletion of shop");
    await edit("#/shop/backups");
    await see(/This namespace is deleted.*stay revoked/);
    expect(await button("Back up now").count()).toBe(0);
    await button("Undo …").first().click();
    await see(/shop does not exist.*stay revoked/);
    await restore("shop");
    await button("Back up now").waitFor();
    expect(await kv.get("later")).toBe("1");
  });

  test("keeps the other value of a conflict in view after a look at another key", async () => {
    const { page } = dashboard;
    const kv = await fill("conflict", rows("key", 2));
    await edit("#/conflict/keys?key=key0");
    await button("Edit").click();
    await kv.put("key0", "theirs");
    await button("Save").click();
    await button("Continue editing mine").click();
    await page.getByRole("treeitem", { name: "key1" }).click();
    await button("Edit").waitFor();
    await page.getByRole("treeitem", { name: "key0" }).click();
    expect(await page.locator(".merged pre").innerText()).toContain("theirs");
    await button("Discard").click();
  });

  test("edits a JSON file as text, and changes only the TTL of a long value", async () => {
    const { page, kv } = dashboard;
    const bytes = new Uint8Array(5_000_000).fill(65);
    await kv.put("long", bytes);
    await edit("#/default/keys?key=long");
    await button("Edit").click();
    await page.getByLabel("Expires").selectOption("ttl");
    await page.getByLabel("TTL").fill("1h");
    await button("Save").click();
    await see(/^Saved as revision/);
    expect((await kv.entry("long"))!.expires).not.toBeNull();
    const [file] = await Promise.all([page.waitForEvent("download"), button("Download").click()]);
    expect(file.suggestedFilename()).toBe("long");
    expect(readFileSync(await file.path()).equals(bytes)).toBe(true);
    await button("Edit").click();
    const json = { name: "a.json", mimeType: "application/json", buffer: Buffer.from('{"a":1}') };
    await page.getByLabel("Use a file").setInputFiles(json);
    expect(await page.getByRole("textbox", { name: "Value" }).inputValue()).toBe('{"a":1}');
    await button("Discard").click();
  });

  test("offers no restore to a token that may not write", async () => {
    await fill("guarded", rows("k/", 1));
    await send("POST", "guarded/backups");
    const scope = { namespaces: ["guarded"], can: ["read", "admin"], ttl: "1h" };
    await dashboard.page.evaluate("sessionStorage.clear()");
    await edit("#/guarded/backups");
    await dashboard.signIn(await dashboard.createToken(scope));
    await button("Restore").click();
    await see("Your token lacks the write permission");
    await dashboard.page.getByLabel("to confirm").fill("guarded");
    expect(await button("Replace all keys").isDisabled()).toBe(true);
  });
});
