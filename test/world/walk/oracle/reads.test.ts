import { expect, test } from "vitest";
import { type Call, History } from "../history.ts";
import type { Row } from "../model.ts";
import { checkRead } from "./reads.ts";
import { Timeline } from "./timeline.ts";

const call: Call = {
  name: "#1",
  isolate: "weur.0.0",
  beganMs: 2000,
  endedMs: 3000,
  began: 2,
  ended: 4,
  token: null,
  status: 200,
  isCancelled: false,
  headers: new Headers(),
  text: "",
  json: null,
  bookmark: 1,
};

/** This value has expired before the call begins. */
const row: Row = {
  value: "v",
  metadata: null,
  revision: 1,
  created: 1,
  version: 1,
  expiry: { least: 1900, most: 1900 },
  lease: null,
};

test.each([
  ["a backup", "before", ["expiry"]],
  ["a backup", "during", []],
  ["an export", "during", ["expiry"]],
])(
  "An expired value in %s, acknowledged %s the request, gives the findings %j",
  (read, when, kinds) => {
    const history = new History();
    const at = when === "before" ? 1 : 3;
    history.sightings.push({ revision: 1, at, atMs: at * 900 });
    const timeline = new Timeline(history);
    timeline.steps.push(
      { revision: 0, rows: new Map(), changed: [], cause: "creation", notBeforeMs: 0 },
      { revision: 1, rows: new Map([["a", row]]), changed: ["a"], cause: "write", notBeforeMs: 0 },
    );
    checkRead(timeline, {
      call,
      level: "linearizable",
      past: null,
      boundMs: 0,
      bookmark: null,
      bypassesCache: true,
      isBackup: read === "a backup",
      covers: () => true,
      result: { revision: 1, rows: 1 },
    });
    expect(history.findings.map((finding) => finding.split(":")[0])).toEqual(kinds);
  },
);
