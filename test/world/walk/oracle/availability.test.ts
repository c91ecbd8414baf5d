import { expect, test } from "vitest";
import { type Call, History, type Strike } from "../history.ts";
import { second } from "../time.ts";
import { checkAvailability } from "./availability.ts";

const dead: Strike = { name: "dead", atMs: 10 * second, site: "enam", course: "steady" };
const cut: Strike = { ...dead, name: "cut", site: "link enam–weur" };
const lossy: Strike = { ...dead, course: "erratic" };

const putAt = (seconds: number, status: number, query = ""): Call => ({
  name: `#${seconds} PUT /keys/a${query}`,
  isolate: "weur.0.0",
  beganMs: seconds * second,
  endedMs: seconds * second + 500,
  began: seconds,
  ended: seconds + 0.5,
  token: null,
  status,
  isCancelled: false,
  headers: new Headers(),
  text: "",
  json: null,
  bookmark: null,
});

/** The faults last from 10 s to 100 s. */
const usual = { strikes: [dead], successes: [11, 12, 13, 14], failures: [25], query: "" };

test.each<[string, number, Partial<typeof usual>]>([
  ["15 s after a region has died", 1, {}],
  ["earlier", 0, { failures: [24] }],
  ["with a sufficient timeout", 1, { query: "?timeout=3000" }],
  ["with a shorter timeout", 0, { query: "?timeout=2999" }],
  ["of the fourth request", 0, { successes: [11, 12, 13] }],
  ["beside two regions", 0, { strikes: [dead, { ...dead, site: "wnam" }] }],
  ["beside one link", 1, { strikes: [cut] }],
  ["beside both directions of a link", 1, { strikes: [cut, cut] }],
  ["beside a link and a region", 0, { strikes: [cut, dead] }],
  ["long after a crash", 1, { strikes: [{ ...dead, site: null, course: "brief" }] }],
  ["just after the outage", 0, { failures: [114] }],
  ["15 s after the outage", 1, { failures: [115] }],
  ["twice beside lost calls", 0, { strikes: [lossy], failures: [25, 26] }],
  ["three times beside lost calls", 1, { strikes: [lossy], failures: [25, 26, 27] }],
  ["three times at once beside lost calls", 0, { strikes: [lossy], failures: [25, 25.1, 25.2] }],
])("A failure %s gives %i findings", (_, findings, changes) => {
  const { strikes, successes, failures, query } = { ...usual, ...changes };
  const history = new History();
  history.faults.push({ fromMs: 10 * second, toMs: 100 * second, strikes });
  history.calls.push(
    ...successes.map((seconds) => putAt(seconds, 200)),
    ...failures.map((seconds) => putAt(seconds, 503, query)),
  );
  checkAvailability(history, 3 * second);
  expect(history.findings).toHaveLength(findings);
});

test.each([
  [60, "oc.0.0", "the namespace has since been deleted", 0],
  [70, "oc.0.0", "the namespace has since been deleted", 1],
  [60, "weur.0.0", "the namespace has since been deleted", 1],
  [60, "oc.0.0", "no response came in time", 1],
])(
  "After a deletion at 5 s, an unknown outcome at %i s in %s (%s) gives %i findings",
  (at, isolate, detail, n) => {
    const history = new History();
    history.faults.push({ fromMs: 10 * second, toMs: 100 * second, strikes: [dead] });
    history.deletions.push(putAt(5, 200));
    const failure = { ...putAt(at, 500), isolate, json: { code: "outcome_unknown", detail } };
    history.calls.push(...usual.successes.map((seconds) => putAt(seconds, 200)), failure);
    checkAvailability(history, 3 * second);
    expect(history.findings).toHaveLength(n);
  },
);
