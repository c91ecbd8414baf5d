/** The rules for old backups, in UTC. */
import { describe, expect, test } from "vitest";
import { findObsolete } from "../../../src/edge/backups/retention.ts";
import { parseSettings } from "../../../src/protocol/settings.ts";

/** The fields in which a backup differs from others: see `Backup`. */
interface Described {
  readonly revision?: number;
  readonly count?: number;
  readonly bytes?: number;
  readonly life?: string;
  readonly isManual?: boolean;
  readonly isSafety?: boolean;
}

type Row = readonly [time: string, described?: Described];

/** Returns the kept ones of some backups at the time of the last one, or another. */
function keptOf(keep: string, rows: readonly Row[], now = rows.at(-1)?.[0] ?? "2027"): string[] {
  const rules = parseSettings({ BACKUP_KEEP: keep }).keepRules!;
  const backups = rows.map(([time, described]) => ({
    time,
    createdMs: Date.parse(`${time}Z`),
    revision: 1,
    count: 5,
    bytes: 300,
    life: "1",
    isManual: false,
    isSafety: false,
    ...described,
  }));
  const obsolete = findObsolete(backups, rules, Date.parse(`${now}Z`));
  return backups.filter((backup) => !obsolete.includes(backup)).map(({ time }) => time);
}

/** Returns the kept ones of backups at these times. */
const kept = (keep: string, times: readonly string[]): string[] =>
  keptOf(
    keep,
    times.map((time) => [time]),
  );

/** Times at 03:00 of successive days. */
const daily = (from: string, days: number): string[] =>
  Array.from({ length: days }, (_, day) => {
    const time = new Date(Date.parse(`${from}T03:00Z`) + day * 86_400_000);
    return time.toISOString().slice(0, 16);
  });

const datesOf = (times: readonly string[]): string =>
  times.map((time) => time.slice(5, 10)).join(" ");

describe("Each rule keeps the newest backup of its last periods", () => {
  test.each([
    [
      "2h",
      ["2027-01-01T00:59", "2027-01-01T01:00", "2027-01-01T01:59", "2027-01-01T02:00"],
      "01:59 02:00",
    ],
    [
      "2d",
      ["2027-01-01T22:00", "2027-01-01T23:59", "2027-01-02T00:00", "2027-01-02T09:00"],
      "23:59 09:00",
    ],
    // 3 January 2027 is a Sunday.
    [
      "2w",
      ["2026-12-27T23:00", "2026-12-28T00:00", "2027-01-03T23:59", "2027-01-04T00:01"],
      "23:59 00:01",
    ],
    ["2m", ["2026-11-30T23:58", "2026-12-31T23:57", "2027-01-01T00:02"], "23:57 00:02"],
    ["2y", ["2025-12-31T23:58", "2026-12-31T23:57", "2027-01-01T00:02"], "23:57 00:02"],
  ])("%s", (keep, times, expected) => {
    expect(
      kept(keep, times)
        .map((time) => time.slice(11))
        .join(" "),
    ).toBe(expected);
  });
});

test("7d,4w,12m keeps 7 days, the ends of 4 weeks and of 12 months", () => {
  expect(datesOf(kept("7d,4w,12m", daily("2025-06-01", 600)))).toBe(
    // The months, the weeks, and the days until 21 January 2027, a Thursday.
    "02-28 03-31 04-30 05-31 06-30 07-31 08-31 09-30 10-31 11-30 12-31 " +
      "01-03 01-10 01-15 01-16 01-17 01-18 01-19 01-20 01-21",
  );
});

test("Deleting old backups every day keeps the same ones as deleting them once", () => {
  const all = daily("2025-06-01", 600);
  let left: string[] = [];
  for (const time of all) left = kept("7d,4w,12m", [...left, time]);
  expect(left).toEqual(kept("7d,4w,12m", all));
});

test("Periods without a backup do not count, so the state of every recent day stays", () => {
  const times = ["2026-03-01T03:00", "2026-03-02T03:00", "2026-12-01T03:00", "2027-01-20T03:00"];
  expect(kept("3d", times)).toEqual(times.slice(1));
});

test("The newest backup is kept whatever the clock was", () => {
  const times = ["2027-01-01T03:00", "2027-01-02T03:00", "2099-01-01T03:00"];
  expect(kept("1d", times)).toEqual(["2099-01-01T03:00"]);
  expect(kept("2d", times)).toEqual(["2027-01-02T03:00", "2099-01-01T03:00"]);
});

describe("A backup with less than half of the data does not replace an earlier one", () => {
  test.each([
    ["keys", { count: 100 }, { count: 49 }, true],
    ["bytes", { bytes: 10_000 }, { bytes: 4999 }, true],
    ["more than half of the keys", { count: 100 }, { count: 64 }, false],
    ["unknown sizes", { count: undefined, bytes: undefined }, { count: 50 }, false],
  ])("%s", (_, before, after, isKept) => {
    const earlier = [
      ["2027-02-01T03:00", before],
      ["2027-02-01T04:00", before],
    ] as Row[];
    const later = [["2027-02-01T05:00", after], ["2027-09-01T03:00"]] as Row[];
    expect(keptOf("2m", [...earlier, ...later]).slice(0, -2)).toEqual(
      isKept ? ["2027-02-01T04:00"] : [],
    );
  });

  test("nor do many of them together for 90 days", () => {
    const full: Row = ["2027-02-01T03:00", { count: 1000 }];
    const empty = daily("2027-02-02", 100).map((time): Row => [time, { count: 0 }]);
    expect(keptOf("1d", [full, ...empty.slice(0, 88)])).toHaveLength(2);
    expect(keptOf("1d", [full, ...empty])).toHaveLength(1);
  });

  test.each([
    [[1000, 400, 150, 60, 0]],
    // None of these steps is large.
    [[1000, 600, 360, 210, 120, 70, 40, 0]],
  ])("and a slow loss is a loss: %j", (counts) => {
    const rows = counts.map((count, hour): Row => [`2027-02-01T0${hour}:00`, { count }]);
    let left: Row[] = [];
    for (const row of rows) {
      const times = new Set(keptOf("1d", left.concat([row])));
      left = left.concat([row]).filter(([time]) => times.has(time));
    }
    expect(left[0]![1]!.count).toBeGreaterThan(1000 / 2);
  });
});

describe("The last backup of a former life", () => {
  const endMs = Date.parse("2027-06-01T00:00Z");
  const old = daily("2026-01-01", 3).map((time): Row => [time, { life: "7" }]);
  const anew = daily("2027-06-01", 100).map((time): Row => [time, { life: String(endMs) }]);

  test("stays for 90 days after the next one has begun", () => {
    expect(keptOf("2d", [...old, ...anew.slice(0, 80)])).toEqual([
      "2026-01-03T03:00",
      ...anew.slice(78, 80).map(([time]) => time),
    ]);
    expect(keptOf("2d", [...old, ...anew])).toEqual(anew.slice(98).map(([time]) => time));
  });

  test("stays if the next one has no known beginning", () => {
    const unknown = anew.slice(0, 10).map(([time]): Row => [time, { life: "0" }]);
    expect(keptOf("1d", [...old, ...unknown])).toEqual(["2026-01-03T03:00", unknown.at(-1)![0]]);
  });

  test("stays if some backups are of an unknown life, or the clock was behind at its end", () => {
    const [first, last]: Row[] = [
      ["2026-01-01T03:00", { life: "unknown" }],
      ["2026-02-01T03:00", { life: "7" }],
    ];
    const unknown: Row = ["2027-06-01T03:00", { life: "unknown" }];
    const next: Row = ["2027-06-02T03:00", { life: String(endMs) }];
    expect(keptOf("1d", [first!, last!, unknown, next])).toContain(last![0]);
    const behind: Row = ["2027-06-02T03:00", { life: String(Date.parse("2020-01-01Z")) }];
    expect(keptOf("1d", [last!, behind])).toContain(last![0]);
  });

  test("stays for each of several lives", () => {
    const lives = daily("2027-06-01", 100).map((time): Row => [
      time,
      { life: String(Date.parse(`${time}Z`) - 1) },
    ]);
    expect(keptOf("1d", lives)).toHaveLength(91);
  });
});

test("A backup that a person has made stays for 90 days", () => {
  const manual: Row = ["2027-02-01T01:00", { isManual: true }];
  const rows = [manual, ...daily("2027-02-01", 100).map((time): Row => [time])];
  expect(keptOf("1d", rows.slice(0, 90))).toEqual([manual[0], rows[89]![0]]);
  expect(keptOf("1d", rows)).toEqual([rows.at(-1)![0]]);
});

test("Nothing is obsolete without backups, or with only one", () => {
  expect(kept("1h", [])).toEqual([]);
  expect(kept("1h", ["2020-01-01T00:00"])).toEqual(["2020-01-01T00:00"]);
});

test.each(["", "7", "7x", "0d", "-1d", "7d;4w", "7d,", "1.5d", "7 d", "all"])(
  'BACKUP_KEEP "%s" is rejected with the allowed units',
  (keep) => {
    expect(() => parseSettings({ BACKUP_KEEP: keep })).toThrow(
      /BACKUP_KEEP has ".*"; .*like 7d,4w,12m/,
    );
  },
);

test("BACKUP_KEEP accepts spaces, and none keeps all backups", () => {
  expect(parseSettings({ BACKUP_KEEP: "7d, 12m" }).keepRules).toEqual([
    { periods: 7, unit: "day" },
    { periods: 12, unit: "month" },
  ]);
  expect(parseSettings({}).keepRules).toBeNull();
});

describe("A safety backup", () => {
  const [source, safety, next] = ["2027-01-01T03:00", "2027-01-01T14:00", "2027-01-02T03:00"];
  const rows: readonly Row[] = [[source], [safety, { isManual: true, isSafety: true }], [next]];

  test("does not take the place of the backup that was restored", () => {
    expect(keptOf("7d", rows)).toEqual([source, safety, next]);
    expect(keptOf("1d", rows.slice(0, 2))).toEqual([source, safety]);
  });

  test("is deleted after 90 days, unless it is the newest backup", () => {
    expect(keptOf("7d", rows, "2027-04-01T13:00")).toEqual([source, safety, next]);
    expect(keptOf("7d", rows, "2027-04-01T15:00")).toEqual([source, next]);
    expect(keptOf("7d", rows.slice(1, 2), "2028-01-01T00:00")).toEqual([safety]);
  });
});

test("The last backup before each rebuild stays, and no safety backup takes its place", () => {
  const rows: Row[] = [
    ["2027-01-01T01:00", { revision: 5 }],
    ["2027-01-01T02:00", { revision: 1e11 + 1 }],
    ["2027-01-01T03:00", { revision: 1e11 + 2, isSafety: true, isManual: true }],
    ["2027-01-01T04:00", { revision: 1e14 }],
    ["2027-01-01T05:00", { revision: 1e14 + 1 }],
    ["2027-01-01T06:00", { revision: 2e14 }],
  ];
  expect(keptOf("1d", rows, "2029-01-01T00:00")).toEqual([
    "2027-01-01T02:00",
    "2027-01-01T05:00",
    "2027-01-01T06:00",
  ]);
});

test("A rebuild keeps no backup of an earlier owner of the name for good", () => {
  const life = String(Date.parse("2027-01-02T00:00Z"));
  const rows: Row[] = [
    ["2027-01-01T01:00", { revision: 5 }],
    ["2027-01-01T02:00", { revision: 1e14 }],
    ["2027-01-02T01:00", { revision: 2e14, life }],
  ];
  expect(keptOf("1d", rows, "2027-02-01T00:00")).toHaveLength(3);
  expect(keptOf("1d", rows, "2027-06-01T00:00")).toEqual(["2027-01-02T01:00"]);
});
