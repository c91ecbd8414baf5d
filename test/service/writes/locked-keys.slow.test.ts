/** The release of a lock deletes its key, so a value that is written to that key would be lost. */
import { expect, test } from "vitest";
import { withStore } from "../../structures/store.ts";

const locked = { code: "key_locked", status: 409, outcome: "not_applied" };

test("[U1] Each write to the key of a held lock is refused, and the holder keeps the lock", () =>
  withStore(async ({ kv, world }) => {
    const lock = await kv.lock("job", { ttl: "10s", holder: "7" });
    const read = { key: "job", revision: lock.token };
    for (const write of [
      () => kv.put("job", "data"),
      () => kv.put("job", "data", { idempotencyKey: "twice" }),
      () => kv.put("job", "data", { idempotencyKey: "twice" }),
      () => kv.put("job", "x".repeat(2_000_000)),
      () => kv.touch("job", { ttl: "1h" }),
      () => kv.increment("job"),
      () => kv.increment("job", 1, { max: 10 }),
      () => kv.update("job", () => "data"),
      () => kv.txn().check(read).put("job", "data").commit(),
    ])
      await expect(write()).rejects.toMatchObject(locked);
    await expect(kv.txn().put("other", "1").put("job", "data").commit()).rejects.toMatchObject({
      ...locked,
      details: { key: "job", operation: 1 },
    });
    await world.pause(15_000);
    expect([lock.signal.aborted, await kv.get("other")]).toEqual([false, null]);
    await lock.release();
    await kv.put("job", "data");
  }));

test("[U1] A write passes if its condition names the lock, and keeps the result of a failed condition", () =>
  withStore(async ({ kv, world }) => {
    const acquire = async (key: string): Promise<{ token: number; lease: string }> =>
      JSON.parse((await world.succeed("enam", "POST", `/locks/${key}?ttl=10s`)).text);
    const put = async (path: string, headers = {}): Promise<number> =>
      (await world.ask("enam", "PUT", `/keys/${path}`, { body: "done", headers })).status;
    const [x, y] = [await acquire("x"), await acquire("y")];
    expect(await put("x", { "If-None-Match": "*" })).toBe(412);
    expect(await put("x", { "If-Match": `"${y.token}"` })).toBe(412);
    for (const status of [201, 200]) expect(await put(`progress?lease=${x.lease}`)).toBe(status);
    expect(await put("x", { "If-Match": `"${x.token}"` })).toBe(200);
    await kv.txn().check({ key: "y", createRevision: y.token }).put("y", "done").commit();
    await world.pause(15_000);
    expect([await kv.get("x"), await kv.get("y")]).toEqual(["done", "done"]);
  }));

test.each([0, 15_000])(
  "[U4] A release after %i ms keeps the value that has replaced its lock",
  (ms) =>
    withStore(async ({ kv, world }) => {
      const keys = ["swapped", "updated", "fenced"];
      const locks = await Promise.all(keys.map((key) => kv.lock(key, { ttl: "10s" })));
      await kv.put("swapped", "data", { ifUnchanged: await kv.entry("swapped") });
      await kv.update("updated", () => "data", { ttl: "1h" });
      const fence = { key: "fenced", createRevision: locks[2]!.token };
      await kv.txn().check(fence).put("fenced", "data").commit();
      await world.pause(ms);
      for (const lock of locks) await lock.release();
      for (const key of keys) {
        expect(await kv.get(key)).toBe("data");
        await kv.delete(key);
        await (await kv.lock(key, { wait: 0 })).release();
      }
    }),
);

test("[U4] The release of a replaced lock does not deny the value, and its late copy frees no second holder", () =>
  withStore(async ({ kv, world }) => {
    const { token } = JSON.parse((await world.ask("enam", "POST", "/locks/job?ttl=1h")).text);
    const release = () => world.ask("enam", "DELETE", `/locks/job?token=${token}`);
    await kv.put("job", "data", { ifUnchanged: await kv.entry("job") });
    const { status, text } = await release();
    expect([status, text]).toEqual([412, expect.not.stringContaining("no value")]);
    await kv.delete("job");
    const second = await kv.lock("job", { wait: 0 });
    expect((await release()).status).toBe(412);
    await expect(kv.lock("job", { wait: 0 })).rejects.toMatchObject({ code: "lock_held" });
    await second.release();
  }));

test.each(["", "&attempt=nightly.0.1"])("An import?overwrite=true%s names the held lock", (query) =>
  withStore(async ({ kv, world }) => {
    const lock = await kv.lock("job");
    const body = ["a", "b", "job"].map((key) => `{"key":"${key}","value":"1"}\n`).join("");
    const { text } = await world.ask("enam", "POST", `/import?overwrite=true${query}`, { body });
    expect(JSON.parse(text)).toMatchObject({ ...locked, key: "job" });
    await lock.release();
  }),
);

test("Each retry of an import that has met a held lock is refused too", () =>
  withStore(async ({ kv, world }) => {
    const lock = await kv.lock("job");
    const body = ["a", "b", "c", "job"].map((key) => `{"key":"${key}","value":"1"}\n`).join("");
    for (const attempt of [1, 2, 3, 4]) {
      const path = `/import?overwrite=true&attempt=nightly.0.${attempt}`;
      const { text } = await world.ask("enam", "POST", path, { body });
      expect(JSON.parse(text)).toMatchObject(locked);
    }
    await lock.release();
  }));
