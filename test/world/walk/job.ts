/** A process of main.ts. It runs the walk of each seed that it gets, and sends back the result. */
import { type BatcherMode, homes } from "./plan.ts";
import { Walk } from "./walk.ts";

const [, , trace] = process.argv;
const tracer =
  trace === undefined
    ? null
    : {
        write: (line: string) => void process.stdout.write(`${line}\n`),
        hasCalls: trace === "calls",
      };

process.on(
  "message",
  ({ seed, batchers, replicas }: { seed: number; batchers?: BatcherMode; replicas?: string }) => {
    const fixed = replicas === undefined ? {} : { regions: homes.slice(0, Number(replicas)) };
    void new Walk(seed, tracer, batchers, fixed).run().then((result) => process.send!(result));
  },
);
