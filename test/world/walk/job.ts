/** A process of main.ts. It runs the walk of each seed that it gets, and sends back the result. */
import { type BatcherMode, drawRegions } from "./plan.ts";
import { Walk } from "./walk.ts";

const [, , trace] = process.argv;
const tracer =
  trace === undefined
    ? null
    : {
        write: (line: string) => void process.stdout.write(`${line}\n`),
        hasCalls: trace === "calls",
      };

interface Job {
  readonly seed: number;
  readonly batchers?: BatcherMode;
  readonly replicas?: string;
  readonly mixed: boolean;
}

async function run({ seed, batchers, replicas, mixed }: Job): Promise<void> {
  const fixed = {
    ...(replicas !== undefined && { regions: drawRegions(seed, Number(replicas)) }),
    ...(mixed && { worker: (await import("./mixed-worker.ts")).mixedWorker(seed) }),
  };
  process.send!(await new Walk(seed, tracer, batchers, fixed).run());
}

process.on("message", (job: Job) => void run(job));
