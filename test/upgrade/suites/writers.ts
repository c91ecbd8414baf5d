/** Writers that run during an upgrade or a rollback. */
import { expect } from "vitest";
import type { PatientClient } from "../../support/clients/patient-client.ts";
import type { RollingCluster } from "../../support/clusters/rolling-cluster.ts";
import { Writer, findMissingKeys } from "../../support/clients/store-client.ts";

/** Enough for a machine that is much slower, on which a log is compacted late. */
export const smallLog = { LOG_BYTES: "20000" };

/** Waits until a writer has stored some more keys. */
export const progress = (writer: Writer): Promise<void> => writer.progress(20);

export const start = (each: PatientClient, n: number): Writer =>
  new Writer(each.once, `writer-${n}`).start();

/** Every acknowledged write can be read through its writer's edge. */
export async function expectNoLoss(
  { clients }: RollingCluster,
  writers: readonly Writer[],
): Promise<void> {
  for (const [i, { acknowledged }] of writers.entries()) {
    expect(acknowledged.size).toBeGreaterThan(10);
    expect(await findMissingKeys(clients[i]!, acknowledged)).toEqual([]);
  }
}
