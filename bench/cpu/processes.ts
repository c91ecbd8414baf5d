/** Reads the CPU time of processes on Linux. The ticks of `cpuSeconds` are too coarse for a single SQL statement. */
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

/** Returns the CPU time of the running threads of these processes, in µs. */
export const cpuUsOf = (pids: readonly number[]): number =>
  pids
    .flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((task) => `/proc/${pid}/task/${task}`))
    .reduce((sum, thread) => sum + cpuUsOfThread(thread), 0);

function cpuUsOfThread(folder: string): number {
  try {
    return Number.parseInt(readFileSync(`${folder}/schedstat`, "utf8"), 10) / 1000;
  } catch (error) {
    // The thread has exited.
    if (["ENOENT", "ESRCH"].includes((error as NodeJS.ErrnoException).code!)) return 0;
    throw error;
  }
}

const sampleMs = 250;
/** An idle process takes less CPU time than this in one sample. */
const idleUs = 6000;
/** A replica starts a compaction from an alarm, so one idle sample does not show the end of the work. */
const idleSamples = 6;
const maxSamples = 480;

/** Waits until the processes stay idle. Returns their CPU time at the start of that period, in µs. */
export async function untilIdle(pids: readonly number[]): Promise<number> {
  let last = cpuUsOf(pids);
  let [busyUntil, idle] = [last, 0];
  for (let sample = 0; sample < maxSamples; sample++) {
    await sleep(sampleMs);
    const now = cpuUsOf(pids);
    if (now - last >= idleUs * pids.length) [busyUntil, idle] = [now, 0];
    else if (++idle === idleSamples) return busyUntil;
    last = now;
  }
  throw new Error(`the store is still busy after ${(maxSamples * sampleMs) / 1000} s`);
}
