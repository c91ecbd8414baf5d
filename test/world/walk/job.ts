/** A process of main.ts. It runs the walk of each seed that it gets, and sends back the result. */
import { LogWalk } from "./log-walk.ts";
import { type BatcherMode, drawRegions, hasLogWalk } from "./plan.ts";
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
  readonly logs: boolean;
}

async function run({ seed, batchers, replicas, mixed, logs }: Job): Promise<void> {
  const fixed = {
    ...(replicas !== undefined && { regions: drawRegions(seed, Number(replicas)) }),
    ...(mixed && { worker: (await import("./mixed-worker.ts")).mixedWorker(seed) }),
  };
  const results = logs ? [] : [await new Walk(seed, tracer, batchers, fixed).run()];
  if (logs || hasLogWalk(seed))
    results.push(await new LogWalk(seed, tracer, batchers, fixed).run());
  const counts: Record<string, number> = {};
  for (const [name, count] of results.flatMap((each) => Object.entries(each.counts)))
    counts[name] = (counts[name] ?? 0) + count;
  process.send!({ seed, findings: results.flatMap(({ findings }) => findings), counts });
}

process.on("message", (job: Job) => void run(job));
