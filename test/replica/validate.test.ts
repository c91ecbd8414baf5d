/** Optional fields that an edge of an earlier release leaves out. validate.workerd.test.ts sends invalid calls to real replicas. */
import { describe, expect, test } from "vitest";
import { MalformedBody } from "../../src/protocol/codec.ts";
import { watchRequestHeader } from "../../src/protocol/replica-call.ts";
import {
  parseClientBatch,
  parseReserveRequest,
  parseWatchHeader,
} from "../../src/replica/validate.ts";

describe("takeOverFrom in a batch", () => {
  const batch = { version: 2, requests: [] };

  test("is a string, or left out", () => {
    expect(parseClientBatch({ ...batch, takeOverFrom: "1" }).takeOverFrom).toBe("1");
    expect(parseClientBatch(batch).takeOverFrom).toBeUndefined();
  });

  test.each([1, true, null, {}])("is refused if it is %j", (takeOverFrom) => {
    expect(() => parseClientBatch({ ...batch, takeOverFrom })).toThrow(MalformedBody);
  });
});

describe("lastUsedId in a reservation", () => {
  test("is a count, or left out", () => {
    expect(parseReserveRequest({ lastUsedId: 5 })).toEqual({ lastUsedId: 5 });
    expect(parseReserveRequest({}).lastUsedId).toBeUndefined();
  });

  test.each(["5", -1, 1.5, Infinity, null])("is refused if it is %o", (lastUsedId) => {
    expect(() => parseReserveRequest({ lastUsedId })).toThrow(MalformedBody);
  });
});

describe("The header of a watch", () => {
  test.each(["a", "a?b=", "QQ="])("is refused if it is %j, which is not base64", (text) => {
    const parse = () => parseWatchHeader(new Headers({ [watchRequestHeader]: text }));
    expect(parse).toThrow(MalformedBody);
    expect(parse).toThrow("must be base64");
  });
});
