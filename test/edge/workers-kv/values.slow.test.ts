import { describe, expect, test, vi } from "vitest";
import { Problem } from "../../../src/base/problem.ts";
import { toErrorResponse } from "../../../src/edge/workers-kv/errors.ts";
import { onRealStores, startMs } from "../store-under-test.ts";
import { envelopeIn, errorIn, KvUnderTest, longBody, resultIn } from "./kv-under-test.ts";

onRealStores();

const encode = encodeURIComponent;
const startSeconds = startMs / 1000;

/** Builds a form as clients send it. */
function formOf(fields: Readonly<Record<string, string | Uint8Array>>): FormData {
  const form = new FormData();
  for (const [name, value] of Object.entries(fields)) {
    form.append(name, typeof value === "string" ? value : new Blob([value]));
  }
  return form;
}

describe("A value", () => {
  test.each(["a", "a/b", "a//b", "é%2F🙂", "with space + plus", "?#&=", "..."])(
    "of the key %j is readable through both APIs",
    async (key) => {
      const kv = new KvUnderTest();
      const bytes = Uint8Array.from([0, 255, 13, 10]);
      expect(
        await resultIn(await kv.send("PUT", `/values/${encode(key)}`, { body: bytes })),
      ).toEqual({});
      const read = await kv.send("GET", `/values/${encode(key)}`);
      expect(new Uint8Array(await read.arrayBuffer())).toEqual(bytes);
      expect(Object.fromEntries(read.headers)).toMatchObject({
        "content-type": "application/octet-stream",
        "content-length": "4",
        "x-content-type-options": "nosniff",
      });
      const native = await kv.native("GET", `/keys/${encode(key)}`);
      expect(new Uint8Array(await native.arrayBuffer())).toEqual(bytes);
      await kv.native("PUT", `/keys/${encode(key)}`, "native");
      expect(await (await kv.send("GET", `/values/${encode(key)}`)).text()).toBe("native");
      expect(await resultIn(await kv.send("DELETE", `/values/${encode(key)}`))).toEqual({});
      expect((await kv.native("GET", `/keys/${encode(key)}`)).status).toBe(404);
    },
  );

  test.each([0, 1, 1024 * 1024 + 1, 3_000_000])(
    "of %i bytes keeps its bytes, sent raw or in a form",
    async (size) => {
      const kv = new KvUnderTest();
      const value = Uint8Array.from({ length: size }, (_, i) => (i * 7) % 256);
      for (const body of [value, formOf({ value })]) {
        await resultIn(await kv.send("PUT", "/values/a", { body }));
        const read = await kv.send("GET", "/values/a");
        expect(read.headers.get("Content-Length")).toBe(String(size));
        expect(Buffer.compare(Buffer.from(await read.arrayBuffer()), value)).toBe(0);
        await resultIn(await kv.send("DELETE", "/values/a"));
      }
    },
  );

  test("of more than 25 MiB is refused", async () => {
    const kv = new KvUnderTest();
    const body = new Uint8Array(25 * 1024 * 1024 + 1);
    const error = await errorIn(await kv.send("PUT", "/values/a", { body }));
    expect(error).toMatchObject({ status: 413, code: 10_024, outcome: "not_applied" });
  });

  test("that is missing has the error of Workers KV", async () => {
    const kv = new KvUnderTest();
    for (const path of ["/values/a", "/metadata/a"]) {
      const error = await errorIn(await kv.send("GET", path));
      expect(error).toMatchObject({ status: 404, code: 10_009, message: "get: 'key not found'" });
    }
    expect(await resultIn(await kv.send("DELETE", "/values/a"))).toEqual({});
  });
});

describe("Metadata", () => {
  test.each([
    ['{"by":"ann","n":[1,null]}'],
    ['"text"'],
    ["0"],
    ['{"id":12345678901234567890,"price":1.10}'],
    ['{"name":"Zoë 🙂"}'],
  ])("%s is readable through both APIs", async (metadata) => {
    const kv = new KvUnderTest();
    await resultIn(await kv.send("PUT", "/values/a", { body: formOf({ metadata, value: "1" }) }));
    expect(await (await kv.send("GET", "/metadata/a")).text()).toContain(`"result":${metadata}}`);
    expect(await (await kv.send("GET", "/keys")).text()).toContain(`"metadata":${metadata}}`);
    const header = (await kv.native("GET", "/keys/a")).headers.get("KV-Metadata")!;
    expect(JSON.parse(header)).toEqual(JSON.parse(metadata));
    await kv.native("PUT", "/keys/b", "2", { "KV-Metadata": header });
    expect(await resultIn(await kv.send("GET", "/metadata/b"))).toEqual(JSON.parse(metadata));
  });

  test("is null for a value without any, and removed by the next put", async () => {
    const kv = new KvUnderTest();
    const empty = ["", "null"].map((metadata) => formOf({ value: "1", metadata }));
    for (const body of ["1", formOf({ value: "1" }), ...empty]) {
      await resultIn(
        await kv.send("PUT", "/values/a", { body: formOf({ value: "0", metadata: "1" }) }),
      );
      await resultIn(await kv.send("PUT", "/values/a", { body }));
      expect(await resultIn(await kv.send("GET", "/metadata/a"))).toBeNull();
      expect(await resultIn(await kv.send("GET", "/keys"))).toEqual([{ name: "a" }]);
    }
  });

  test.each([
    [{ value: "1", metadata: "{" }, 400, 10_047],
    [{ value: "1", metadata: JSON.stringify("x".repeat(1023)) }, 413, 10_024],
    [{ value: "1", metadata: " ".repeat(20_000) }, 413, 10_024],
    [{ metadata: "1" }, 400, 10_012],
    [{ value: "1", "metadata[by]": "ann" }, 400, 10_029],
  ])("of the form %j is refused with %i %i", async (fields, status, code) => {
    const kv = new KvUnderTest();
    const error = await errorIn(await kv.send("PUT", "/values/a", { body: formOf(fields) }));
    expect(error).toMatchObject({ status, code, outcome: "not_applied" });
    expect((await kv.send("GET", "/values/a")).status).toBe(404);
  });
});

describe("The expiry of a value", () => {
  test.each([
    ["expiration_ttl=1", 1],
    ["expiration_ttl=60", 60],
    [`expiration=${startSeconds + 90}`, 90],
    [`expiration=${startSeconds + 90}&expiration_ttl=60`, 60],
  ])("%s is %i s later", async (query, seconds) => {
    const kv = new KvUnderTest();
    await resultIn(await kv.send("PUT", `/values/a?${query}`, { body: "1" }));
    const expiration = startSeconds + seconds;
    expect((await kv.send("GET", "/values/a")).headers.get("expiration")).toBe(String(expiration));
    expect(await resultIn(await kv.send("GET", "/keys"))).toEqual([{ name: "a", expiration }]);
    expect((await kv.native("GET", "/keys/a")).headers.get("KV-Expires")).toBe(String(expiration));
    vi.setSystemTime(startMs + seconds * 1000);
    expect((await kv.send("GET", "/values/a")).status).toBe(404);
  });

  test("is in the future as long as the value exists", async () => {
    const kv = new KvUnderTest();
    vi.setSystemTime(startMs + 900);
    await kv.native("PUT", "/keys/a?ttl=1s", "1");
    vi.setSystemTime(startMs + 1800);
    const [{ expiration }] = await resultIn<[{ expiration: number }]>(
      await kv.send("GET", "/keys"),
    );
    expect(expiration).toBe(startSeconds + 2);
  });

  test.each([
    ["expiration_ttl=0", 10_034, "expiration_ttl must be from 1 s"],
    ["expiration_ttl=x", 10_034, "expiration_ttl must be from 1 s"],
    ["expiration=3600", 10_033, "expiration must be a Unix time"],
    ["expiration=1e10", 10_033, "expiration must be a Unix time"],
  ])("%s is refused with %i", async (query, code, reason) => {
    const kv = new KvUnderTest();
    const error = await errorIn(await kv.send("PUT", `/values/a?${query}`, { body: "1" }));
    expect(error).toMatchObject({ status: 400, code, outcome: "not_applied" });
    expect(error.message).toContain(reason);
  });

  test.each([
    ["alone", `/values/a?expiration=${startSeconds - 1}`, "2"],
    ["in bulk", "/bulk", JSON.stringify([{ key: "a", value: "2", expiration: startSeconds - 1 }])],
  ])("that has passed on the way of a put %s leaves the key absent", async (_, path, body) => {
    const kv = new KvUnderTest();
    await kv.send("PUT", "/values/a", { body: "1" });
    expect((await kv.send("PUT", path, { body })).status).toBe(200);
    expect((await kv.send("GET", "/values/a")).status).toBe(404);
  });
});

describe("A list of keys", () => {
  const names = ["a", "b/1", "b/2", "b/3", "c"];
  async function filled(): Promise<KvUnderTest> {
    const kv = new KvUnderTest();
    for (const name of names) await kv.native("PUT", `/keys/${encode(name)}`, "1");
    return kv;
  }

  test("has all keys of the prefix, page by page", async () => {
    const kv = await filled();
    for (const [prefix, expected] of [
      ["", names],
      ["b/", names.slice(1, 4)],
      ["none", []],
    ] as const) {
      const found: string[] = [];
      let cursor = "";
      do {
        const path = `/keys?prefix=${encode(prefix)}&limit=2&cursor=${cursor}`;
        const { result, result_info: info } = await envelopeIn<{ name: string }[]>(
          await kv.send("GET", path),
        );
        cursor = info!["cursor"] as string;
        // Some versions of Cloudflare's SDK look for the second one.
        expect(info).toEqual({ count: result.length, cursor, cursors: { after: cursor } });
        found.push(...result.map(({ name }) => name));
      } while (cursor !== "");
      expect(found).toEqual(expected);
    }
  });

  test("is empty for a namespace that does not exist, which stays so", async () => {
    const kv = new KvUnderTest();
    expect(await envelopeIn(await kv.send("GET", "/keys"))).toMatchObject({
      result: [],
      result_info: { count: 0, cursor: "" },
    });
    expect(kv.store.stores.size).toBe(0);
  });

  test.each([
    ["limit=0", 400, 10_028],
    ["limit=1001", 400, 10_028],
    ["cursor=x", 400, 10_041],
    [`prefix=${"x".repeat(2049)}`, 414, 10_030],
  ])("with %s is refused with %i %i", async (query, status, code) => {
    const kv = new KvUnderTest();
    expect(await errorIn(await kv.send("GET", `/keys?${query}`))).toMatchObject({ status, code });
  });
});

test.each([
  ["GET", "/_/values/a", 400, 10_011],
  ["GET", "/a/values/", 400, 10_042],
  ["GET", "/a/values", 400, 10_042],
  ["GET", "/a/values/a%2F..%2Fb", 400, 10_042],
  ["GET", "/a/values/%ff", 400, 10_042],
  ["PUT", `/a/values/${"x".repeat(2049)}`, 414, 10_030],
  ["POST", "/a/values/a", 405, 10_025],
  ["HEAD", "/a/values/a", 405, 10_025],
  ["GET", "/a/other", 404, 10_025],
])("%s %s has the error %i %i", async (method, path, status, code) => {
  const response = await new KvUnderTest().fetch(method, path);
  if (method === "HEAD") expect(response.status).toBe(status);
  else expect(await errorIn(response)).toMatchObject({ status, code, outcome: "not_applied" });
});

test("A write with a condition is refused, since Workers KV has none", async () => {
  const kv = new KvUnderTest();
  const headers = { "If-Match": '"1"' };
  const error = await errorIn(await kv.send("PUT", "/values/a", { body: "1", headers }));
  expect(error).toMatchObject({ status: 400, code: 10_029 });
});

test("A fault has the code of a service that is unavailable, and a time to wait", async () => {
  const response = toErrorResponse(new Problem("no_leader", "no leader was found"), {});
  expect(response.headers.get("Retry-After")).toBe("1");
  const error = { status: 503, code: 10_001, message: "no leader was found" };
  expect(await errorIn(response)).toEqual({ ...error, outcome: "not_applied" });
});

const formType = { "Content-Type": "multipart/form-data; boundary=b" };
const fieldOf = (name: string): string =>
  `--b\r\nContent-Disposition: form-data; name="${name}"\r\n\r\n`;

test.each([
  ["PUT", "/values/a?expiration_ttl=0", "", {}, 10_034],
  ["PUT", "/values/a%2F..", "", {}, 10_042],
  ["POST", "/values/a", "", {}, 10_025],
  ["PUT", "/values/a", `${fieldOf("metadata[by]")}1\r\n${fieldOf("value")}`, formType, 10_029],
  ["PUT", "/values/a", "--b\r\n\r\n", formType, 10_029],
  ["PUT", "/bulk", "[{}, ", {}, 10_029],
])(
  "%s %s with %j is read to its end before an error",
  async (method, path, start, headers, code) => {
    const sent = longBody(start);
    const error = await errorIn(await new KvUnderTest().send(method, path, { ...sent, headers }));
    expect(error.code).toBe(code);
    expect(sent.isRead).toBe(true);
  },
);
