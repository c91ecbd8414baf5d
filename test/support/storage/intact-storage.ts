import type { DurableStorage } from "../../../src/replica/storage/storage.ts";

/** Runs all checks of a member's storage, which throw if it is damaged. */
export function expectIntactStorage(storage: DurableStorage): void {
  storage.checkTables(true);
  for (const scan = storage.openScan(); !scan.runSlice(););
}
