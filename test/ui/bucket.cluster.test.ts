// @module-tag long
/** In Chromium: the dashboard says why a backup or a restore stalls, can stop it, and completes it once the bucket is back. */
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { createBackup, listBackups } from "../../src/admin/backups.ts";
import { AdminUnderTest } from "../admin/store-under-test.ts";
import type { MemoryBucket } from "../support/edge/memory-bucket.ts";
import { browserPath } from "../support/programs/browser.ts";
import { launchBrowser } from "../support/programs/dashboard.ts";
import { openBackups } from "./served-store.ts";

describe.skipIf(browserPath === null).each(["refuses", "hangs"])("If the bucket %s", (fault) => {
  let browser: Browser;
  let page: Page;
  let store: AdminUnderTest;

  beforeAll(async () => void (browser = await launchBrowser()));
  beforeEach(async () => {
    vi.spyOn(console, "error").mockImplementation(() => {});
    store = new AdminUnderTest();
    await store.kv.put("early", "1");
    await createBackup(store, store.namespace);
    await store.kv.put("late", "1");
    page = await browser.newPage();
    await openBackups(page, store);
    await page.getByRole("switch", { name: "Edit mode" }).click();
  });
  afterEach(async () => {
    await page.close();
    vi.restoreAllMocks();
  });
  afterAll(() => browser?.close());

  const button = (name: string) => page.getByRole("button", { name, exact: true });
  const see = (text: string | RegExp) => page.getByText(text).first().waitFor();
  const countBackups = async () => (await listBackups(store.connect())).length;

  /** Breaks a method for the files of backups during `start`. Returns once that shows, with a function that repairs it. */
  async function stall(method: "put" | "get", start: () => Promise<void>): Promise<() => void> {
    const bucket = store.env.BACKUPS as unknown as MemoryBucket;
    const original = bucket[method].bind(bucket) as (...args: unknown[]) => never;
    const [called, repaired] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const spy = vi.spyOn(bucket, method).mockImplementation(async (key, ...more) => {
      if (!key.endsWith(".gz")) return original(key, ...more);
      called.resolve();
      if (fault === "hangs") await repaired.promise;
      throw new Error("out of order");
    });
    await start();
    await called.promise;
    if (fault === "refuses") await see(/Retrying: .*bucket for backups cannot be used/);
    return () => (spy.mockRestore(), repaired.resolve());
  }

  async function restore(): Promise<void> {
    await button("Restore").click();
    await page.getByLabel("to confirm").fill(store.namespace);
    await button("Replace all keys").click();
  }

  test("a backup can be cancelled, and leaves nothing in the list", async () => {
    const repair = await stall("put", () => button("Back up now").click());
    await button("Cancel").click();
    await see("Stopped.");
    expect(await countBackups()).toBe(1);
    repair();
    await button("Try again").click();
    await page.getByRole("listitem").getByText("2 keys").first().waitFor();
  });

  test("a restore replaces nothing without its safety backup", async () => {
    const repair = await stall("put", restore);
    await button("Cancel").click();
    await see(`Stopped. ${store.namespace} has kept its keys.`);
    expect([await store.keys(), await countBackups()]).toEqual(["early,late", 1]);
    repair();
    await button("Replace all keys").click();
    await see("The backup was restored");
    expect(await store.keys()).toBe("early");
  });

  test("a restore waits for its file, and offers its undo meanwhile", async () => {
    const repair = await stall("get", restore);
    await see("To undo the restore");
    expect(await store.keys()).toBe("early,late");
    repair();
    await see("The backup was restored");
    expect([await store.keys(), await countBackups()]).toEqual(["early", 2]);
  });
});
