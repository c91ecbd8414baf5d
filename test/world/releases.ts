import type { OtherWorker } from "./world.ts";

/** Loads the recorded Worker of an earlier release. */
export async function importRelease(release: string): Promise<OtherWorker> {
  const { pathname } = new URL(`../fixtures/release-${release}/worker.js`, import.meta.url);
  const { default: worker, Replica } = await import(pathname);
  return { fetch: worker.fetch, objectClass: Replica };
}
