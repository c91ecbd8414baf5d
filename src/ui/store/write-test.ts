import { send } from "../../admin/call.ts";
import type { Connection } from "../../client/connection.ts";
import { pause } from "../../client/time.ts";
import type { Attempt } from "../model/latency.ts";

/** The key that the write test writes, and deletes at its end. */
export const testKey = "dashboard-write-test";

/** The time between the beginnings of two writes, in ms. */
const intervalMs = 200;

/** Keeps the attempts of two minutes. */
const maxAttempts = 600;

/**
 * Writes one value after the other until the signal aborts, and reports all attempts after each change.
 *
 * @param connection must not retry failed requests, since they are to be seen.
 */
export async function runWriteTest(
  connection: Connection,
  report: (attempts: readonly Attempt[]) => void,
  signal: AbortSignal,
): Promise<void> {
  let attempts: readonly Attempt[] = [];
  for (let n = 1; !signal.aborted; n++) {
    const startedMs = Date.now();
    const finished = attempts.slice(-maxAttempts);
    report([...finished, { startedMs, tookMs: null, hasFailed: false }]);
    // The key must not stay if the page is closed.
    const options = { key: testKey, query: { ttl: "10m" }, body: String(n) };
    const hasFailed = await send(connection, "putKey", options).then(
      () => false,
      () => true,
    );
    const tookMs = Date.now() - startedMs;
    attempts = [...finished, { startedMs, tookMs, hasFailed }];
    report(attempts);
    await pause(Math.max(0, intervalMs - tookMs), signal).catch(() => {});
  }
  await send(connection, "deleteKey", { key: testKey }).catch(() => {});
}
