import type { Page } from "playwright-core";
import type { AdminUnderTest } from "../admin/store-under-test.ts";
import { listen, serverOf } from "../cli/serve.ts";
import { maxWaitMs } from "../support/eventually.ts";

/** Serves a store in this process, so that a test controls its bucket. Returns the URL of the page Backups. */
export const serveBackups = async ({ respond, namespace }: AdminUnderTest): Promise<string> =>
  `http://127.0.0.1:${await listen(serverOf({ fetch: respond }))}/ui#/${namespace}/backups`;

/** Signs in on that page. */
export async function openBackups(page: Page, store: AdminUnderTest): Promise<void> {
  page.setDefaultTimeout(maxWaitMs);
  await page.goto(await serveBackups(store));
  await page.getByLabel("Token").fill(store.rootToken);
  await page.keyboard.press("Enter");
}
