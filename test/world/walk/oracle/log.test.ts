import { expect, test } from "vitest";
import { type Append, checkLog, type LogEntry, type LogHistory } from "./log.ts";

const [a, b]: [LogEntry, LogEntry] = [
  ["1", "a"],
  ["2", "b"],
];
const first: Append = { value: "a", keys: ["1"], began: 1, ended: 2, isInDoubt: false, after: "" };
const second: Append = { ...first, value: "b", keys: ["2"], began: 3, ended: 4, after: "1" };
const audit = (...entries: LogEntry[]) => [{ began: 7, ended: 8, entries }];

test.each<[string, Partial<LogHistory>, string[]]>([
  ["a correct history", {}, []],
  ["a missing entry", { audits: audit(b) }, ["loss"]],
  ["a trimmed entry", { audits: audit(b), trimmedUpTo: "1" }, []],
  ["a skipped entry", { followers: [[b]] }, ["skip"]],
  ["entries in the wrong order", { followers: [[b, a]] }, ["order"]],
  ["a key below a known one", { appends: [{ ...first, after: "2" }, second] }, ["order"]],
  ["a refused append that took effect", { appends: [first, { ...second, keys: [] }] }, ["outcome"]],
  [
    "a retry with another key",
    {
      appends: [first, { ...second, keys: ["2", "3"] }],
      audits: audit(a, b, ["3", "b"]),
      followers: [],
    },
    ["duplicate", "duplicate"],
  ],
  [
    "an entry that a restore has removed",
    {
      cuts: [{ began: 5, ended: 6, kept: new Set(["1"]), isLossy: false }],
      audits: audit(a),
      followers: [[a]],
    },
    [],
  ],
])("The oracle judges %s", (_, changes, kinds) => {
  const history = { appends: [first, second], audits: audit(a, b), followers: [[a, b]] };
  const findings = checkLog({ ...history, cuts: [], trimmedUpTo: "", ...changes });
  expect(findings.map((each) => each.split(":")[0])).toEqual(kinds);
});
