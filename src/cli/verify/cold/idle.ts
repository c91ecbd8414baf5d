import { pause } from "../../../client/time.ts";
import type { Output } from "../../io.ts";
import { Progress } from "../../terminal/progress.ts";

const stepMs = 1000;

export const formatSeconds = (ms: number): string => `${Math.round(ms) / 1000} s`;

/** Waits without sending a request. A terminal shows the elapsed time. */
export async function stayIdle(output: Output, idleMs: number, signal: AbortSignal): Promise<void> {
  const progress = new Progress(output, idleMs, formatSeconds);
  try {
    for (let leftMs = idleMs; leftMs > 0; leftMs -= stepMs) {
      const ms = Math.min(leftMs, stepMs);
      await pause(ms, signal);
      await progress.add(ms);
    }
  } finally {
    await progress.end();
  }
}
