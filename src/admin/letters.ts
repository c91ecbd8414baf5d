import type { QueueAdmin } from "../structures/queue/admin.ts";
import { type Resumable, Stopped } from "./operation.ts";

/**
 * Retries or deletes the dead letters of a queue, and returns their number. After a signal it awaits the transaction that
 * was sent, so that the number is exact.
 *
 * @param upTo the revision at which the user has confirmed the letters. Later ones stay.
 * @throws Stopped<number>
 */
export async function passLetters(
  queue: QueueAdmin,
  pass: "retryAll" | "deleteAllDead",
  upTo: number,
  { signal, onProgress, earlier = 0 }: Resumable<number>,
): Promise<number> {
  let total = earlier;
  const note = (count: number): void => {
    void onProgress?.((total = earlier + count));
    signal?.throwIfAborted();
  };
  try {
    note(0);
    return earlier + (await queue[pass]({ upTo, onProgress: note }));
  } catch (error) {
    throw new Stopped(total, error);
  }
}
