/** Bills a million jobs of a queue, in virtual time: `npm run bench -- jobs`. It writes its table to docs/internals/benchmarks.md. */
import {
  type DrainFigures,
  drainRate,
  type JobBill,
  signUps,
  trickle,
} from "../test/structures/scale-loads.ts";
import { table, writeMeasured } from "./markdown.ts";

const count = 300;

const rowOf = (
  title: string,
  { jobsPerSecond, requests, dollars }: JobBill & Partial<DrainFigures>,
): string[] => [title, jobsPerSecond?.toFixed(0) ?? "", requests.toFixed(1), dollars.toFixed(2)];

const prices = table(
  ["Load", "Jobs a second", "Requests for a job", "Dollars for a million jobs"],
  [
    rowOf("a backlog, one consumer", await drainRate(count, 1, 1)),
    rowOf("a backlog, eight consumers", await drainRate(count, 8, 1)),
    rowOf("a backlog, one consumer, `concurrency: 32`", await drainRate(10 * count, 1, 32)),
    rowOf("a backlog, eight consumers, `concurrency: 32`", await drainRate(10 * count, 8, 32)),
    rowOf("one job a second, one listener", await trickle(count, 1)),
    rowOf("one job a second, eight listeners", await trickle(count, 8)),
    rowOf("ten whole sign-ups of the tutorial a second", await signUps(count, "run")),
    rowOf("those sign-ups with `drain` instead of `run`", await signUps(count, "drain")),
  ],
);
console.log(prices);
writeMeasured("internals/benchmarks.md", prices, "jobs");
