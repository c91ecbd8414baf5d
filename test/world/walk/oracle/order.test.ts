import { expect, test } from "vitest";
import { type Call, History } from "../history.ts";
import { WriteOrder } from "./order.ts";
import { checkRead } from "./reads.ts";
import type { Write } from "./retries.ts";
import { Timeline } from "./timeline.ts";

const revision = 100_000_000_001;

const call = {
  name: "#1",
  beganMs: 1000,
  endedMs: 2000,
  began: 1,
  ended: 3,
  status: 200,
  headers: new Headers(),
  json: { revision },
  bookmark: revision,
} as Call;

test.each([
  [["a"], []],
  [["a", "l/a"], []],
  [["l/a"], ["read"]],
  [["a", "b"], ["read"]],
  [["a", "l/b"], ["read"]],
])("After a restore that may have kept l/a, a list of %j gives the findings %j", (keys, kinds) => {
  const history = new History();
  history.sightings.push({ revision, at: 2, atMs: 2000 });
  history.restores.push({ call, lines: [{ key: "a", value: "v" }], source: null });
  const txn = { if: [], then: [{ op: "put", key: "l/a", value: "holder" }] };
  const acquisition = { txn, first: call, last: call, answer: "unknown" } as object as Write;
  const timeline = new Timeline(history);
  new WriteOrder(timeline, [acquisition]).fillTimeline();
  checkRead(timeline, {
    call,
    level: "linearizable",
    past: null,
    boundMs: 0,
    bookmark: null,
    bypassesCache: true,
    covers: () => true,
    result: { revision, rows: new Map(keys.map((key) => [key, { revision }])) },
  });
  expect(history.findings.map((finding) => finding.split(":")[0])).toEqual(kinds);
});
