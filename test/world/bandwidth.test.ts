import { expect, test } from "vitest";
import { Scheduler } from "../simulation/scheduler.ts";
import { Bandwidth } from "./bandwidth.ts";

/** Returns the times at which transfers end on a link of 1 byte a ms. Each has a start, a size, and perhaps an abort. */
async function endsOf(...transfers: (readonly [number, number, number?])[]) {
  const agenda = new Scheduler();
  const link = new Bandwidth(agenda, 1000);
  const ends: (number | null)[] = [];
  for (const [i, [startMs, bytes, abortMs]] of transfers.entries()) {
    const abort = new AbortController();
    if (abortMs !== undefined) agenda.after(abortMs, () => abort.abort());
    const end = (isComplete: boolean): unknown => (ends[i] = isComplete ? agenda.nowMs : null);
    agenda.after(startMs, () => void link.carry(bytes, abort.signal).then(end));
  }
  await agenda.runUntil(1000);
  return { ends, bytes: link.carriedBytes };
}

test("A small transfer shares the rate with a large one, and overtakes it", async () => {
  expect(await endsOf([0, 100], [10, 20])).toEqual({ ends: [120, 50], bytes: 120 });
});

test("An idle link saves no rate for later", async () => {
  expect(await endsOf([0, 10], [500, 100])).toEqual({ ends: [10, 600], bytes: 110 });
});

test("An aborted transfer leaves the link to the others", async () => {
  expect(await endsOf([0, 100, 40], [0, 100])).toEqual({ ends: [null, 120], bytes: 120 });
});
