import type { QuorumKVError } from "../../../src/client/index.ts";

/** Starts calls at once, and returns their errors. */
export async function burst(count: number, call: (i: number) => Promise<unknown>) {
  const results = await Promise.allSettled(Array.from({ length: count }, (_, i) => call(i)));
  return results.flatMap((each) =>
    each.status === "rejected" ? [each.reason as QuorumKVError] : [],
  );
}
