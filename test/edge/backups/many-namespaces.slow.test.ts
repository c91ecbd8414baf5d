/** Scheduled backups of more namespaces than one event can handle. */
import { afterEach, expect, test, vi } from "vitest";
import { Deadline } from "../../../src/base/deadline.ts";
import { register } from "../../../src/edge/namespaces/registry/entries.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { lifetime } from "../edge-under-test.ts";
import { Scheduled } from "./scheduled-under-test.ts";
import { Group } from "../../../src/routing/group.ts";

afterEach(() => vi.restoreAllMocks());

const count = 250;
const real = ["n000", "n150", "n249"];

/** Only the namespaces of `real` have data. The others share one deleted group, which keeps the test cheap. */
async function largeStore() {
  const store = new Scheduled();
  for (const name of [...real, "gone"]) await store.create(name);
  await store.delete("gone");
  const { env } = store.store;
  const registry = Group.open(env, systemNamespace, { context: lifetime });
  const others = Array.from({ length: count }, (_, i) => `n${String(i).padStart(3, "0")}`)
    .filter((name) => !real.includes(name))
    .map((name) => `${name}-filler`);
  await Promise.all(others.map((name) => register(registry, name, new Deadline(60_000))));
  const hooks = { onCall: (_call: string): void => {} };
  const get = env.REPLICA.get.bind(env.REPLICA);
  env.REPLICA.get = (id) => {
    hooks.onCall(String(id));
    return get(env.REPLICA.idFromName(String(id).replace(/^.*-filler/, store.nameOf("gone"))));
  };
  store.bucket.before = (call) => hooks.onCall(call);
  const errors = vi.spyOn(console, "error").mockReturnValue();
  vi.spyOn(console, "log").mockReturnValue();
  const { now } = Date;
  const clock = { aheadMs: 0 };
  vi.spyOn(Date, "now").mockImplementation(() => now() + clock.aheadMs);
  /** Runs an event, an hour after the previous one. Returns its error, or "". */
  const run = (onCall: (call: string) => void): Promise<string> => {
    clock.aheadMs += 3_600_000;
    hooks.onCall = onCall;
    return store
      .run()
      .then(() => "", String)
      .finally(() => (hooks.onCall = () => {}));
  };
  const backups = (): number[] => real.map((name) => store.backupsOf(name).length);
  return { store, run, backups, errors, clock };
}

const noSubrequests = (): never => {
  throw new Error("Too many subrequests.");
};

test("Events that cannot even examine all namespaces take turns to back up each", async () => {
  const { run, backups, errors } = await largeStore();
  for (const expected of [
    [1, 0, 0],
    [1, 1, 0],
    [1, 1, 1],
  ]) {
    let left = 250;
    const error = await run(() => --left < 0 && noSubrequests());
    expect(error).toMatch(/left out 1\d\d of 250 .*subrequests/);
    expect(backups()).toEqual(expected);
  }
  expect(errors).not.toHaveBeenCalled();
});

test("An event that runs out of time reports that once, and the next one continues", async () => {
  const { run, backups, errors, clock } = await largeStore();
  const endAt = (name: string) => (call: string) => {
    if (call.startsWith(`put ${name}`) && call.endsWith(".json")) clock.aheadMs += 14 * 60_000;
  };
  expect(await run(endAt("n000"))).toMatch(
    /^Error: [^;]* left out 150 of 250 [^;]*out of time[^;]*$/,
  );
  expect(backups()).toEqual([1, 0, 0]);
  await run(endAt("n150"));
  expect(backups()).toEqual([1, 1, 0]);
  expect(errors).not.toHaveBeenCalled();
});

test("A namespace whose backup ends each event comes after all others", async () => {
  const { store, run, backups } = await largeStore();
  const runUntilManifest = (): Promise<string> => {
    let isOver = false;
    return run((call) => {
      isOver ||= /^put n000.*Z-\d+\.json$/.test(call);
      if (isOver) noSubrequests();
    });
  };
  // The third event is the first that reaches the end.
  for (let i = 0; i < 3; i++) await runUntilManifest();
  for (const expected of [2, 3]) {
    for (const name of real) await store.put(name, "k", String(expected));
    expect(await runUntilManifest()).toMatch(/left out 1 of 250/);
    expect(backups()).toEqual([0, expected, expected]);
  }
  expect(await run(() => {})).toBe("");
  expect(backups()).toEqual([1, 3, 3]);
});

test("An interrupted backup is repeated although no event reaches the end", async () => {
  const { store, run, backups } = await largeStore();
  const key = `${store.nameOf("n150")}/2020-01-01T00-00-00Z-1/0001.ndjson.gz`;
  await store.bucket.put(key, "");
  for (let i = 0; i < 2; i++) {
    let left = 250;
    await run(() => --left < 0 && noSubrequests());
  }
  expect(backups()).toEqual([1, 1, 0]);
});

test("The error of an event names ten failed namespaces, also at a limit", async () => {
  const { store, run } = await largeStore();
  const list = store.bucket.list.bind(store.bucket);
  vi.spyOn(store.bucket, "list").mockImplementation((options) =>
    options.prefix?.startsWith("n02") === true ? Promise.resolve({}) : list(options),
  );
  const { env } = store.store;
  const registry = Group.open(env, systemNamespace, { context: lifetime });
  await register(registry, "n02a-filler", new Deadline(60_000));
  const get = env.REPLICA.get.bind(env.REPLICA);
  env.REPLICA.get = (id) =>
    get(env.REPLICA.idFromName(String(id).replace(/^n02.*-filler/, store.nameOf("n000"))));
  expect(await run((call) => call.startsWith("list n200") && noSubrequests())).toMatch(
    /left out \d+ of 251 .*; no backup of (n02.-filler,? ){10}and 1 more: see the log$/,
  );
});
