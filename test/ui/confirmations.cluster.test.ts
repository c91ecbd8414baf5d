// @module-tag long
/** In Chromium: a dialog does only what it has shown, Cancel stops it, and no work is lost. */
import { readFileSync } from "node:fs";
import type { Route } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";
import { eventually } from "../support/eventually.ts";
import { browserPath } from "../support/programs/browser.ts";
import { DashboardUnderTest, rootToken } from "../support/programs/dashboard.ts";

describe.skipIf(browserPath === null)("The dashboard", () => {
  let dashboard: DashboardUnderTest;

  beforeAll(async () => {
    dashboard = await DashboardUnderTest.start([], { backups: true });
  });
  afterEach(async () => {
    await dashboard.page.unrouteAll({ behavior: "ignoreErrors" });
    expect(dashboard.problems).toEqual([]);
  });
  afterAll(() => dashboard?.stop());

  const button = (name: string) => dashboard.page.getByRole("button", { name, exact: true });
  const dialog = () => dashboard.page.locator("dialog");
  const see = (text: string | RegExp) => dialog().getByText(text).first().waitFor();
  const submit = () => dialog().locator("[type=submit]").click();
  const closed = () => dialog().waitFor({ state: "detached" });
  const editMode = () => dashboard.page.getByRole("switch", { name: "Edit mode" }).click();
  const edit = (fragment: string) => dashboard.open(fragment).then(editMode);
  const confirm = (phrase: string) =>
    dashboard.page.getByLabel("to confirm").fill(phrase).then(submit);
  const send = async (method: string, path: string, body?: unknown) => {
    const init = { method, headers: { Authorization: `Bearer ${rootToken}` } };
    const url = `${dashboard.cluster.url}/v1/ns/${path}`;
    const response = await retryingFetch(url, { ...init, body: JSON.stringify(body) });
    expect(response.ok).toBe(true);
  };
  const fill = async (namespace: string, length: number) => {
    await send("PUT", namespace, { history: "1h" });
    const keys = Array.from({ length }, (_, n) => ({ key: `k/${n}`, value: "1" }));
    await send("POST", `${namespace}/import`, keys);
    return dashboard.kv.namespace(namespace);
  };
  /** Holds the next request with this method and URL, and returns it once it is sent. */
  const hold = async (method: string, url: RegExp) => {
    const { promise, resolve } = Promise.withResolvers<Route>();
    let isHeld = false;
    await dashboard.page.route(url, (route) => {
      if (isHeld || route.request().method() !== method) return route.continue();
      isHeld = true;
      return resolve(route);
    });
    return () => promise;
  };
  const download = async (start: () => Promise<void>) => {
    const [file] = await Promise.all([dashboard.page.waitForEvent("download"), start()]);
    await closed();
    const lines = readFileSync(await file.path(), "utf8")
      .trim()
      .split("\n");
    return lines.map((line) => JSON.parse(line));
  };

  test("stops a deletion by prefix on Cancel and Escape, and can undo it after a reload", async () => {
    const { page } = dashboard;
    const kv = await fill("range", 2001);
    await edit("#/range/keys?prefix=k/");
    await button("Delete by prefix …").click();
    const escapeTwice = () =>
      page.keyboard.press("Escape").then(() => page.keyboard.press("Escape"));
    for (const [stop, left] of [
      [() => button("Cancel").click(), 1001],
      [escapeTwice, 1],
    ] as const) {
      const sent = await hold("DELETE", /\/keys\?/);
      await confirm("k/");
      const batch = await sent();
      await stop();
      await see("Stopping");
      await batch.continue();
      await see(`Stopped. Deleted ${(2001 - left).toLocaleString("en")} keys.`);
      expect(await kv.count({ prefix: "k/" })).toBe(left);
      await page.locator(".total", { hasText: `${left.toLocaleString("en")} key` }).waitFor();
    }
    await edit("#/range/keys");
    await button("Undo …").click();
    const sent = await hold("POST", /\/txn/);
    await submit();
    const batch = await sent();
    await button("Cancel").click();
    await batch.continue();
    await see("Stopped.");
    await see(`Restored ${(await kv.count({ prefix: "k/" })) - 1} keys.`);
    await submit();
    await closed();
    expect(await kv.count({ prefix: "k/" })).toBe(2001);
    expect(await button("Undo …").count()).toBe(0);
  });

  test("stops the deletion of a namespace during its backup, and offers no Cancel for its last step", async () => {
    const { page } = dashboard;
    const kv = await fill("doomed", 1);
    await edit("");
    await button("Delete doomed").click();
    const backup = await hold("POST", /safety=true/);
    await confirm("doomed");
    await backup();
    await button("Cancel").click();
    await see("Stopped. doomed has kept its keys.");
    expect(await kv.get("k/0")).toBe("1");
    const sent = await hold("DELETE", /confirm=/);
    await submit();
    const deletion = await sent();
    await see("cannot be stopped");
    expect(await button("Cancel").count()).toBe(0);
    await page.keyboard.press("Escape");
    await deletion.continue();
    await page.getByText("Namespace doomed was deleted").waitFor();
    await button("Dismiss").click();
  });

  test("stops a restore, and undoes it to the state before an attempt with an unknown outcome", async () => {
    const { page } = dashboard;
    const kv = await fill("twice", 1);
    await send("POST", "twice/backups");
    await kv.put("k/0", "before");
    await edit("#/twice/backups");
    await button("Restore").click();
    const backup = await hold("POST", /safety=true/);
    await confirm("twice");
    await backup();
    await page.keyboard.press("Escape");
    await see("Stopped. twice has kept its keys.");
    expect(await kv.get("k/0")).toBe("before");
    const json = {
      type: "/problems/internal",
      code: "internal",
      detail: "lost",
      outcome: "unknown",
    };
    const lose = async (route: Route) =>
      route.fulfill({
        response: await route.fetch(),
        status: 500,
        contentType: "application/problem+json",
        json: { ...json, retryable: false },
      });
    await page.route(/\/import\?.*backup=/, lose);
    await submit();
    await see("twice may have lost its keys already");
    expect(await kv.get("k/0")).toBe("1");
    await page.unrouteAll();
    await submit();
    await closed();
    await edit("#/twice/keys");
    await button("Undo …").click();
    await confirm("twice");
    await closed();
    expect(await kv.get("k/0")).toBe("before");
    await button("Dismiss").click();
  });

  test("does not delete a value that was written while its dialog was open", async () => {
    const { page, kv } = dashboard;
    await kv.put("one", "old");
    await edit("#/default/keys?key=one");
    await button("Delete").click();
    await kv.put("one", "newer");
    await page.locator("pre.value").getByText("newer").waitFor();
    await submit();
    await see("Nothing was changed");
    await see("newer");
    expect(await kv.get("one")).toBe("newer");
    await submit();
    await closed();
    expect(await kv.get("one")).toBeNull();
  });

  test("asks again if a prefix has more keys, or an empty namespace has got some", async () => {
    const kv = await fill("grown", 2);
    await send("POST", "grown/backups");
    await edit("#/grown/keys?prefix=k/");
    await button("Delete by prefix …").click();
    await see("2 keys");
    await kv.put("k/new", "1");
    await confirm("k/");
    await see("Nothing was changed");
    await see("3 keys");
    await confirm("k/");
    await closed();
    await edit("#/grown/backups");
    await button("Restore").click();
    await see("has no keys to lose");
    await kv.put("late", "1");
    await confirm("grown");
    await see("Nothing was changed");
    await see("1 key, with every write");
    expect(await kv.get("late")).toBe("1");
  });

  test("deletes only the dead letters that it has shown or counted", async () => {
    const kv = await dashboard.createNamespace("letters");
    const die = (id: string, error = "first") => kv.put(`q:dead/${id}`, { data: 1, error });
    await Promise.all([die("a"), die("b")]);
    await edit("#/letters/queues");
    await button("Delete").first().click();
    await die("a", "second");
    await submit();
    await see("Nothing was changed");
    await see("second");
    await button("Cancel").click();
    await button("Delete all").click();
    await see("Delete 2 dead letters");
    await die("c");
    await submit();
    await closed();
    expect((await kv.list({ prefix: "q:" })).keys).toMatchObject([{ name: "q:dead/c" }]);
  });

  test("exports a prefix and a backup, and saves no file that is cut or cancelled", async () => {
    const { page } = dashboard;
    const kv = await fill("saved", 3);
    await kv.put("other", "1");
    await send("POST", "saved/backups");
    await dashboard.open("#/saved/keys?prefix=k/");
    let downloads = 0;
    page.on("download", () => downloads++);
    await button("Export …").click();
    const cut = async (route: Route) => {
      const response = await route.fetch();
      await route.fulfill({ response, body: (await response.text()).replace(/.*\n$/, "") });
    };
    await page.route(/\/export/, cut, { times: 1 });
    await submit();
    await see("the export is incomplete");
    const sent = await hold("GET", /\/export/);
    await submit();
    await sent();
    await button("Cancel").click();
    await see("Stopped.");
    const exported = await download(submit);
    expect([exported.length, exported.at(-1)]).toMatchObject([5, { done: true, count: 3 }]);
    expect(downloads).toBe(1);
    await dashboard.open("#/saved/backups");
    await button("Download …").click();
    expect((await download(submit)).at(-1)).toMatchObject({ done: true, count: 4 });
    await button("Menu").click();
    await button("Sign out").click();
    const copies = "navigator.storage.getDirectory().then((it) => Array.fromAsync(it.keys()))";
    await eventually("the copies are deleted", async () => {
      return (await page.evaluate<string[]>(copies)).length === 0;
    });
    await page.getByText("This store requires a token").waitFor();
    await dashboard.signIn(rootToken);
  });

  test("keeps the stored value in view during a merge, and follows links from a new key", async () => {
    const { page, kv } = dashboard;
    await kv.put("merged", "old");
    await edit("#/default/keys?key=merged");
    await button("Edit").click();
    await kv.put("merged", "theirs");
    await button("Save").click();
    await button("Continue editing mine").click();
    await page.getByRole("textbox", { name: "Value" }).fill("both");
    expect(await page.locator(".merged pre").innerText()).toContain("theirs");
    await button("Save").click();
    await page.getByText(/^Saved as revision/).waitFor();
    await button("New key").click();
    await page.getByText("Live changes").click();
    await page.getByRole("link", { name: "merged" }).first().click();
    await page.locator("pre.value").getByText("both").waitFor();
  });

  test("keeps a draft for its token only, and asks before another one replaces it", async () => {
    const { page, kv } = dashboard;
    await kv.put("drafted", "old");
    const other = await dashboard.createToken({
      namespaces: ["default"],
      can: ["read", "write"],
      ttl: "1h",
    });
    const signIn = async (token: string) => {
      await button("Menu").click();
      await button("Sign out").click();
      await page.getByText("This store requires a token").waitFor();
      await dashboard.signIn(token);
      await editMode();
    };
    const field = page.getByRole("textbox", { name: "Value" });
    await edit("#/default/keys");
    await button("New key").click();
    await field.fill("new draft");
    await page.getByRole("treeitem", { name: "drafted" }).click();
    const questions: string[] = [];
    page.once(
      "dialog",
      (question) => void (questions.push(question.message()), question.dismiss()),
    );
    await button("Copy to a new key").click();
    expect(questions).toEqual(["Discard your unsaved change?"]);
    await button("Edit").click();
    await field.fill("draft");
    await signIn(other);
    await button("Edit").waitFor();
    await signIn(rootToken);
    expect(await field.inputValue()).toBe("draft");
    await button("Discard").click();
    await button("New key").click();
    expect(await field.inputValue()).toBe("new draft");
    await button("Discard").click();
  });

  test("does not remove a replica after another one has failed, and then warns", async () => {
    const { page, cluster } = dashboard;
    await edit("#/default/replicas");
    const card = page.locator(".replica", { hasText: "Replica 2" });
    await page.locator(".replica .health.good").nth(2).waitFor();
    await card.getByRole("button", { name: "Remove" }).click();
    await see("stays available");
    await cluster.kill("3");
    await submit();
    await see("Nothing was changed");
    await see("which is no majority");
    await cluster.restart("3");
  });
});
