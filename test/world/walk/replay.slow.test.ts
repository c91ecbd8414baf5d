/** A failing seed must fail again when it is replayed alone. `npm run walk` runs the walks themselves. */
import { expect, test } from "vitest";
import { Walk } from "./walk.ts";

/** This walk has faults, cancelled requests, a backup and calls of the client. */
const seed = 12;

async function trace(): Promise<string[]> {
  const lines: string[] = [];
  await new Walk(seed, { write: (line) => void lines.push(line), hasCalls: false }).run();
  // Random ids contain the number of their world, and the hash of a state covers the ids of requests.
  // The name of a lock's holder, in the middle of its lease, can be the hash of a random id.
  const random = /(?<=[\w-]{22}\.)[\w-]{22}(?=\.\d)|\bw\w{3}-|"stateHash": ?"[^"]*"/g;
  return lines.map((line) => line.replaceAll(random, "…"));
}

test("A seed gives the same walk again, whatever has run before it", async () => {
  const first = await trace();
  expect(first.length).toBeGreaterThan(100);
  expect(await trace()).toEqual(first);
}, 120_000);
