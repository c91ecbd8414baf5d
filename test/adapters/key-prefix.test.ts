/** A prefix without a value does not give an adapter the keys of others. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { quorumkvStorage } from "../../src/adapters/better-auth.ts";
import KeyvQuorumKV from "../../src/adapters/keyv.ts";
import { asRedis, asUpstash } from "../../src/adapters/redis.ts";
import quorumkvDriver from "../../src/adapters/unstorage.ts";
import { QuorumKV } from "../../src/client/index.ts";

const client = new QuorumKV("http://localhost");

describe.each<[string, string, (prefix: string) => unknown]>([
  ["unstorage", "the option base", (base) => quorumkvDriver({ client, base })],
  ["Keyv", "the option base", (base) => new KeyvQuorumKV({ client, base })],
  ["Redis", "the prefix of asRedis", (prefix) => asRedis(client, prefix)],
  ["Upstash", "the prefix of asUpstash", (prefix) => asUpstash(client, prefix, {})],
  ["better-auth", "the prefix of quorumkvStorage", (prefix) => quorumkvStorage(client, prefix)],
])("The adapter for %s", (_, name, create) => {
  test.each([undefined, null])("refuses the prefix %s", (prefix) => {
    expect(() => create(prefix as never)).toThrow(`${name} must be text, not ${prefix}: pass a`);
  });

  test("accepts the empty prefix", () => {
    expect(() => create("")).not.toThrow();
  });
});

describe.each<[string, (options: object) => unknown]>([
  ["unstorage", (options) => quorumkvDriver({ client, ...options })],
  ["Keyv", (options) => new KeyvQuorumKV({ client, ...options })],
])("With a client, the adapter for %s", (_, create) => {
  beforeEach(() => void vi.spyOn(console, "warn").mockReturnValue());
  afterEach(() => void vi.restoreAllMocks());

  test.each(["prefix", "keyPrefix", "Base"])("refuses %s in place of base", (name) => {
    expect(() => create({ [name]: "a/" })).toThrow(`there is no option ${name}: use base`);
    expect(() => create({ [name]: "a/", base: "" })).not.toThrow();
  });

  test("warns that its client does not take the option namespace", () => {
    create({ base: "a/", maxStaleness: 1, namespace: "a" });
    expect(console.warn).toHaveBeenCalledExactlyOnceWith(
      expect.stringContaining("ignores the option namespace"),
    );
  });
});
