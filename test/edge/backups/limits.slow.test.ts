/** Scheduled backups at the limits of their event. */
import { afterEach, expect, test, vi } from "vitest";
import { BackupRunner } from "../../../src/edge/backups/run.ts";
import { runScheduledBackups } from "../../../src/edge/backups/scheduled.ts";
import { Problem } from "../../../src/base/problem.ts";
import { lifetime } from "../edge-under-test.ts";
import { smallLimits } from "./backups-under-test.ts";
import { Scheduled } from "./scheduled-under-test.ts";

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
});

const names = ["a", "b", "c", "d", "e", "f", "g", "h"];

/** A store whose calls to objects and to the bucket fail after `left` of them. */
async function limitedStore(message: string) {
  const store = new Scheduled();
  for (const name of names) await store.create(name);
  const calls = { left: Infinity };
  const count = (): void => {
    if (--calls.left < 0) throw new Error(message);
  };
  const { REPLICA } = store.store.env;
  const get = REPLICA.get.bind(REPLICA);
  REPLICA.get = (id) => {
    count();
    return get(id);
  };
  store.bucket.before = count;
  const errors = vi.spyOn(console, "error").mockReturnValue();
  vi.spyOn(console, "log").mockReturnValue();
  const leftOut = (): number => names.filter((name) => store.backupsOf(name).length === 0).length;
  return { store, calls, errors, leftOut };
}

test.each([5, 31, 37, 43, 60])(
  "With %i subrequests, one error names the number of namespaces left out and the setting",
  async (left) => {
    const { store, calls, errors, leftOut } = await limitedStore("Too many subrequests.");
    calls.left = left;
    const error = await store.run().catch(String);
    expect(error).toMatch(RegExp(`left out ${leftOut()} of 8 .*subrequests.*\\[limits\\]`));
    expect(errors).not.toHaveBeenCalled();
    expect(calls.left).toBeGreaterThan(-20);
    calls.left = Infinity;
    vi.spyOn(Date, "now").mockReturnValue(Date.now() + 1000);
    await store.run();
    expect(leftOut()).toBe(0);
  },
);

test("A limit of the account ends the event too", async () => {
  const message = "Exceeded the account's spending cap for Durable Objects";
  const { store, calls, errors } = await limitedStore(message);
  store.bucket.before = () => {};
  calls.left = 3;
  await expect(store.run()).rejects.toThrow(RegExp(`left out 8 of 8 .*${message}`));
  expect(errors).not.toHaveBeenCalled();
});

test("With separate Workers, the event ends only if a limit stops a group", async () => {
  const message = "Exceeded the account's spending cap for Durable Objects";
  const { store, leftOut } = await limitedStore(message);
  const env = {
    ...store.store.env,
    REPLICA_URLS: '{"1":"https://1.example","2":"https://2.example","3":"https://3.example"}',
    REPLICA_SECRET: "s".repeat(40),
  };
  const { REPLICA } = env;
  let isLimited = (_url: string): boolean => false;
  vi.stubGlobal("fetch", async (url: string, init: RequestInit) => {
    if (isLimited(url)) throw new Error(message);
    const [, name, path] = /\/([^/]+\/\d+)(\/.*)$/.exec(url)!;
    return REPLICA.get(REPLICA.idFromName(name!)).fetch(`https://replica${path}`, init);
  });
  const run = (): Promise<void> => runScheduledBackups(env, lifetime, smallLimits);
  store.bucket.before = () => {};
  isLimited = (url) => url.includes("scheduled");
  await expect(run()).rejects.toThrow(RegExp(`left out 8 of 8 .*${message}`));

  // Another invocation quotes the limit of the follower from which it has read the next part.
  isLimited = () => false;
  vi.spyOn(BackupRunner.prototype, "begin").mockRejectedValueOnce(
    new Problem("unavailable", message),
  );
  await run();
  expect(leftOut()).toBe(0);
});
