import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { cpuSeconds } from "../../test/support/measuring/cpu-seconds.ts";
import type { Subject } from "../subject.ts";
import type { Job, Measured } from "./job.ts";

export interface Figures extends Measured {
  readonly perSecond: number;
  /** Processor time of the store for each request, in microseconds. */
  readonly cpuUs: number;
  /** Memory of the store after the load, in MB. */
  readonly memoryMb: number;
}

export type Load = Omit<Job, "origin" | "style" | "prefix">;

/** Loads a store from a separate process. */
export async function measure(subject: Subject, load: Load): Promise<Figures> {
  const { origin, style, prefix, pids } = subject;
  const job: Job = { ...load, origin, style, prefix };
  const before = cpuSeconds(pids);
  const script = join(import.meta.dirname, "main.ts");
  const { stdout } = await promisify(execFile)(process.execPath, [script, JSON.stringify(job)]);
  const measured = JSON.parse(stdout) as Measured;
  const { requests, seconds } = measured;
  return {
    ...measured,
    perSecond: requests / seconds,
    cpuUs: ((cpuSeconds(pids) - before) / requests) * 1e6,
    memoryMb: pids.reduce((sum, pid) => sum + residentKb(pid), 0) / 1000,
  };
}

const residentKb = (pid: number): number =>
  Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))![1]);
