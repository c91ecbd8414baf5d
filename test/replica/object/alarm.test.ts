import { describe, expect, test, vi } from "vitest";
import { MonotonicClock } from "../../../src/replica/time/clock.ts";
import { AlarmRateLimit } from "../../../src/replica/object/alarm-limit.ts";
import { DurableAlarm, type SpecialTimes } from "../../../src/replica/object/alarm.ts";

/**
 * A DurableAlarm on a service that records all calls, in milliseconds after the start.
 */
class Bench {
  wallMs = 1_000_000;
  /** The times for which the alarm was set, or "deleted". */
  readonly set: (number | "deleted")[] = [];
  readonly rateLimit: AlarmRateLimit;
  readonly alarm: DurableAlarm;
  readonly #clock = new MonotonicClock(() => this.wallMs);

  constructor(setAlarm?: () => Promise<void>, times?: SpecialTimes) {
    const after = (what: number | "deleted") => {
      this.set.push(what);
      return setAlarm?.() ?? Promise.resolve();
    };
    const service = {
      setAlarm: (wallMs: number) => after(wallMs - 1_000_000),
      deleteAlarm: () => after("deleted"),
    };
    this.rateLimit = new AlarmRateLimit({
      clock: this.#clock,
      heartbeatMs: 50,
      throttledSinceMs: null,
      onThrottled: () => {},
    });
    this.alarm = new DurableAlarm(service, this.#clock, this.rateLimit, times);
  }

  /** Converts milliseconds after the start to the driver's time. */
  readonly at = (ms: number): number => 1_000_000 + ms;
}

describe("Scheduling", () => {
  test("sets the alarm when none is known to be set", () => {
    const { alarm, set, at } = new Bench();
    alarm.schedule(at(150));
    expect(set).toEqual([150]);
  });

  test("for the same time or a later one does nothing if the alarm is less than five minutes early", () => {
    const { alarm, set, at } = new Bench();
    for (const ms of [150, 150, 151, 300, 10_000]) alarm.schedule(at(ms));
    expect(set).toEqual([150]);
  });

  test("for a much later time moves the alarm once half of the wait would be left", () => {
    const { alarm, set, at } = new Bench();
    for (const ms of [1_000_000, 1_999_999, 2_000_000, 3_000_000]) alarm.schedule(at(ms));
    expect(set).toEqual([1_000_000, 2_000_000]);
  });

  test("for an earlier time moves the alarm", () => {
    const { alarm, set, at } = new Bench();
    for (const ms of [300, 150, 200, 149]) alarm.schedule(at(ms));
    expect(set).toEqual([300, 150, 149]);
  });

  test("nothing deletes an alarm that the previous instance may have left, once", () => {
    const { alarm, set } = new Bench();
    alarm.schedule(null);
    alarm.schedule(null);
    expect(set).toEqual(["deleted"]);
  });

  test("nothing deletes the alarm, once", () => {
    const { alarm, set, at } = new Bench();
    alarm.schedule(at(150));
    alarm.schedule(null);
    alarm.schedule(null);
    expect(set).toEqual([150, "deleted"]);
    alarm.schedule(at(160));
    expect(set).toEqual([150, "deleted", 160]);
  });

  test("nothing after the alarm has fired does not call the service", () => {
    const bench = new Bench();
    bench.alarm.schedule(bench.at(150));
    bench.wallMs += 150;
    bench.alarm.alarmFired(null, 50);
    bench.alarm.schedule(null);
    expect(bench.set).toEqual([150]);
  });

  test.each([0, -1, -10_000])(
    "for %i ms from now sets the alarm one millisecond ahead, never for the present",
    (ms) => {
      const { alarm, set, at } = new Bench();
      alarm.schedule(at(ms));
      expect(set).toEqual([1]);
    },
  );

  test("while an alarm is overdue but may just be late waits for it", () => {
    const bench = new Bench();
    bench.alarm.schedule(bench.at(150));
    bench.wallMs += 150 + 2000;
    bench.alarm.schedule(bench.at(3000));
    expect(bench.set).toEqual([150]);
  });

  test("while an alarm is so overdue that it must be lost sets a new one", () => {
    const bench = new Bench();
    bench.alarm.schedule(bench.at(150));
    bench.wallMs += 150 + 2001;
    bench.alarm.schedule(bench.at(3000));
    bench.alarm.schedule(bench.at(3001));
    expect(bench.set).toEqual([150, 3000]);
  });

  test("after a lost alarm, for a deadline in the past, sets it one millisecond ahead", () => {
    const bench = new Bench();
    bench.alarm.schedule(bench.at(150));
    bench.wallMs += 5000;
    bench.alarm.schedule(bench.at(300));
    expect(bench.set).toEqual([150, 5001]);
  });
});

describe("When the alarm fires", () => {
  test("the next one is set for the deadline, if that is in the future", () => {
    const bench = new Bench();
    bench.alarm.schedule(bench.at(150));
    bench.wallMs += 150;
    bench.alarm.alarmFired(bench.at(400), 50);
    expect(bench.set).toEqual([150, 400]);
  });

  test.each([150, 149, 0, -1000])(
    "the next one is set after the fallback interval, if the deadline was %i",
    (ms) => {
      const bench = new Bench();
      bench.alarm.schedule(bench.at(150));
      bench.wallMs += 150;
      bench.alarm.alarmFired(bench.at(ms), 50);
      expect(bench.set).toEqual([150, 200]);
    },
  );

  test("and nothing is due, no alarm is set until something is", () => {
    const bench = new Bench();
    bench.alarm.schedule(bench.at(150));
    bench.wallMs += 150;
    bench.alarm.alarmFired(null, 50);
    expect(bench.set).toEqual([150]);
    bench.alarm.schedule(bench.at(9000));
    expect(bench.set).toEqual([150, 9000]);
  });

  test("a deadline that the event leads to moves the next one only if it is earlier", () => {
    const bench = new Bench();
    bench.wallMs += 150;
    bench.alarm.alarmFired(bench.at(150), 50);
    bench.alarm.schedule(bench.at(450));
    expect(bench.set).toEqual([200]);
    bench.alarm.schedule(bench.at(180));
    expect(bench.set).toEqual([200, 180]);
  });

  test("twice, or too early, it is set again each time", () => {
    const bench = new Bench();
    bench.alarm.schedule(bench.at(150));
    for (const passed of [10, 0, 5]) {
      bench.wallMs += passed;
      bench.alarm.alarmFired(bench.at(150), 50);
    }
    expect(bench.set).toEqual([150, 150, 150, 150]);
  });
});

test("An alarm at a time that must be avoided is set a millisecond later, once", () => {
  let avoidedMs = 0;
  const times = { mustAvoid: (ms: number) => ms === avoidedMs, mayFireInVain: () => false };
  const { alarm, set, at } = new Bench(undefined, times);
  alarm.schedule(at(150));
  avoidedMs = at(150);
  for (const ms of [150, 150, 400]) alarm.schedule(at(ms));
  expect(set).toEqual([150, 151]);
});

test("After the wall clock was set back, the alarm is set by the new wall clock", () => {
  const bench = new Bench();
  bench.alarm.schedule(bench.at(150));
  bench.wallMs -= 500_000;
  bench.alarm.alarmFired(bench.at(150), 50);
  expect(bench.set).toEqual([150, -500_000 + 150]);
});

test("An alarm that would fire late because the wall clock was set back is set again", () => {
  const bench = new Bench();
  bench.alarm.schedule(bench.at(150));
  bench.wallMs -= 50;
  bench.alarm.schedule(bench.at(150));
  expect(bench.set).toEqual([150]);
  bench.wallMs -= 20_000;
  bench.alarm.schedule(bench.at(150));
  bench.alarm.schedule(bench.at(150));
  expect(bench.set).toEqual([150, -20_050 + 150]);
});

test("A failure to set the alarm is logged", async () => {
  using warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  const { alarm, at } = new Bench(() => Promise.reject(new Error("no alarm today")));
  alarm.schedule(at(150));
  alarm.alarmFired(at(150), 50);
  alarm.schedule(null);
  await new Promise((resolve) => setImmediate(resolve));
  expect(warn).toHaveBeenCalledWith(expect.stringContaining("no alarm today"));
});
