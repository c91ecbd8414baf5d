import { expect, test } from "vitest";
import { logsQueries } from "../../src/deploy/query-logs.ts";

const [on, off] = [{ enabled: true }, { enabled: false }];

test.each([
  [undefined, false],
  [off, false],
  [on, true],
  [{ logs: on }, true],
  [{ ...off, traces: on }, true],
  [{ ...on, logs: off }, false],
  [{ ...on, redact_query_string: true }, false],
  [{ ...on, redact_query_string: false }, false],
])("The observability %j records query strings unasked: %s", (observability, expected) => {
  expect(logsQueries(observability)).toBe(expected);
});
