/** Torture run: the check of gets and events against the expiry of values. */
import { expect, test } from "vitest";
import type { ReceivedEvent } from "../support/clients/event-source.ts";
import { type ExpiringValue, type ExpiryRead, type Period, checkExpiry } from "./expiry-check.ts";

const found = (ms: number): ExpiryRead => ({ startMs: ms, endMs: ms + 10, isFound: true });
const missed = (ms: number): ExpiryRead => ({ ...found(ms), isFound: false });

interface Case extends Partial<ExpiringValue> {
  readonly events?: readonly ReceivedEvent["type"][];
  readonly freezes?: readonly Period[];
}

/** Checks a value that by default is put from 0 to 100 ms, for 3 s. */
function check({ events = ["put", "expire"], freezes = [], ...rest }: Case): string[] {
  const put = { key: "k", startMs: 0, endMs: 100, status: "ok", expiry: { ttlMs: 3000 } } as const;
  const received = events.map((type, i) => ({ type, key: "k", revision: i + 1 }));
  const watcher = { name: "w", events: received, revision: received.length };
  return checkExpiry([{ ...put, reads: [], ...rest }], [watcher], freezes).complaints;
}

const freezes = [{ startMs: 1000, endMs: 3000 }];

test.each<[string, Case]>([
  ["gets on time", { reads: [missed(50), found(200), found(3100), missed(3101)] }],
  ["a value that is less than a second early", { reads: [missed(2000)] }],
  ["concurrent gets that differ", { reads: [missed(3000), found(3005)] }],
  ["an unknown put that is applied late", { status: "info", reads: [missed(200), found(9000)] }],
  ["an unknown put without events", { status: "info", events: [] }],
  ["a value that is late by a freeze", { reads: [found(5000)], freezes }],
])("accepts %s", (_, each) => expect(check(each)).toEqual([]));

test.each<[string, Case]>([
  ["expired value: k, by 1 ms", { reads: [found(3101)] }],
  ["expired value: k, by 2 ms", { expiry: { atMs: 2000 }, reads: [found(2002)] }],
  ["expired value: k, by 3000 ms", { reads: [found(6100)], freezes }],
  ["expired value: k, by 5790 ms", { status: "info", reads: [found(200), found(9000)] }],
  ["too early", { reads: [missed(1900)] }],
  ["came back", { reads: [missed(2500), found(2600)], freezes }],
  ["received [put]", { events: ["put"] }],
  ["received []", { events: [] }],
  ["received [put expire expire]", { events: ["put", "expire", "expire"] }],
  ["received [put expire]", { status: "fail" }],
])("reports %s", (text, each) => expect(check(each)).toEqual([expect.stringContaining(text)]));

test("values may expire at one revision, but at the same for all watchers", () => {
  const watcher = (name: string, ...revisions: number[]) => ({
    name,
    events: revisions.map((revision, i) => ({ type: "expire" as const, key: `k${i}`, revision })),
    revision: 9,
  });
  const errors = (...revisions: number[]) =>
    checkExpiry([], [watcher("a", 3, 3), watcher("b", ...revisions)], []).complaints;
  expect(errors(3, 3)).toEqual([]);
  expect(errors(3, 4)).toEqual(["watchers differ: b did not receive expire k1 at 3"]);
  expect(errors(3, 2)).toContain("events out of order: b received expire k1 at 2");
});
