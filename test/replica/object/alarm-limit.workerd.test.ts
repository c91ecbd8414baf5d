import { expect, test, vi } from "vitest";
import { Driver } from "../../../src/replica/driver.ts";
import { QuietGroup } from "../quiet-group.ts";

test("Replicas that wake themselves in a loop are throttled and log it once; they still serve requests and elect a leader", async () => {
  // The limit for these replicas is five alarms in 8 s, or 37 a minute.
  const timers = { HEARTBEAT_MS: "8000", ELECTION_MIN_MS: "120000", ELECTION_MAX_MS: "240000" };
  const group = await QuietGroup.found({ ...timers, SLEEP_AFTER_MS: "0" });
  const said = vi.spyOn(console, "error").mockImplementation(() => {});
  vi.spyOn(Driver.prototype, "nextDeadlineMs", "get").mockImplementation(() => Date.now());
  await group.put("a", "x");
  const { alarmsRung } = await group.during(() => group.pass(30 * 60_000));
  // 38 alarms, and then one after 1, 2, 4 … 1024 seconds.
  expect(alarmsRung).toBe(3 * (38 + 11));
  expect(said).toHaveBeenCalledTimes(3);
  for (const id of group.ids) {
    const line = `replica ${group.namespace}/${id} WAKES ITSELF TOO OFTEN`;
    expect(said).toHaveBeenCalledWith(expect.stringContaining(line));
  }

  await group.evict();
  await group.put("a", "y");
  expect(await group.get("a")).toBe("y");
  // The limit is stored.
  expect((await group.during(() => group.pass(20 * 60_000))).alarmsRung).toBeLessThanOrEqual(3);
  expect(said).toHaveBeenCalledTimes(3);
});
