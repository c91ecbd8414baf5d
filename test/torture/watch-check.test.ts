/** Torture run: the check of watch events against the history. */
import { describe, expect, test } from "vitest";
import type { Operation } from "../../src/linearizability/operation.ts";
import type { ReceivedEvent } from "../support/clients/event-source.ts";
import { type WatchHistory, checkWatched } from "./watch-check.ts";

/**
 * Parses `put k=v 3 ok`, `delete k 4 info`, `cas k=v 5 ok`, `get k=v 3 ok`; revision 0 stands for
 * none.
 */
function operation(text: string): Operation {
  const [op, what = "", rev, status] = text.split(" ");
  const [key, value] = what.split("=");
  const known = status === "ok" && rev !== "0" ? { rev: Number(rev) } : {};
  const common = { client: "c", key, call: 1, return: 2, status, op, ...known };
  switch (op) {
    case "put":
      return { ...common, input: value } as Operation;
    case "cas":
      return { ...common, input: { from_rev: 0, to: value }, output: rev !== "0" } as Operation;
    case "delete":
      return { ...common, output: rev !== "0" } as Operation;
    default:
      return { ...common, output: value ?? null } as Operation;
  }
}

/** Parses `3 k=v`, `4 k` for a deletion, and `5 k=?` for an omitted value. */
function event(text: string): ReceivedEvent {
  const [revision, what = ""] = text.split(" ");
  const [key = "", value] = what.split("=");
  const common = { key, revision: Number(revision) };
  if (value === undefined) return { ...common, type: "delete" };
  const put = { ...common, type: "put", version: 1 } as const;
  return value === "?" ? { ...put, omitted: true } : { ...put, value };
}

const watched = (name: string, events: readonly string[], revision?: number): WatchHistory => {
  const all = events.map(event);
  return { name, events: all, revision: revision ?? all.at(-1)?.revision ?? 0 };
};

const operations = (...all: string[]): Operation[] => all.map(operation);

describe("the events of watchers", () => {
  const history = operations(
    "put a=1 1 ok",
    "put b=2 2 ok",
    "delete a 3 ok",
    "cas b=3 4 ok",
    "cas b=4 0 ok",
    "put a=5 5 info",
    "put a=6 9 info",
    "put a=7 9 fail",
    "delete b 6 info",
    "get b=3 4 ok",
    "get a 6 ok",
    "put c=8 7 ok",
  );
  const events = ["1 a=1", "2 b=2", "3 a", "4 b=3", "5 a=5", "6 b", "7 c=8"];

  test("are correct when they equal the acknowledged writes, with or without unknown ones", () => {
    expect(checkWatched(history, [watched("w", events), watched("x", events)])).toEqual([]);
  });

  test("may omit replaced values, and end anywhere", () => {
    const all = [
      watched("w", ["1 a=?", "2 b=?", "3 a", "4 b=3", "5 a=?", "6 b", "7 c=8"]),
      watched("x", events.slice(0, 3)),
      watched("y", [], 0),
      watched("z", events),
    ];
    expect(checkWatched(history, all)).toEqual([]);
  });

  test.each<[string, string[], string]>([
    ["is lost", events.toSpliced(1, 1), "no event for put b 2 by c, ok at 2"],
    ["is repeated", events.toSpliced(2, 0, "2 b=2"), "w received put b 2 at 2 after put b 2 at 2"],
    [
      "is out of order",
      ["1 a=1", "3 a", "2 b=2", ...events.slice(3)],
      "w received put b 2 at 2 after delete a at 3",
    ],
    ["has another key", events.with(3, "4 a=3"), "event put a 3 at 4 for cas b 3 by c, ok at 4"],
    ["has another value", events.with(0, "1 a=6"), "event put a 6 at 1 for put a 1 by c, ok at 1"],
    [
      "belongs to a refused write",
      events.with(4, "5 a=7"),
      "event put a 7 at 5 for put a 7 by c, fail",
    ],
    [
      "belongs to a failed compare-and-swap",
      [...events, "8 b=4"],
      "event put b 4 at 8 for cas b 4 by c, ok",
    ],
    ["has no request", [...events, "8 z=1"], "no request for event put z 1 at 8"],
    ["is a delete without a request", [...events, "8 c"], "no request for event delete c at 8"],
    [
      "belongs to a write that has another event",
      [...events, "8 a=5"],
      "event put a 5 at 8 repeats put a 5 at 5",
    ],
  ])("are wrong when an event %s", (_, told, complaint) => {
    expect(checkWatched(history, [watched("w", told, 8)])).toContain(complaint);
  });

  test("are wrong when a read found another value", () => {
    const read = operations("put a=1 1 info", "get a=1 2 ok");
    expect(checkWatched(read, [watched("w", ["1 a=1"], 2)])).toEqual([
      "no event for get a by c, ok at 2",
    ]);
  });

  test("are wrong when two watchers differ", () => {
    const unknown = operations("put a=1 1 info", "put a=2 1 info");
    expect(checkWatched(unknown, [watched("w", ["1 a=1"]), watched("x", ["1 a=2"])])).toContain(
      "w received put a 1 at 1, and x put a 2 at 1",
    );
    expect(checkWatched(unknown, [watched("w", ["1 a=1"]), watched("x", [], 1)])).toEqual([
      "x did not receive put a 1 at 1, but w did",
    ]);
    expect(checkWatched(unknown, [watched("w", ["1 a=1"]), watched("x", [], 0)])).toEqual([]);
  });
});
