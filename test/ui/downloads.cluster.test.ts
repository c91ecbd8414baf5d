// @module-tag long
/** The dashboard saves exports and backups in browsers that lack some of Chromium's features. */
import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { createBackup } from "../../src/admin/backups.ts";
import { AdminUnderTest } from "../admin/store-under-test.ts";
import { eventually } from "../support/eventually.ts";
import { browserPath, firefoxPath } from "../support/programs/browser.ts";
import { launchBrowser } from "../support/programs/dashboard.ts";
import { launchFirefox } from "../support/programs/firefox.ts";
import { openBackups, serveBackups } from "./served-store.ts";

let store: AdminUnderTest;
/** The page, the button and the name of each file. */
let files: readonly (readonly [string, string, string])[];

beforeEach(async () => {
  store = new AdminUnderTest();
  await store.putKeys("a/", 3);
  const { id } = await createBackup(store, store.namespace);
  files = [
    ["Backups", "Download …", `${store.namespace}-${id}.ndjson`],
    ["Keys", "Export …", `${store.namespace}.ndjson`],
  ];
});

const completeFile = /^\{"format".*\n(\{"key".*\n){3}\{"done":true.*\n$/;

describe.skipIf(browserPath === null)("Chromium saves files", () => {
  test.each([
    [
      "a private window",
      `StorageManager.prototype.getDirectory = () => Promise.reject(new DOMException("", "SecurityError"))`,
    ],
    [
      "Safari 18.2",
      `delete ReadableStream.prototype[Symbol.asyncIterator];
       delete ReadableStream.prototype.values;
       delete FileSystemFileHandle.prototype.createWritable;
       delete JSON.rawJSON;
       for (const name of Object.getOwnPropertyNames(Iterator.prototype)) delete Iterator.prototype[name];`,
    ],
  ])("with only the features of %s", async (_, script) => {
    const browser = await launchBrowser();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    await page.addInitScript(script);
    await openBackups(page, store);
    for (const [link, button, name] of files) {
      await page.getByRole("link", { name: link }).click();
      await page.getByRole("button", { name: button }).click();
      const submit = page.locator("dialog [type=submit]");
      const [file] = await Promise.all([page.waitForEvent("download"), submit.click()]);
      expect(file.suggestedFilename()).toBe(name);
      expect(readFileSync(await file.path(), "utf8")).toMatch(completeFile);
    }
  });
});

describe.skipIf(firefoxPath === null)("Firefox saves files", () => {
  test.each([false, true])("in a private window: %s", async (isPrivate) => {
    const tab = await launchFirefox(isPrivate);
    const click = (selector: string, text = "") => {
      const found = `[...document.querySelectorAll("${selector}")].find((it) => it.textContent.includes("${text}"))`;
      const script = `((it) => (it?.click(), !!it))(${found})`;
      return eventually(`${selector} ${text} appears`, async () => !!(await tab.evaluate(script)));
    };
    await tab.open(await serveBackups(store));
    const name = "`quorumkv token of ${location.origin}`";
    await tab.evaluate(`sessionStorage.setItem(${name}, "${store.rootToken}")`);
    await tab.open(((await tab.evaluate("location.href")) as string).replace("#", "?again#"));
    const hasDisk = "navigator.storage.getDirectory().then(() => true, () => false)";
    expect(await tab.evaluate(hasDisk)).toBe(!isPrivate);
    for (const [link, button, file] of files) {
      await click("a", link);
      await click("button", button);
      await click("dialog[open] [type=submit]");
      await eventually(`${file} is saved`, async () =>
        completeFile.test(await readFile(join(tab.downloads, file), "utf8").catch(() => "")),
      );
    }
  });
});
