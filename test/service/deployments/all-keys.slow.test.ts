import { describe, expect, test } from "vitest";
import { quorumkvStorage } from "../../../src/adapters/better-auth.ts";
import KeyvQuorumKV from "../../../src/adapters/keyv.ts";
import quorumkvDriver from "../../../src/adapters/unstorage.ts";
import { QuorumKV } from "../../../src/client/index.ts";
import { fetchInWorld } from "../../cli/cli-in-world.ts";
import { previousRelease } from "../../support/clusters/rolling-cluster.ts";
import { Deployment } from "./releases.ts";

describe.each(["present", previousRelease] as const)("With a store of the release %s,", (build) => {
  /** Returns the number of keys that `remove` leaves of two, one of which is the lowest key. */
  async function countLeft(remove: (kv: QuorumKV) => unknown): Promise<number> {
    let left = NaN;
    await new Deployment(build).run(async ({ world }) => {
      const kv = new QuorumKV("http://store.test", { fetch: fetchInWorld(world) });
      await kv.txn().put("\0", "1").put("😀", "2").commit();
      await remove(kv);
      left = (await kv.list()).keys.length;
    });
    return left;
  }

  test("the client deletes nothing for an empty prefix", async () => {
    const advice = 'kv.deletePrefix("", { all: true })';
    const left = await countLeft(async (kv) => {
      await expect(kv.deletePrefix("")).rejects.toThrow(advice);
      await expect(kv.deletePrefix("", { all: "false" as never })).rejects.toThrow(advice);
      expect(() => kv.txn().deletePrefix("")).toThrow(advice);
    });
    expect(left).toBe(2);
  });

  test.each<[string, (kv: QuorumKV) => unknown]>([
    ["the option all", (kv) => kv.deletePrefix("", { all: true })],
    ["clear() of Keyv", (client) => new KeyvQuorumKV({ client, all: true }).clear()],
    ["clear() of unstorage", (client) => quorumkvDriver({ client, all: true }).clear()],
    ["clear() of better-auth", (kv) => quorumkvStorage(kv, "", { all: true }).clear()],
  ])("%s deletes all keys", async (_, remove) => expect(await countLeft(remove)).toBe(0));
});
