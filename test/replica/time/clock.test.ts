import { describe, expect, test } from "vitest";
import { GroupClock, MonotonicClock, type OtherClocks } from "../../../src/replica/time/clock.ts";

/** A clock on a wall clock that returns these times, one after the other. */
function clockOn(...wall: number[]): MonotonicClock {
  return new MonotonicClock(() => (wall.length > 1 ? wall.shift()! : wall[0]!));
}

test.each([
  ["that runs", [100, 110, 150], [100, 110, 150]],
  ["that stands still", [100, 100, 100], [100, 100, 100]],
  ["that is set back once", [1000, 400, 410, 500], [1000, 1000, 1010, 1100]],
  ["that is set back by a little, again and again", [100, 99, 98, 97], [100, 100, 100, 100]],
  ["that is set back and then put right", [1000, 400, 1000], [1000, 1000, 1600]],
  ["that is set forward", [100, 5000, 5010], [100, 5000, 5010]],
  ["that is set back below zero", [0, -50, -40], [0, 0, 10]],
])(
  "On a wall clock %s, time never runs backwards and continues at its rate",
  (_, wall, expected) => {
    const clock = clockOn(...wall);
    expect(wall.map(() => clock.nowMs())).toEqual(expected);
  },
);

test("A time is converted to the wall clock's, before and after the wall clock was set back", () => {
  let wallMs = 1000;
  const clock = new MonotonicClock(() => wallMs);
  clock.nowMs();
  expect(clock.toWallMs(1300)).toBe(1300);
  wallMs = 400;
  const nowMs = clock.nowMs();
  expect(clock.toWallMs(nowMs + 300)).toBe(700);
  wallMs = 700;
  expect(clock.nowMs()).toBe(nowMs + 300);
});

test("Two clocks on the same wall clock are independent", () => {
  let wallMs = 1000;
  const old = new MonotonicClock(() => wallMs);
  old.nowMs();
  wallMs = 10;
  expect(new MonotonicClock(() => wallMs).nowMs()).toBe(10);
  expect(old.nowMs()).toBe(1000);
});

/** The group's clock on a replica with an event, such as a heartbeat, every 100 ms. */
class ActiveReplica {
  wallMs = 1_000_000_000;
  readonly others: { -readonly [Name in keyof OtherClocks]: OtherClocks[Name] };
  readonly clock: GroupClock;
  readonly #own = new MonotonicClock(() => this.wallMs);

  constructor(groupMs = 0, areNone = false) {
    const forget = (): void => void (this.others.majorityOffsetMs = null);
    this.others = { majorityOffsetMs: 0, areContradictory: false, areNone, forget };
    this.clock = new GroupClock(this.#own, groupMs, this.others);
    this.run(0);
  }

  /** Lets time pass. Returns the group's time. */
  run(ms: number): number {
    for (let passedMs = 0; passedMs <= ms; passedMs += 100) {
      this.clock.observe(0);
      if (passedMs < ms) this.wallMs += 100;
    }
    return this.clock.nowMs();
  }

  /** Ends the events, as in a quiescent group. */
  sleep(): void {
    this.clock.observe(0);
  }
}

const hourMs = 3_600_000;

describe("The group's time", () => {
  test("continues at its rate, however often and late ticks arrive", () => {
    let nowMs = 0;
    // The previous leader's clock was an hour ahead of this one's.
    const own = { nowMs: () => nowMs, wallMs: () => nowMs };
    const { others } = new ActiveReplica(0, true);
    const clock = new GroupClock(own, hourMs, others);
    const inFlight: number[] = [];
    for (; nowMs < 10_000; nowMs += 10) {
      // Each tick is applied 50 ms after it was proposed.
      inFlight.push(clock.nowMs());
      if (inFlight.length > 5) clock.observe(inFlight.shift()!);
    }
    expect(clock.nowMs()).toBe(hourMs + 10_000);
  });

  test("ignores a clock that is ahead for a moment", () => {
    const replica = new ActiveReplica();
    const startMs = replica.wallMs;
    replica.wallMs += hourMs;
    expect(replica.run(500)).toBe(startMs + 500);
    replica.wallMs -= hourMs;
    expect(replica.run(60_000)).toBe(startMs + 60_500);
    expect(replica.clock.aheadMs).toBe(0);
  });

  test("ignores a clock that is ahead for a moment, and then again", () => {
    const replica = new ActiveReplica();
    const startMs = replica.wallMs;
    for (let passedMs = 500; passedMs <= 3000; passedMs += 1000) {
      replica.wallMs += hourMs;
      expect(replica.run(500)).toBe(startMs + passedMs);
      replica.wallMs -= hourMs;
      replica.run(500);
    }
    expect(replica.run(60_000)).toBe(startMs + 63_000);
  });

  test("does not count the jumps of a clock before the first event", () => {
    let wallMs = 1_000_000_000;
    const own = new MonotonicClock(() => wallMs);
    const clock = new GroupClock(own, wallMs, new ActiveReplica().others);
    for (const jumpMs of [hourMs, -hourMs, hourMs, -hourMs]) {
      wallMs += jumpMs;
      own.nowMs();
    }
    expect(clock.nowMs()).toBe(wallMs);
  });

  test.each([
    [10_000, false],
    [10_001, true],
  ])("[X6] after %i ms without an event is in doubt: %s", (pauseMs, isInDoubt) => {
    const replica = new ActiveReplica();
    const startMs = replica.wallMs;
    replica.wallMs += pauseMs;
    expect(replica.clock.isInDoubt).toBe(isInDoubt);
    expect(replica.clock.nowMs()).toBe(isInDoubt ? startMs : replica.wallMs);
    expect(replica.clock.latestMs()).toBe(replica.wallMs);
  });

  test("does not add up the jumps of a clock while no event is due", () => {
    const replica = new ActiveReplica(1_000_000_000);
    replica.sleep();
    for (const jumpMs of [hourMs, -hourMs, hourMs, -hourMs]) {
      replica.wallMs += jumpMs;
      replica.sleep();
    }
    expect(replica.clock.nowMs()).toBe(replica.wallMs);
    expect(replica.run(1000)).toBe(replica.wallMs);
  });

  test("follows the clocks of a majority if they differ from the replica's", () => {
    const replica = new ActiveReplica();
    replica.others.majorityOffsetMs = -1000;
    expect(replica.clock.nowMs()).toBe(replica.wallMs);
    replica.wallMs += hourMs;
    expect(replica.clock.nowMs()).toBe(replica.wallMs - hourMs);
    replica.others.majorityOffsetMs = -hourMs;
    expect(replica.run(60_000)).toBe(replica.wallMs - hourMs);
  });

  test("follows the clock after a pause as soon as others confirm it, or a majority has responded", () => {
    for (const isTimeUnknown of [false, true]) {
      const replica = new ActiveReplica();
      replica.wallMs += hourMs;
      expect(replica.clock.nowMs()).toBe(replica.wallMs - hourMs);
      expect(replica.clock.isInDoubt).toBe(true);
      if (isTimeUnknown) replica.clock.trust();
      else replica.others.majorityOffsetMs = 3;
      expect(replica.clock.nowMs()).toBe(replica.wallMs);
      expect(replica.clock.isInDoubt).toBe(false);
    }
  });

  test("of a restarted leader stays in doubt while the others seem to be behind, as in a delayed request", () => {
    const { clock, others } = new ActiveReplica();
    clock.doubt();
    others.majorityOffsetMs = -5000;
    expect(clock.isInDoubt).toBe(true);
    others.majorityOffsetMs = -3;
    expect(clock.isInDoubt).toBe(false);
  });

  test("follows the clock of an only replica at once, since its alarm may have been lost", () => {
    const replica = new ActiveReplica(0, true);
    replica.wallMs += hourMs;
    expect(replica.clock.nowMs()).toBe(replica.wallMs);
  });

  test("continues during a long sleep of an only replica whose clock is behind", () => {
    const replica = new ActiveReplica(1_000_000_000 + hourMs, true);
    replica.sleep();
    replica.wallMs += hourMs / 2;
    expect(replica.clock.nowMs()).toBe(replica.wallMs + hourMs);
  });

  test("never goes back, and is known to be ahead of real time", () => {
    const replica = new ActiveReplica(1_000_000_000 + hourMs);
    expect(replica.clock.aheadMs).toBe(hourMs);
    replica.run(5000);
    expect(replica.clock.aheadMs).toBe(hourMs);
  });

  test("continues when the clock is set back", () => {
    const replica = new ActiveReplica();
    const startMs = replica.run(0);
    replica.clock.observe(startMs);
    replica.wallMs -= 20_000;
    expect(replica.run(3000)).toBe(startMs + 3000);
  });
});

describe("[X6] The clock of a sender", () => {
  /** A replica whose clock has advanced by two hours since its last event. */
  function paused(): { replica: ActiveReplica; clock: GroupClock; startMs: number } {
    const replica = new ActiveReplica();
    const startMs = replica.wallMs;
    replica.wallMs += 2 * hourMs;
    return { replica, clock: replica.clock, startMs };
  }

  test.each([-1000, 0, 1000])("ends the doubt after a pause if its lead is %i ms", (leadMs) => {
    const { replica, clock } = paused();
    clock.compareWith(replica.wallMs + leadMs);
    expect(clock.isInDoubt).toBe(false);
    expect([clock.nowMs(), clock.latestMs()]).toEqual([replica.wallMs, replica.wallMs]);
  });

  test.each([-hourMs, -1001, 1001, hourMs])(
    "leaves the doubt if its lead is %i ms, and the later clock counts for the latest time",
    (leadMs) => {
      const { replica, clock, startMs } = paused();
      clock.compareWith(replica.wallMs + leadMs);
      expect(clock.isInDoubt).toBe(true);
      expect(clock.nowMs()).toBe(startMs);
      const latestMs = replica.wallMs + Math.max(leadMs, 0);
      expect(clock.latestMs()).toBe(latestMs);
      expect(clock.msUntil(latestMs + 5)).toBe(5);
    },
  );

  test("that is ahead no longer counts once a majority has confirmed the replica's", () => {
    const { replica, clock } = paused();
    clock.compareWith(replica.wallMs + hourMs);
    replica.others.majorityOffsetMs = 0;
    expect([clock.nowMs(), clock.latestMs()]).toEqual([replica.wallMs, replica.wallMs]);
  });

  test("that is ahead is forgotten in the next pause", () => {
    const { replica, clock } = paused();
    clock.compareWith(replica.wallMs + hourMs);
    replica.wallMs += 60_000;
    expect(clock.latestMs()).toBe(replica.wallMs);
  });

  test.each([-hourMs, hourMs])(
    "with a lead of %i ms causes a doubt, unless the clocks of a majority are known or there are no others",
    (leadMs) => {
      const causesDoubt = (majorityOffsetMs: number | null, areNone: boolean): boolean => {
        const { clock, others, wallMs } = new ActiveReplica(0, areNone);
        others.majorityOffsetMs = majorityOffsetMs;
        clock.compareWith(wallMs + leadMs);
        return clock.isInDoubt;
      };
      expect(causesDoubt(null, false)).toBe(true);
      expect(causesDoubt(0, false)).toBe(false);
      expect(causesDoubt(-5000, false)).toBe(false);
      expect(causesDoubt(null, true)).toBe(false);
    },
  );
});
