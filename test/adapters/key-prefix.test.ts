/** A prefix without a value does not let an adapter delete the keys of others. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { quorumkvStorage } from "../../src/adapters/better-auth.ts";
import KeyvQuorumKV from "../../src/adapters/keyv.ts";
import { asRedis, asUpstash } from "../../src/adapters/redis.ts";
import quorumkvDriver from "../../src/adapters/unstorage.ts";
import { QuorumKV } from "../../src/client/index.ts";

const client = new QuorumKV("http://localhost");

beforeEach(() => void vi.spyOn(console, "warn").mockReturnValue());
afterEach(() => void vi.restoreAllMocks());

describe.each<[string, string, (prefix: string) => unknown]>([
  ["unstorage", "the option base of the driver", (base) => quorumkvDriver({ client, base })],
  ["Keyv", "the option base of KeyvQuorumKV", (base) => new KeyvQuorumKV({ client, base })],
  ["Redis", "the prefix of asRedis", (prefix) => asRedis(client, prefix)],
  ["Upstash", "the prefix of asUpstash", (prefix) => asUpstash(client, prefix, {})],
  ["better-auth", "the prefix of quorumkvStorage", (prefix) => quorumkvStorage(client, prefix)],
])("The adapter for %s", (_, name, create) => {
  test("refuses a prefix that is no text", () => {
    expect(() => create(5 as never)).toThrow(`${name} must be text, not 5: pass a`);
  });

  test("warns of the prefix undefined", () => {
    create(undefined as never);
    expect(console.warn).toHaveBeenCalledWith(expect.stringContaining(`${name} is undefined`));
  });

  test("accepts the empty prefix", () => {
    expect(() => create("")).not.toThrow();
  });
});

describe.each<[string, (options: object) => { clear(): Promise<void> }]>([
  ["unstorage", (options) => quorumkvDriver({ client, ...options })],
  ["Keyv", (options) => new KeyvQuorumKV({ client, ...options })],
])("With a client, the adapter for %s", (_, create) => {
  test.each(["prefix", "keyPrefix", "Base"])("refuses %s in place of base", (name) => {
    expect(() => create({ [name]: "a/" })).toThrow(`there is no option ${name}: use base`);
    expect(() => create({ [name]: "a/", base: "" })).not.toThrow();
  });

  test("accepts other options that end with prefix", () => {
    expect(() => create({ useKeyPrefix: false, prefix: undefined, keyPrefix: "" })).not.toThrow();
  });

  test.each([undefined, null])("does not clear all keys with the base %s", async (base) => {
    const deletePrefix = vi.spyOn(client, "deletePrefix").mockResolvedValue(0);
    await expect(create({ base }).clear()).rejects.toThrow("would delete all keys");
    expect(deletePrefix).not.toHaveBeenCalled();
    for (const options of [{}, { base: "" }]) await create(options).clear();
    expect(deletePrefix.mock.calls).toEqual([[""], [""]]);
  });

  test("warns that its client does not take the option namespace", () => {
    create({ base: "a/", maxStaleness: 1, namespace: "a" });
    expect(console.warn).toHaveBeenCalledExactlyOnceWith(
      expect.stringContaining("ignores the option namespace"),
    );
  });
});

test("The prefix undefined stands for the default", async () => {
  const deletePrefix = vi.spyOn(client, "deletePrefix").mockResolvedValue(0);
  await quorumkvStorage(client, undefined).clear();
  await Object.assign(new KeyvQuorumKV({ client, base: undefined as never }), {
    namespace: "a",
  }).clear();
  expect(deletePrefix.mock.calls).toEqual([["auth/"], ["a:"]]);
});
