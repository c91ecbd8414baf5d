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
