import { describe, expect, test } from "vitest";
import {
  type WatchEvent,
  formatMessage,
  parseMessage,
  progressEvent,
  retryField,
  toJsonEvent,
  toServerSentEvent,
} from "../../../src/protocol/watch/messages.ts";
import { utf8 } from "../../support/kv/state-machine-harness.ts";

const put: WatchEvent = {
  type: "put",
  key: "a",
  revision: 7,
  isLast: true,
  version: 2,
  value: utf8("x"),
  contentType: "text/plain",
  metadata: '{"by":[1]}',
};

const gone = { version: 0, value: null, contentType: null, metadata: null };

const event = (more: Partial<WatchEvent> = {}): WatchEvent => ({ ...put, ...more });

/** Formats an event as the edge receives it from a replica, and sends it to a client. */
const formatServerSentEvent = (sent: WatchEvent): string =>
  toServerSentEvent(parseMessage(formatMessage(sent)));

const lines = (...all: string[]): string => `${all.join("\n")}\n\n`;

describe("A server-sent event", () => {
  test.each<[string, string, string]>([
    [
      "a put",
      formatServerSentEvent(put),
      lines(
        "event: put",
        'data: {"type":"put","key":"a","revision":7,"version":2,"content_type":"text/plain","metadata":{"by":[1]},"value":"x"}',
        "id: 7",
      ),
    ],
    [
      "a put with long numbers and separators of lines and paragraphs",
      formatServerSentEvent(event({ metadata: "[9007199254740993]", value: utf8("\u2028\u2029") })),
      lines(
        "event: put",
        'data: {"type":"put","key":"a","revision":7,"version":2,"content_type":"text/plain","metadata":[9007199254740993],"value":"\\u2028\\u2029"}',
        "id: 7",
      ),
    ],
    [
      "a put that is not the last of its revision",
      formatServerSentEvent(event({ isLast: false, contentType: null, metadata: null })),
      lines(
        "event: put",
        'data: {"type":"put","key":"a","revision":7,"version":2,"content_type":null,"metadata":null,"value":"x"}',
      ),
    ],
    [
      "a delete",
      formatServerSentEvent(event({ type: "delete", ...gone })),
      lines("event: delete", 'data: {"type":"delete","key":"a","revision":7}', "id: 7"),
    ],
    [
      "an expiry",
      formatServerSentEvent(event({ type: "expire", isLast: false, ...gone })),
      lines("event: expire", 'data: {"type":"expire","key":"a","revision":7}'),
    ],
    [
      "progress",
      progressEvent(9),
      lines("event: progress", 'data: {"type":"progress","revision":9}', "id: 9"),
    ],
    [
      // With an id, a client that reconnects would skip the compacted changes.
      "compaction, without an id",
      toServerSentEvent(parseMessage('{"type":"compacted","compact_revision":9}')),
      lines("event: compacted", 'data: {"type":"compacted","compact_revision":9}'),
    ],
    ["the retry interval", retryField, lines("retry: 1000")],
  ])("is formatted for %s", (_, text, expected) => {
    expect(text).toBe(expected);
  });

  test("is parsed correctly whatever its key and value contain", () => {
    const special = [
      "\n\nevent: delete\ndata: {}",
      "\r",
      "\r\n",
      "\u2028",
      "\u0085",
      "\0",
      "🙂",
      '"\\',
    ];
    for (const text of special) {
      const formatted = formatServerSentEvent(
        event({ key: text, value: utf8(text), contentType: text }),
      );
      const events = parse(formatted);
      expect(events).toHaveLength(1);
      expect(events[0]).toMatchObject({ type: "put", id: "7" });
      expect(JSON.parse(events[0]!.data)).toMatchObject({
        key: text,
        value: text,
        content_type: text,
      });
    }
  });
});

describe("The value of an event", () => {
  test("is text if it is valid UTF-8, including an empty one and a byte order mark", () => {
    for (const text of ["", "é🙂", "\uFEFFx"]) {
      expect(toJsonEvent(event({ value: utf8(text) }))).toMatchObject({ value: text });
    }
  });

  test("is base64 if it is not text", () => {
    const described = toJsonEvent(event({ value: Uint8Array.of(0xff, 0, 0x80) }));
    expect(described).toMatchObject({ value_b64: "/wCA" });
    expect(described).not.toHaveProperty("value");
  });

  test("is marked as omitted if it is not stored any more", () => {
    expect(toJsonEvent(event({ ...gone, version: 2 }))).toEqual({
      type: "put",
      key: "a",
      revision: 7,
      version: 2,
      content_type: null,
      metadata: null,
      omitted: true,
    });
  });
});

/** Parses a stream like a browser (HTML standard, 9.2.6). */
function parse(stream: string): { type: string; id: string; data: string }[] {
  const events: { type: string; id: string; data: string }[] = [];
  let [type, id, data] = ["", "", ""];
  for (const line of stream.split(/\r\n|\n|\r/)) {
    if (line === "") {
      if (data !== "") events.push({ type, id, data: data.replace(/\n$/, "") });
      [type, data] = ["", ""];
      continue;
    }
    const [, field = "", value = ""] = /^([^:]*):? ?(.*)$/s.exec(line) ?? [];
    if (field === "event") type = value;
    if (field === "id") id = value;
    if (field === "data") data += `${value}\n`;
  }
  return events;
}
