/** Bills a million jobs of a queue, in virtual time: `npm run bench:jobs`. It writes the table of docs/reference/queues.md. */
import { backlog, type JobBill, trickle } from "../test/layer/scale-loads.ts";
import { table, writeMeasured } from "./markdown.ts";

const count = 300;

const rowOf = (title: string, { requests, dollars }: JobBill): string[] => [
  title,
  requests.toFixed(1),
  dollars.toFixed(2),
];

const prices = table(
  ["Load", "Requests for a job", "Dollars for a million jobs"],
  [
    rowOf("a backlog, one consumer", await backlog(count, 1)),
    rowOf("a backlog, eight consumers", await backlog(count, 8)),
    rowOf("one job a second, one listener", await trickle(count, 1)),
    rowOf("one job a second, eight listeners", await trickle(count, 8)),
  ],
);
console.log(prices);
writeMeasured("reference/queues.md", prices, "prices");
