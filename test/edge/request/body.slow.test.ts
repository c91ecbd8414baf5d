import { describe, expect, test } from "vitest";
import {
  maxContentTypeBytes,
  maxLargeValueBytes,
  maxValueBytes,
} from "../../../src/protocol/limits.ts";
import { EdgeUnderTest, gist, problemIn } from "../edge-under-test.ts";
import { discardBody } from "../../../src/edge/request/body.ts";
import { inVirtualTime } from "../virtual-time.ts";
import { StoreUnderTest, lineOf, onRealStores } from "../store-under-test.ts";

onRealStores();

/** A body that is generated while it is read, and counts the bytes read. */
class Upload {
  pulledBytes = 0;
  isCancelled = false;
  readonly stream: ReadableStream<Uint8Array>;

  constructor(
    totalBytes: number,
    { chunkBytes = 64 * 1024, breaksAt = Number.POSITIVE_INFINITY } = {},
  ) {
    this.stream = new ReadableStream<Uint8Array>(
      {
        pull: (controller) => {
          if (this.pulledBytes >= breaksAt) {
            controller.error(new Error("Network connection lost."));
          } else if (this.pulledBytes >= totalBytes) {
            controller.close();
          } else {
            const size = Math.min(chunkBytes, totalBytes - this.pulledBytes);
            this.pulledBytes += size;
            controller.enqueue(new Uint8Array(size).fill(7));
          }
        },
        cancel: () => {
          this.isCancelled = true;
        },
      },
      { highWaterMark: 0 },
    );
  }

  put(
    edge: EdgeUnderTest | StoreUnderTest,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<Response> {
    const init = { body: this.stream, headers, duplex: "half" };
    return edge.send("PUT", "/keys/big", init);
  }
}

const lengths = { announced: true, streamed: false };

describe.each(Object.entries(lengths))("a value whose length is %s", (_, isAnnounced) => {
  const headersFor = (size: number): Readonly<Record<string, string>> =>
    isAnnounced ? { "Content-Length": String(size) } : {};

  test("may have 1 MiB in one part", async () => {
    const edge = EdgeUnderTest.withLeader();
    const response = await new Upload(maxValueBytes).put(edge, headersFor(maxValueBytes));
    expect(response.status).toBe(201);
    const got = await edge.get("big");
    expect(got.headers.get("Content-Length")).toBe("1048576");
    expect(new Uint8Array(await got.arrayBuffer())).toEqual(new Uint8Array(maxValueBytes).fill(7));
  });

  test.each([maxValueBytes - 1, maxValueBytes + 1, 3 * maxValueBytes, maxLargeValueBytes])(
    "may have %d bytes in several parts",
    async (size) => {
      const store = new StoreUnderTest();
      expect((await new Upload(size).put(store, headersFor(size))).status).toBe(201);
      const got = await store.get("big");
      expect(got.headers.get("Content-Length")).toBe(String(size));
      const bytes = Buffer.from(await got.arrayBuffer());
      expect(bytes.equals(Buffer.alloc(size, 7))).toBe(true);
      expect(await store.revision()).toBe(1);
    },
  );

  test("must not exceed 25 MiB", async () => {
    const store = new StoreUnderTest();
    const size = maxLargeValueBytes + 1;
    const problem = await problemIn(await new Upload(size).put(store, headersFor(size)));
    expect(problem).toMatchObject({ status: 413, code: "value_too_large", outcome: "not_applied" });
    expect(await store.revision()).toBe(0);
  });
});

test("a value is not read if its announced length is far too large", async () => {
  const edge = EdgeUnderTest.withLeader();
  const upload = new Upload(Number.POSITIVE_INFINITY);
  const response = await upload.put(edge, { "Content-Length": "99999999999" });
  expect(response.status).toBe(413);
  expect(upload).toMatchObject({ pulledBytes: 0, isCancelled: false });
});

test("a value that is slightly too large is read, so that its sender sees the response", async () => {
  const store = new StoreUnderTest();
  const size = 2 * maxLargeValueBytes;
  for (const headers of [{}, { "Content-Length": String(size) }]) {
    const upload = new Upload(size);
    expect(await lineOf(await upload.put(store, headers))).toBe("413 value_too_large");
    expect(upload).toMatchObject({ pulledBytes: size, isCancelled: false });
  }
});

test("an endless value is not read completely", async () => {
  const upload = new Upload(Number.POSITIVE_INFINITY);
  expect((await upload.put(new StoreUnderTest())).status).toBe(413);
  expect(upload.isCancelled).toBe(true);
  expect(upload.pulledBytes).toBeLessThanOrEqual(2 * maxLargeValueBytes + 64 * 1024);
});

// Many clients read a response only after they have sent the whole body.
test.each([
  ["/keys/%ff", {}],
  ["/keys/a?timeout=0", {}],
  ["/keys/a", { "If-Match": "x" }],
  ["/keys/a?ttl=0", {}],
  ["/keys/a", { "KV-Metadata": "{" }],
])(
  "a request with another error is not sent to a replica, but read to its end: %s",
  async (path, headers) => {
    const upload = new Upload(10);
    const init = { body: upload.stream, headers, duplex: "half" } as RequestInit;
    const edge = EdgeUnderTest.withLeader();
    expect((await edge.send("PUT", path, init)).status).toBe(400);
    expect(upload).toMatchObject({ pulledBytes: 10, isCancelled: false });
    expect(edge.group.calls).toEqual([]);
  },
);

test("the limit also applies to a value that exceeds its announced length", async () => {
  const upload = new Upload(maxLargeValueBytes + 1);
  const response = await upload.put(new StoreUnderTest(), { "Content-Length": "1" });
  expect(await lineOf(response)).toBe("413 value_too_large");
});

test.each([0, 10, 2_000_000])(
  "a body of %d bytes that is shorter than announced is refused",
  async (size) => {
    const store = new StoreUnderTest();
    const response = await new Upload(size).put(store, { "Content-Length": String(size + 1) });
    expect(await lineOf(response)).toBe("400 bad_body");
    expect((await store.get("big")).status).toBe(404);
  },
);

test("JSON may be shorter than announced, as after a proxy has rewritten it", async () => {
  const init = {
    body: '{"then":[{"op":"increment","key":"n"}]}',
    headers: { "Content-Length": "99" },
  };
  expect((await new StoreUnderTest().send("POST", "/txn", init)).status).toBe(200);
});

test("a single chunk beyond the limit is rejected", async () => {
  const upload = new Upload(3 * maxLargeValueBytes, { chunkBytes: 3 * maxLargeValueBytes });
  expect((await upload.put(new StoreUnderTest())).status).toBe(413);
});

test("a value in chunks of one byte is assembled", async () => {
  const edge = EdgeUnderTest.withLeader();
  expect((await new Upload(3000, { chunkBytes: 1 }).put(edge)).status).toBe(201);
  expect((await edge.get("big")).headers.get("Content-Length")).toBe("3000");
});

test("an interrupted large upload does not change the key", async () => {
  const store = new StoreUnderTest();
  await store.put("big", "old");
  const upload = new Upload(5 * maxValueBytes, { breaksAt: 3 * maxValueBytes });
  expect(await lineOf(await upload.put(store))).toBe("400 bad_body");
  expect(await store.valueOf("big")).toBe("old");
  expect(await store.revision()).toBe(1);
});

test.each([0, 64 * 1024])(
  "an upload interrupted after %d bytes changes nothing",
  async (breaksAt) => {
    const edge = EdgeUnderTest.withLeader();
    const response = await new Upload(200_000, { breaksAt }).put(edge);
    expect(await gist(response)).toBe("400 bad_body not_applied");
    expect(edge.group.calls).toEqual([]);
  },
);

test.each([
  ["waits for the end of a slow one", { "Content-Length": "3" }, 9000],
  ["ends after 5 s if its length is unknown", {}, 5000],
])("the rest of an upload that is discarded: %s", async (_, headers, expectedMs) => {
  const { tookMs } = await inVirtualTime(() => {
    const parts = [1, 2, 3].values();
    const pull = async (controller: ReadableStreamDefaultController): Promise<void> => {
      const part = parts.next();
      if (part.done) return controller.close();
      await new Promise((resolve) => setTimeout(resolve, 3000));
      controller.enqueue(Uint8Array.of(part.value));
    };
    const body = new ReadableStream({ pull }, { highWaterMark: 0 });
    const init = { method: "PUT", body, headers, duplex: "half" } as RequestInit;
    return discardBody(new Request("https://kv/", init));
  });
  expect(tookMs).toBe(expectedMs);
});

describe("a content type", () => {
  const ofLength = (bytes: number): string => `text/plain; x=${"y".repeat(bytes - 14)}`;

  test("may have 256 bytes", async () => {
    const edge = EdgeUnderTest.withLeader();
    const contentType = ofLength(maxContentTypeBytes);
    await edge.put("a", "x", { "Content-Type": contentType });
    expect((await edge.get("a")).headers.get("Content-Type")).toBe(contentType);
  });

  test("must not have 257 bytes, and the value is then not stored", async () => {
    const edge = EdgeUnderTest.withLeader();
    const upload = new Upload(10);
    const response = await upload.put(edge, { "Content-Type": ofLength(257) });
    expect(await gist(response)).toBe("400 bad_content_type not_applied");
    expect(edge.group.calls).toEqual([]);
  });

  test("must be ASCII, since other bytes would not be returned unchanged", async () => {
    const edge = EdgeUnderTest.withLeader();
    const response = await edge.put("a", "x", { "Content-Type": "text/é" });
    expect(await gist(response)).toBe("400 bad_content_type not_applied");
  });

  test("is ignored by a delete", async () => {
    const edge = EdgeUnderTest.withLeader();
    const init = { headers: { "Content-Type": ofLength(1000) } };
    expect((await edge.send("DELETE", "/keys/a", init)).status).toBe(204);
  });
});
