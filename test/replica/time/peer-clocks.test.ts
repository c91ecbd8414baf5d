import { describe, expect, test } from "vitest";
import { initialConfiguration } from "../../../src/raft/membership.ts";
import { MajorityClock, PeerClocks } from "../../../src/replica/time/peer-clocks.ts";
import { testConfig } from "../../support/raft/test-config.ts";

const hourMs = 3_600_000;

describe("The clock of a peer", () => {
  /** The offset after a request that takes `tripMs`, with the peer's time in the response. */
  function offsetAfter(tripMs: number, peerMs: unknown): number | null {
    let nowMs = 10_000;
    const clocks = new PeerClocks(() => nowMs);
    const heard = clocks.sending("2");
    nowMs += tripMs;
    heard(peerMs);
    return clocks.offsetOf("2");
  }

  test("is compared with the middle of the round trip", () => {
    expect(offsetAfter(200, 10_100)).toBe(0);
    expect(offsetAfter(200, 10_100 + hourMs)).toBe(hourMs);
    expect(offsetAfter(1000, 10_000)).toBe(-500);
  });

  test("is known from a request until there is a response", () => {
    const clocks = new PeerClocks(() => 10_000);
    clocks.heardInRequest("2", undefined);
    expect(clocks.offsetOf("2")).toBeNull();
    // One that was queued for a minute, and the next.
    clocks.heardInRequest("2", 10_000 - 60_000);
    clocks.heardInRequest("2", 9950 - hourMs);
    expect(clocks.offsetOf("2")).toBe(-hourMs - 50);
    clocks.sending("2")(10_000 - hourMs);
    clocks.heardInRequest("2", 9950 - hourMs);
    expect(clocks.offsetOf("2")).toBe(-hourMs);
  });

  test.each([-1, 10_001])("is unknown if the clock is %i ms later than at a request", (laterMs) => {
    let nowMs = 20_000;
    const clocks = new PeerClocks(() => nowMs);
    clocks.heardInRequest("2", nowMs);
    nowMs += laterMs;
    expect(clocks.offsetOf("2")).toBeNull();
  });

  test.each([
    ["the response was slow", 1001, 10_000],
    ["this replica's clock was set back meanwhile", -1, 10_000],
    ["the peer tells no time", 100, undefined],
  ])("is unknown if %s", (_, tripMs, peerMs) => {
    expect(offsetAfter(tripMs, peerMs)).toBeNull();
  });
});

describe("The clocks of a majority, seen from replica 1,", () => {
  test.each<[string, Record<string, number>, number | null]>([
    ["agree with it", { 2: 3, 3: -4 }, 0],
    ["are behind if it is ahead", { 2: -hourMs, 3: -hourMs }, -hourMs],
    ["are ahead if it is behind", { 2: hourMs, 3: hourMs }, hourMs],
    ["do not include one wrong clock", { 2: hourMs, 3: 2 }, 2],
    ["include the known one if another replica is lost", { 2: -hourMs }, -hourMs],
    ["are unknown if no peer has told its time", {}, null],
  ])("%s", (_, offsets, expected) => {
    const clock = majorityClock(offsets);
    expect(clock.majorityOffsetMs).toBe(expected);
  });
});

/** The clocks as replica 1 of three sees them. */
function majorityClock(offsets: Readonly<Record<string, number>>): MajorityClock {
  const members = ["1", "2", "3"].map((id) => ({ id, region: "local" }));
  const raft = { config: testConfig("1"), log: { configuration: initialConfiguration(members) } };
  const clockOffsetOf = (id: string): number | null => offsets[id] ?? null;
  return new MajorityClock(raft as never, { clockOffsetOf, forgetClocks: () => {} });
}
