/** The advice in errors, which must suit users of the client. */
import { expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { errorPage } from "../support/clients/error-page.ts";
import { ClientUnderTest } from "./client-under-test.ts";

test("The error for a held lock shows the option of the client", async () => {
  const { kv } = new ClientUnderTest();
  await using lock = await kv.lock("job");
  await expect(kv.lock("job", { wait: 0 })).rejects.toMatchObject({
    code: "lock_held",
    revision: lock.token,
    message: expect.stringMatching(/^the lock is held by another client.* like { wait: "60s" }$/),
    stack: expect.not.stringContaining("wait=60s"),
  });
});

const times = (count, add) => (kv) => {
  const txn = kv.txn();
  for (let i = 0; i < count; i++) add(txn, `flags/${i}`);
  return txn.commit();
};

test.each([
  [
    'max of increment("quota"): must be of type number, not NaN',
    (kv) => kv.increment("quota", 1, { max: NaN }),
  ],
  [
    'by of increment("b"): must be of type int, not 1.5',
    (kv) => kv.txn().get("a").otherwise().get("a").increment("b", 1.5).commit(),
  ],
  [
    'contentType of append("log/"): must be printable ASCII characters, not "é"',
    (kv) => kv.append("log/", "1", { contentType: "é" }),
  ],
  [
    'createRevision.gt of check("a"): must be of type int, not 1.5',
    (kv) =>
      kv
        .txn()
        .check({ key: "a", createRevision: { gt: 1.5 } })
        .commit(),
  ],
  ["key of put(5): must be of type string, not 5", (kv) => kv.txn().put(5, "").commit()],
  [
    "a transaction can have at most 128 operations, not 300: split it, or store the data as one value",
    times(300, (txn, key) => txn.put(key, "on")),
  ],
  [
    "a transaction can have at most 128 conditions, not 129: split it, or store the data as one value",
    times(129, (txn, key) => txn.check({ key, exists: true })),
  ],
  [
    "maxStaleness requires consistency=bounded, not any",
    (kv) => kv.get("a", { consistency: "any", maxStaleness: 1 }),
  ],
  [
    expect.stringMatching(/^idempotencyKey must be 1 to 255 .* not "max_staleness/),
    (kv) => kv.put("a", "", { idempotencyKey: "max_staleness".repeat(99) }),
  ],
  [
    expect.stringMatching(/^pageSize must be from 1 to 1000/),
    (kv) => kv.keys({ pageSize: 0 }).next(),
  ],
])("An error names the caller's argument: %s", async (message, call) => {
  await expect(call(new ClientUnderTest().kv)).rejects.toMatchObject({ message, status: 400 });
});

test("An infinite bound of a counter is no bound", async () => {
  const { kv } = new ClientUnderTest();
  expect(await kv.increment("a", 2, { min: -Infinity, max: Infinity })).toBe(2);
  await expect(kv.increment("a", 2, { max: -Infinity })).rejects.toThrow("not -Infinity");
});

const hint = "; does the URL lack a base path, like /kv?";

test.each([
  ["http://shop.test", 404, "Not found", hint],
  ["http://shop.test", 200, "<html>", hint],
  ["http://shop.test", 404, '{"code":"NOT_FOUND"}', hint],
  ["http://shop.test", 200, '{"namespace":"a"}', "; does a proxy replace KV-* or Server-Timing?"],
  ["http://shop.test", 502, "Bad gateway", ""],
])("A foreign response of %s with status %i names the URL", async (url, status, text, advice) => {
  const fetch = async () => new Response(text, { status });
  await expect(new QuorumKV(url, { fetch, retryMs: 0 }).get("a")).rejects.toMatchObject({
    code: "bad_response",
    message: `the response is not from a quorumkv store: ${status} ${text} (from http://shop.test)${advice}`,
  });
});

test.each([
  [503, "Worker exceeded resource limits | shop.test | Cloudflare"],
  [500, "Worker threw exception | shop.test | Cloudflare"],
  [403, "Attention Required! | Cloudflare"],
  [403, "Just a moment..."],
  [403, "\n  Access\n  denied\n", "Access denied"],
  [500, "a\u001b[2J\u202eb $& &lt;", "a [2J b $& &lt;"],
  [500, "x".repeat(300), "x".repeat(200)],
])(
  "The error for a page with status %i names its title (%#)",
  async (status, title, shown = title) => {
    const fetch = async () => errorPage(status, title);
    const kv = new QuorumKV("https://shop.test/kv", { fetch, retryMs: 0 });
    await expect(kv.get("a")).rejects.toMatchObject({
      code: "bad_response",
      message: `the response is not from a quorumkv store: ${status} ${shown} (from https://shop.test/kv)`,
    });
  },
);

test.each([
  "http://ann:secret@shop.test",
  "http://:secret/@shop.test",
  "redis://:secret@shop.test",
  "ann:secret@shop.test",
  "http://shop.test?token=secret",
  "http://shop.test#secret",
])("The URL %s is refused without showing its secret", (url) => {
  expect(() => new QuorumKV(url)).toThrow(
    expect.objectContaining({
      code: "bad_url",
      outcome: "not_applied",
      stack: expect.not.stringContaining("secret"),
    }),
  );
});
