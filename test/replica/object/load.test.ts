import { afterEach, expect, test, vi } from "vitest";
import { LoadMeter } from "../../../src/replica/object/load.ts";

afterEach(() => void vi.useRealTimers());

test.each([
  ["questions for the leader", true],
  ["confirmations of reads", false],
])("200 %s a second make a follower busy: %s", (_, findLeader) => {
  vi.useFakeTimers();
  const load = new LoadMeter();
  for (let calls = 0; calls < 600; calls++) {
    load.noteBatch({ version: 2, requests: [], findLeader });
    vi.advanceTimersByTime(5);
  }
  expect(load.isBusy).toBe(findLeader);
});
