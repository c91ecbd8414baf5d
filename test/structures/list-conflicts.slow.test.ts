/** Which concurrent writes conflict with a list or count in a transaction. */
import { expect, test } from "vitest";
import { z } from "zod";
import { collection, transact, type Tx } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { codeOf, withStore } from "./store.ts";
import { add, attemptsOf, ids, join, Member, members, notes, players, red } from "./teams.ts";

test.each(["existing", "new", "deleted"])(
  "Five of twelve join a team, in a namespace that is %s",
  (kind) =>
    withStore(async (store) => {
      const kv = store.open({ namespace: kind === "new" ? "fresh" : "shop" });
      if (kind === "existing") await add(kv, "first", 0, "blue");
      if (kind === "deleted") await store.world.succeed("enam", "DELETE", "?confirm=shop");
      await Promise.all(ids(12).map((id) => transact(kv, join(id))));
      expect(await members(kv).count(red)).toBe(5);
      expect((await store.world.succeed("enam", "GET", "/v1/ns")).text).toContain(
        kind === "new" ? "fresh" : "shop",
      );
    }),
);

test("A team is deleted only without members", () =>
  withStore(async ({ kv, world }) => {
    for (let lagMs = 0; lagMs < 1000; lagMs += 100) {
      const team = `t${lagMs}`;
      await kv.put(team, "open");
      const joining = transact(kv, async (tx) => (await tx.get(team)) && add(tx, team, 0, team));
      await world.pause(lagMs);
      await transact(kv, async (tx) => {
        if ((await members(tx).count({ index: "team", where: team })) === 0) tx.delete(team);
      });
      expect((await joining) === null).toBe((await kv.get(team)) === null);
    }
  }));

test("Jobs that share a commit keep the limit", () =>
  withStore(async ({ kv }) => {
    await add(kv, "first", 0, "blue");
    const jobs = queue("joins", z.string())(kv);
    for (const id of ids(12)) await jobs.enqueue(id);
    expect((await jobs.drain(({ data }) => join(data), { concurrency: 12 })).done).toBe(12);
    expect(await members(kv).count(red)).toBe(5);
  }));

test("Only a write into the part that was read is a conflict", () =>
  withStore(async ({ kv }) => {
    for (const rank of [10, 20, 30]) await add(kv, `m${rank}`, rank);
    const last = (tx: Tx) => members(tx).list({ ...red, to: 25, reverse: true, limit: 1 });
    const count = (tx: Tx) => members(tx).count(red);
    const swap = () => transact(kv, (tx) => Promise.all([members(tx).delete("m10"), add(tx, "e")]));
    expect({
      before: await attemptsOf(kv, last, () => add(kv, "a", 19)),
      behind: await attemptsOf(kv, last, () => add(kv, "b", 25)),
      otherTeam: await attemptsOf(kv, count, () => add(kv, "c", 22, "blue")),
      counted: await attemptsOf(kv, count, () => add(kv, "m20", 20)),
      listed: await attemptsOf(kv, last, () => add(kv, "m20", 20)),
      gap: await attemptsOf(kv, last, () => add(kv, "d", 22)),
      deleted: await attemptsOf(kv, count, () => members(kv).delete("d")),
      swapped: await attemptsOf(kv, count, swap),
    }).toEqual({
      before: 1,
      behind: 1,
      otherTeam: 1,
      counted: 1,
      listed: 2,
      gap: 2,
      deleted: 2,
      swapped: 2,
    });
  }));

test("A put of the last listed record keeps the condition of the list", () =>
  withStore(async ({ kv }) => {
    for (const id of ["a", "b"]) await notes(kv).put(id, "");
    const read = (tx: Tx) =>
      notes(tx)
        .list({ reverse: true, limit: 1 })
        .then(() => notes(tx).put("b", "last"));
    expect(await attemptsOf(kv, read, () => notes(kv).put("c", ""))).toBe(2);
  }));

test("An expiry is a conflict only in the range", () =>
  withStore(
    async ({ kv, world }) => {
      for (const team of ["blue", "red"]) {
        await members(kv).put("brief", { team, rank: 0 }, { ttl: "20s" });
        const attempts = await attemptsOf(
          kv,
          (tx) => members(tx).count(red),
          () => world.pause(20_000),
        );
        expect(attempts).toBe(team === "red" ? 2 : 1);
      }
    },
    { vars: { SLEEP_AFTER_MS: "1000" } },
  ));

test("A commit whose response is lost does not conflict with itself", () =>
  withStore(async (store) => {
    let losses = 0;
    const kv = store.open({
      async intercept({ body }, send) {
        const response = await send();
        if (body.includes('"put"') && losses++ === 0) throw new TypeError("fetch failed");
        return response;
      },
    });
    expect([await attemptsOf(kv, join("a"), async () => {}), losses]).toEqual([1, 2]);
  }));

test("An index must be complete until the commit", () =>
  withStore(async ({ kv }) => {
    await add(kv, "a");
    const byOldCode = () => collection("members", Member)(kv).put("b", { team: "red", rank: 0 });
    expect(await codeOf(attemptsOf(kv, (tx) => members(tx).count(red), byOldCode))).toBe(
      "index_incomplete",
    );
  }));

test("A stale near replica and a cached list do not show an empty range", () =>
  withStore(async (store) => {
    const [{ kv, world }, far] = [store, store.open({ from: "weur" }).cached("5m")];
    await players(kv).put("first", "blue");
    expect(await players(far).count(red)).toBe(0);
    for (const id of "12") world.cut("3", id);
    let attempts = 0;
    await transact(far, async (tx) => {
      const count = await players(tx).count(red);
      if (++attempts === 1) await players(kv).put("ann", "red");
      if (count === 0) await players(tx).put("bob", "red");
    });
    expect([attempts, await players(far).count(red)]).toEqual([2, 1]);
    await players(kv).put("eve", "red");
    expect(await players(far).count(red)).toBe(1);
    expect(await transact(far, (tx) => players(tx).count(red))).toBe(2);
  }));

test("Transactions that only read see one state", () =>
  withStore(
    async (store) => {
      const { kv, world } = store;
      const move = (team: string) =>
        transact(kv, (tx) => (tx.put("team", team), players(tx).put("ann", team)));
      await move("red");
      const [endMs, seen] = [Date.now() + 30_000, new Set<string>()];
      const readers = (["enam", "weur", "wnam"] as const).map(async (from) => {
        for (const client = store.open({ from }); Date.now() < endMs;)
          await transact(client, async (tx) => {
            const [reds, team] = await Promise.all([players(tx).count(red), tx.get("team")]);
            const { items } = await players(tx).list({ index: "team", where: "blue" });
            seen.add(`${team} ${reds} ${items.length} ${await players(tx).get("ann")}`);
          });
      });
      for (let i = 0; Date.now() < endMs; i++, await world.pause(600))
        await move(i % 2 ? "red" : "blue");
      await Promise.all(readers);
      expect([...seen].sort()).toEqual(["blue 0 1 blue", "red 1 0 red"]);
    },
    { weather: {} },
  ));

test("The cursor of a page that its size has ended is a condition too", () =>
  withStore(async ({ kv }) => {
    for (const id of "ab") await notes(kv).put(id, "x".repeat(600_000));
    const seen: boolean[] = [];
    await transact(kv, async (tx) => {
      seen.push((await notes(tx).list({ limit: 1 })).cursor !== null);
      await notes(kv).delete("b");
      tx.put("done", "");
    });
    expect(seen).toEqual([true, false]);
  }));

test.each([{}, { index: "team", where: "admin" } as const])(
  "The last admin stays if the cursor shows whether there is another: %j",
  (range) =>
    withStore(async ({ kv, world }) => {
      for (const id of ["ann", "bob"]) await players(kv).put(id, "admin");
      const leave = (id: string, pauseMs: number) =>
        transact(kv, async (tx) => {
          const { cursor } = await players(tx).list({ ...range, limit: 1 });
          await world.pause(pauseMs);
          if (cursor !== null) await players(tx).delete(id);
        });
      await Promise.all([leave("bob", 0), leave("ann", 50)]);
      expect(await players(kv).count()).toBe(1);
    }),
);

test("The touch of a long record keeps the condition of the list that has found it", () =>
  withStore(async ({ kv }) => {
    for (const id of ["1", "2"]) await notes(kv).put(id, "x".repeat(5000));
    const append = (name: string) =>
      transact(kv, async (tx) => {
        const [last] = (await notes(tx).list({ reverse: true, limit: 1 })).items;
        await notes(tx).touch(last!.id, { ttl: "30d" });
        await notes(tx).put(String(Number(last!.id) + 1), name);
      });
    await Promise.all([append("ann"), append("bob")]);
    expect((await notes(kv).list()).items.map(({ id }) => id)).toEqual(["1", "2", "3", "4"]);
  }));

test.each([
  { jobCount: 24, keyCount: 1 },
  { jobCount: 12, keyCount: 120 },
])("A shared commit stays within the limits for ranges: %j", ({ jobCount, keyCount }) =>
  withStore(async (store) => {
    const statuses: number[] = [];
    const kv = store.open({
      async intercept(_, send) {
        const response = await send();
        statuses.push(response.status);
        return response;
      },
    });
    const jobs = queue("counts", z.string())(kv);
    await transact(kv, (tx) => ids(keyCount).forEach((id) => tx.put(`notes/${id}`, '""')));
    await Promise.all(ids(jobCount).map((id) => jobs.enqueue(id)));
    const allCounted = Promise.withResolvers<void>();
    let counted = 0;
    const count = async (tx: Tx) => {
      await notes(tx).count();
      if (++counted === jobCount) allCounted.resolve();
      await allCounted.promise;
    };
    expect((await jobs.drain(() => count, { concurrency: jobCount })).done).toBe(jobCount);
    expect(statuses).not.toContain(400);
  }),
);

test("A function that catches the conflict of a list runs again", () =>
  withStore(async ({ kv }) => {
    const codes: string[] = [];
    await transact(kv, async (tx) => {
      if ((await notes(tx).count()) === 0) await notes(kv).put("a", "");
      codes.push(await codeOf(notes(tx).list()));
    });
    expect(codes).toEqual(["precondition_failed", "no error"]);
  }));

test("The repair of a record conflicts with a count that has failed on it", () =>
  withStore(async ({ kv }) => {
    await add(kv, "a");
    await kv.put("members/a", "{}");
    const repair = () => kv.put("members/a", { team: "red", rank: 0 });
    expect(await attemptsOf(kv, (tx) => codeOf(members(tx).count(red)), repair)).toBe(2);
  }));
