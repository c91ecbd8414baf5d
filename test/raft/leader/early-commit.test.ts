import { expect, test } from "vitest";
import type { Context } from "../../../src/raft/context.ts";
import { EarlyCommit } from "../../../src/raft/leader/early-commit.ts";
import { asIndex } from "../../../src/raft/types.ts";
import { RetainedMemory } from "../../support/measuring/retained-memory.ts";

test("A busy leader forgets the entries that it has withheld, also if no client waits at a follower", () => {
  const log = { last: { index: 0 }, commitIndex: 0 };
  const earlyCommit = new EarlyCommit({ log } as unknown as Context, new Map(), () => asIndex(0));
  const memory = new RetainedMemory(0);
  while (log.commitIndex < 1_000_000) {
    log.last.index++;
    earlyCommit.withhold(1);
    log.commitIndex++;
  }
  memory.sample();
  expect(memory.peakMb).toBeLessThan(1);
  expect(earlyCommit.visibleIndex).toBe(1_000_000);
});
