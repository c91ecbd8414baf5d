import { expect, test } from "vitest";
import { formatMessage, pong, revisionReachedBy } from "../../../src/protocol/watch/messages.ts";

const misleading = '{"revision":99,"last":false}';

const putMessage = (isLast: boolean): string =>
  formatMessage({
    type: "put",
    key: misleading,
    revision: 7,
    isLast,
    version: 1,
    value: new TextEncoder().encode(misleading),
    contentType: "application/json",
    metadata: misleading,
  });

test.each([
  ["the last event of a revision", 7, putMessage(true)],
  ["an earlier event", null, putMessage(false)],
  ["a progress message", 0, '{"type":"progress","revision":0}'],
  ["a compaction", null, '{"type":"compacted","compact_revision":9}'],
  ["a pong", null, pong],
])("The revision that %s reaches is %s", (_, revision, text) => {
  expect(revisionReachedBy(text)).toBe(revision);
});
