/** The recipes of the manual, from the text of their pages: with `timeout: "2s"`, an outage and a failing step. */
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { collection, transact } from "../../src/structures/collection.ts";
import { mirror } from "../../src/structures/mirror.ts";
import { queue } from "../../src/structures/queue.ts";
import { codeOf } from "../structures/store.ts";
import { run, withoutImports } from "../support/manual/run-examples.ts";
import type { FailureMode } from "../world/object.ts";
import { productsExample } from "./guide-programs.ts";
import { readGuide, type RecipeUnderTest, sectionsOf, withRecipe } from "./recipe-under-test.ts";

const sections = sectionsOf("recipes");
const indexes = "Secondary indexes";
sections.set(indexes, productsExample);

// ticket-shop.slow.test.ts has the tests of the shop.
const withOutageTest = new Set(["Ticket shop"]);

interface Tests<Functions> {
  readonly it: (name: string, work: (recipe: RecipeUnderTest<Functions>) => Promise<void>) => void;
  /** Runs once with replicas that refuse calls, and once with replicas that do not respond. */
  readonly inOutage: (
    name: string,
    work: (recipe: RecipeUnderTest<Functions>, mode: FailureMode) => Promise<void>,
  ) => void;
}

function describeRecipe<Functions>(heading: string, define: (tests: Tests<Functions>) => void) {
  const it: Tests<Functions>["it"] = (name, work) =>
    test(name, () => withRecipe(sections.get(heading)!, work));
  const inOutage: Tests<Functions>["inOutage"] = (name, work) => {
    withOutageTest.add(heading);
    for (const mode of ["dead", "silent"] as const)
      it(`${name} (${mode} replicas)`, (recipe) => work(recipe, mode));
  };
  describe(heading, () => define({ it, inOutage }));
}

const times = <T>(count: number, call: (i: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, i) => call(i)));

const untilAborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => signal.addEventListener("abort", () => resolve()));

test("Each recipe has a test with an outage", () => {
  expect([...withOutageTest].toSorted()).toEqual([...sections.keys()].toSorted());
});

describeRecipe<Record<"heartbeat" | "isOnline", (device: string) => Promise<unknown>>>(
  "Who is online",
  ({ it, inOutage }) => {
    it("keeps a device online until its third missed heartbeat", async (recipe) => {
      const { heartbeat, isOnline } = await recipe.start();
      await heartbeat("a/b");
      await recipe.pause(85);
      expect([await isOnline("a/b"), await isOnline("a")]).toEqual([true, false]);
      await recipe.pause(10);
      expect(await isOnline("a/b")).toBe(false);
    });

    it("counts a device once if it has two callers, and a response is lost", async (recipe) => {
      const [one, other] = [await recipe.start(), await recipe.start()];
      one.loseResponse();
      await Promise.all([one.heartbeat("a"), other.heartbeat("a")]);
      expect(await one.kv.count({ prefix: "online/a" })).toBe(1);
    });

    inOutage("does not report an outage as offline", async (recipe, mode) => {
      const { heartbeat, isOnline } = await recipe.start();
      await heartbeat("a");
      await recipe.expectFailureInOutage(mode, () => isOnline("a"));
      expect(await isOnline("a")).toBe(true);
    });
  },
);

interface Verdict {
  readonly allowed: boolean;
  readonly headers: Record<string, string>;
}

describeRecipe<{
  charge: (user: string, perMinute: number, perDay: number) => Promise<Verdict>;
}>("Quota with `Retry-After`", ({ it, inOutage }) => {
  const allowed = (remaining: number): Verdict => ({
    allowed: true,
    headers: { "X-RateLimit-Remaining": String(remaining) },
  });
  const rejected = (seconds: number): Verdict => ({
    allowed: false,
    headers: { "X-RateLimit-Remaining": "0", "Retry-After": String(seconds) },
  });
  /** Waits for this second of a minute, and returns the seconds that are then left of the day. */
  async function waitForSecond(recipe: RecipeUnderTest<unknown>, second: number) {
    await recipe.pause(((60 + second - ((Date.now() / 1000) % 60)) % 60) + 0.001);
    return 86_400 - (Math.floor(Date.now() / 1000) % 86_400);
  }

  it("gives simultaneous requests each remainder once, and is right about the time to retry", async (recipe) => {
    const { charge } = await recipe.start();
    await waitForSecond(recipe, 20);
    expect(await times(5, () => charge("bob", 3, 5))).toEqual([
      ...[2, 1, 0].map(allowed),
      ...[40, 40].map(rejected),
    ]);
    await waitForSecond(recipe, 59);
    expect(await charge("bob", 3, 5)).toEqual(rejected(1));
    await recipe.pause(1);
    // The rejected requests have used up nothing of the day.
    expect(await charge("bob", 3, 5)).toEqual(allowed(1));
  });

  it("names the end of the day if its limit is reached, also after a lost response", async (recipe) => {
    const { charge, loseResponse } = await recipe.start();
    await waitForSecond(recipe, 0);
    await times(2, () => charge("bob", 2, 2));
    const leftOfDay = 86_400 - (Math.floor(Date.now() / 1000) % 86_400);
    loseResponse();
    // Both limits are reached.
    expect(await charge("bob", 2, 2)).toEqual(rejected(leftOfDay));
    const laterLeft = await waitForSecond(recipe, 0);
    expect(await charge("bob", 2, 2)).toEqual(rejected(laterLeft));
  });

  it("counts a request whose response is lost once, in keys that expire", async (recipe) => {
    const { kv, charge, loseResponse } = await recipe.start();
    await waitForSecond(recipe, 0);
    loseResponse();
    expect([await charge("bob", 5, 9), await charge("bob", 5, 9)]).toEqual([4, 3].map(allowed));
    const { keys } = await kv.list({ prefix: "quota/bob/" });
    expect(keys.map(({ expiration }) => expiration! > 0)).toEqual([true, true]);
  });

  it("allows the retry of a request whose check has timed out, and counts both", async (recipe) => {
    const { charge, timeOutAfterWrite } = await recipe.start();
    await waitForSecond(recipe, 0);
    await timeOutAfterWrite(() => charge("bob", 5, 9));
    expect(await charge("bob", 5, 9)).toEqual(allowed(3));
  });

  inOutage("throws, and counts against both limits or neither", async (recipe, mode) => {
    const { kv, charge } = await recipe.start();
    await recipe.expectFailureInOutage(mode, () => charge("bob", 5, 9));
    expect([0, 2]).toContain(await kv.count({ prefix: "quota/bob/" }));
    expect((await charge("bob", 5, 9)).allowed).toBe(true);
  });
});

describeRecipe<{
  logIn: (user: string) => Promise<string>;
  userOf: (id: string) => Promise<string | null>;
}>("Login session with a sliding expiration", ({ it, inOutage }) => {
  it("expires 30 minutes after the last request", async (recipe) => {
    const { logIn, userOf } = await recipe.start();
    const id = await logIn("bob");
    const users: (string | null)[] = [];
    for (const minutes of [29, 29, 31, 0]) {
      await recipe.pause(minutes * 60);
      users.push(await userOf(id));
    }
    expect(users).toEqual(["bob", "bob", null, null]);
  });

  it("has no user for an id that it has not issued", async (recipe) => {
    const { userOf } = await recipe.start();
    for (const id of [crypto.randomUUID(), "", "..", "a/../b", "\n", "x".repeat(2000)])
      expect(await userOf(id)).toBeNull();
  });

  it("keeps the user logged in if a response is lost beside another request", async (recipe) => {
    const { logIn, userOf, loseResponse } = await recipe.start();
    const id = await logIn("bob");
    loseResponse();
    expect(await userOf(id)).toBe("bob");
    loseResponse(() => userOf(id));
    expect(await userOf(id)).toBe("bob");
  });

  inOutage("does not log the user out", async (recipe, mode) => {
    const { logIn, userOf } = await recipe.start();
    const id = await logIn("bob");
    await recipe.expectFailureInOutage(mode, () => userOf(id));
    expect(await userOf(id)).toBe("bob");
  });
});

type Lead = (signal: AbortSignal, token: number) => Promise<void>;

interface Election {
  readonly campaign: (
    key: string,
    address: string,
    shutdown: AbortSignal,
    lead: Lead,
  ) => Promise<void>;
  readonly register: (id: string, address: string, shutdown: AbortSignal) => Promise<void>;
}

describeRecipe<Election>("Leader election and service registry", ({ it, inOutage }) => {
  const never = new AbortController().signal;

  /** Starts the processes `a` and `b`, of which `a` leads first. */
  async function elect(recipe: RecipeUnderTest<Election>, onAbort: Lead = async () => {}) {
    const processes = { a: await recipe.start(), b: await recipe.start({ from: "weur" }) };
    const events: string[] = [];
    const tokens: number[] = [];
    const shutdowns = { a: new AbortController(), b: new AbortController() };
    let end: (error?: Error) => void;
    for (const [name, { campaign }] of Object.entries(processes)) {
      const lead: Lead = async (signal, token) => {
        events.push(`${name} leads`);
        tokens.push(token);
        await new Promise<void>((resolve, reject) => {
          end = (error) => (error ? reject(error) : resolve());
          void untilAborted(signal).then(resolve);
        }).finally(() => events.push(`${name} stops`));
        if (signal.aborted) await onAbort(signal, token);
      };
      campaign("leader", name, shutdowns[name].signal, lead).then(
        () => events.push(`${name} returns`),
        (error: unknown) => events.push(`${name} throws ${(error as Error).message}`),
      );
      await recipe.pause(1);
    }
    return { ...processes, events, tokens, shutdowns, end: (error?: Error) => end(error) };
  }

  it("keeps a standby waiting without polling, which takes over when the leader returns", async (recipe) => {
    const { a, events, end } = await elect(recipe);
    await recipe.pause(150);
    const waits = recipe.store.requests.filter(
      ({ method, body }) => method === "POST" && body === "b",
    );
    // One request waits for a minute.
    expect(waits).toHaveLength(3);
    expect([events, await a.kv.get("leader")]).toEqual([["a leads"], "a"]);
    end();
    await recipe.pause(3);
    expect(events.toSorted()).toEqual(["a leads", "a returns", "a stops", "b leads"]);
    expect(await a.kv.get("leader")).toBe("b");
  });

  it("hands over at the shutdown of the leader, long before the TTL", async (recipe) => {
    const { events, shutdowns } = await elect(recipe);
    shutdowns.a.abort();
    await recipe.pause(3);
    expect(events.toSorted()).toEqual(["a leads", "a returns", "a stops", "b leads"]);
  });

  it("ends the wait of a standby at its shutdown, so that it never leads", async (recipe) => {
    const { a, events, shutdowns, end } = await elect(recipe);
    shutdowns.b.abort();
    await recipe.pause(1);
    expect(events).toEqual(["a leads", "b returns"]);
    end();
    await recipe.pause(20);
    expect([events.slice(2), await a.kv.get("leader")]).toEqual([["a stops", "a returns"], null]);
  });

  inOutage("shows a mirror the running processes, also after an outage", async (recipe, mode) => {
    const [a, b] = [await recipe.start(), await recipe.start({ from: "weur" })];
    const shutdown = new AbortController();
    const registered = a.register("a", "10.0.0.1", shutdown.signal);
    void b.register("b", "10.0.0.2", never);
    await recipe.pause(2);
    using services = await mirror(recipe.store.kv, { prefix: "services/api/", maxStaleness: "5s" });
    const addresses = () => [...services.values.values()].toSorted();
    expect(addresses()).toEqual(["10.0.0.1", "10.0.0.2"]);
    recipe.beginOutage(mode);
    await recipe.pause(40);
    await recipe.endOutage();
    await recipe.pause(90);
    expect(addresses()).toEqual(["10.0.0.1", "10.0.0.2"]);
    shutdown.abort();
    await registered;
    await recipe.pause(1);
    expect(addresses()).toEqual(["10.0.0.2"]);
    b.disconnect();
    // The TTL, and the bound of the mirror.
    await recipe.pause(15 + 5);
    expect(addresses()).toEqual([]);
  });

  it("passes on the error of a leader, and frees the lock", async (recipe) => {
    const { events, end } = await elect(recipe);
    end(new Error("a bug"));
    await recipe.pause(3);
    expect(events.toSorted()).toEqual(["a leads", "a stops", "a throws a bug", "b leads"]);
  });

  it("replaces a leader that is cut off, which becomes the standby", async (recipe) => {
    const { a, events, tokens, end } = await elect(recipe, async (signal) =>
      signal.throwIfAborted(),
    );
    a.disconnect();
    await recipe.pause(20);
    expect(events).toEqual(["a leads", "a stops", "b leads"]);
    expect(tokens[1]).toBeGreaterThan(tokens[0]!);
    a.disconnect(false);
    end();
    await recipe.pause(90);
    expect(events.slice(3).toSorted()).toEqual(["a leads", "b returns", "b stops"]);
  });

  it("leads once if the response to the acquisition is lost", async (recipe) => {
    const { kv, campaign, loseResponse } = await recipe.start();
    const holders: unknown[] = [];
    loseResponse();
    await campaign("leader", "a", never, async () => void holders.push(await kv.get("leader")));
    expect([holders, await kv.get("leader")]).toEqual([["a"], null]);
  });

  it("does not retry an error that needs a fix", async (recipe) => {
    const { kv, campaign } = await recipe.start();
    await kv.put("leader", "no lock");
    expect(await codeOf(campaign("leader", "a", never, () => expect.unreachable()))).toBe(
      "not_a_lock",
    );
  });

  inOutage("keeps its leader during a failover", async (recipe, mode) => {
    const { events } = await elect(recipe);
    recipe.store.world.strike("1", mode);
    await recipe.pause(60);
    expect(events).toEqual(["a leads"]);
  });

  inOutage("has no leader during a long outage, and one afterwards", async (recipe, mode) => {
    const { events } = await elect(recipe);
    recipe.beginOutage(mode);
    await recipe.pause(150);
    expect(events).toEqual(["a leads", "a stops"]);
    await recipe.endOutage();
    await recipe.pause(90);
    expect(events.slice(2)).toEqual([expect.stringMatching(/^[ab] leads$/)]);
  });
});

describeRecipe<{
  runAlone: (name: string, task: (signal: AbortSignal) => Promise<unknown>) => Promise<string>;
}>("Cron task that must not overlap", ({ it, inOutage }) => {
  it("skips a run while an earlier one lasts, also beyond the TTL of its lock", async (recipe) => {
    const { runAlone } = await recipe.start();
    const first = runAlone("sync", () => recipe.pause(90));
    await recipe.pause(60);
    expect(await runAlone("sync", () => expect.unreachable())).toBe("skipped");
    expect([await first, await runAlone("sync", async () => {})]).toEqual(["done", "done"]);
  });

  it("runs the task once if the response to the acquisition is lost", async (recipe) => {
    const { kv, runAlone, loseResponse } = await recipe.start();
    loseResponse();
    expect(await runAlone("sync", () => kv.increment("runs"))).toBe("done");
    expect([await kv.get("runs"), await kv.has("cron/sync")]).toEqual(["1", false]);
  });

  it("is done if only the release fails", async (recipe) => {
    const { runAlone, disconnect } = await recipe.start();
    expect(await runAlone("sync", async () => disconnect())).toBe("done");
    expect(await recipe.store.kv.has("cron/sync")).toBe(true);
  });

  it("leaves no job of a skipped run behind, and runs one job at a time", async (recipe) => {
    const events: string[] = [];
    async function work({ data }: { data: number }) {
      events.push(`${data} begins`);
      await recipe.pause(90);
      events.push(`${data} ends`);
    }
    async function cron(minute: number) {
      await recipe.pause(minute * 60);
      const { kv, runAlone } = await recipe.start();
      const jobs = queue("runs", z.number(), { timeout: "5m" })(kv);
      await jobs.enqueue(minute);
      return runAlone("runs", (signal) => jobs.drain(work, { signal }));
    }
    expect(await times(2, cron)).toEqual(["done", "skipped"]);
    expect(events).toEqual(["0 begins", "0 ends", "1 begins", "1 ends"]);
  });

  it("passes on the error of a task, and frees the lock", async (recipe) => {
    const { runAlone } = await recipe.start();
    await expect(runAlone("sync", () => Promise.reject(new Error("a bug")))).rejects.toThrow("bug");
    expect(await runAlone("sync", async () => {})).toBe("done");
  });

  inOutage("neither runs nor skips the task", async (recipe, mode) => {
    const { runAlone } = await recipe.start();
    recipe.beginOutage(mode);
    expect(await codeOf(runAlone("sync", () => expect.unreachable()))).toBe("timeout");
  });

  inOutage("waits for a failover", async (recipe, mode) => {
    const { runAlone } = await recipe.start();
    recipe.store.world.strike("1", mode);
    expect(await runAlone("sync", async () => {})).toBe("done");
  });

  inOutage("stops the task, and runs again afterwards", async (recipe, mode) => {
    const { runAlone } = await recipe.start();
    const stopped = runAlone("sync", async (signal) => {
      recipe.beginOutage(mode);
      await untilAborted(signal);
      signal.throwIfAborted();
    });
    await expect(stopped).rejects.toThrow("could not be renewed");
    await recipe.endOutage();
    await recipe.pause(60);
    expect(await runAlone("sync", async () => {})).toBe("done");
  });
});

describeRecipe<{
  saveProduct: (id: string, product: { slug: string; category?: string }) => Promise<string>;
}>(indexes, ({ it, inOutage }) => {
  const lamp = { slug: "lamp", category: "lights" };

  it("gives a slug to one product, also if a response is lost", async (recipe) => {
    const { saveProduct, loseResponse } = await recipe.start();
    loseResponse();
    const results = await times(3, (i) => saveProduct(`l${i}`, lamp));
    expect(results.toSorted()).toEqual(["saved", "slug taken", "slug taken"]);
  });

  it("reserves no slug for an invalid product", async (recipe) => {
    const { saveProduct } = await recipe.start();
    expect(await codeOf(saveProduct("a", { slug: "lamp" }))).toBe("invalid_value");
    expect(await saveProduct("b", lamp)).toBe("saved");
  });

  inOutage("can be called again", async (recipe, mode) => {
    const { saveProduct } = await recipe.start();
    await recipe.expectFailureInOutage(mode, () => saveProduct("a", lamp));
    expect(await saveProduct("a", lamp)).toBe("saved");
    expect(await saveProduct("b", lamp)).toBe("slug taken");
  });
});

test("isOutage is true without a majority, and false for a held lock and for conflicts", () =>
  withRecipe<{ isOutage: (error: unknown) => boolean }>(
    readGuide("handle-outages"),
    async (recipe) => {
      const { kv, isOutage } = await recipe.start();
      const judge = (call: Promise<unknown>) =>
        call.catch(async (error: unknown) => [await codeOf(call), isOutage(error)]);
      const lock = await kv.lock("report");
      expect(await judge(kv.lock("report"))).toEqual(["lock_held", false]);
      await lock.release();
      const conflicts = transact(kv, async (tx) => {
        tx.put("copy", String(await tx.get("n")));
        await kv.increment("n");
      });
      expect(await judge(conflicts)).toEqual(["precondition_failed", false]);
      const update = kv.update("n", async () => `${await kv.increment("n")}`, {
        timeout: Infinity,
      });
      expect(await judge(update)).toEqual(["precondition_failed", false]);
      recipe.beginOutage("silent");
      expect(await judge(kv.get("n"))).toEqual(["timeout", true]);
    },
  ));

describeRecipe<Record<"reserve" | "sell", (seatId: string, orderId: string) => Promise<string>>>(
  "Reservation that becomes permanent",
  ({ it, inOutage }) => {
    it("gives a seat to one of several orders", async (recipe) => {
      const { reserve } = await recipe.start();
      const results = await times(5, (i) => reserve("b", `o${i}`));
      expect(results.filter((result) => result === "yours")).toHaveLength(1);
    });

    it("frees a held seat, and keeps a sold one even after a late retry", async (recipe) => {
      const { reserve, sell } = await recipe.start();
      await reserve("b", "slow");
      expect(await reserve("a1", "order-1")).toBe("yours");
      await recipe.pause(601);
      expect(await reserve("a1", "next")).toBe("taken");
      expect(await sell("a1", "order-1")).toBe("sold");
      expect(await sell("b", "slow")).toBe("expired");
      expect(await reserve("b", "next")).toBe("yours");
      expect(await sell("b", "slow")).toBe("expired");
    });

    it("reserves and sells in a retry after a lost response", async (recipe) => {
      const { reserve, sell, timeOutAfterWrite } = await recipe.start();
      await timeOutAfterWrite(() => reserve("b", "o"));
      expect([await reserve("b", "other"), await reserve("b", "o")]).toEqual(["taken", "yours"]);
      await timeOutAfterWrite(() => sell("b", "o"));
      await recipe.pause(601);
      expect([await reserve("b", "other"), await sell("b", "o")]).toEqual(["taken", "sold"]);
    });

    it("keeps a field that a newer release has added to the seat", async (recipe) => {
      const { kv, sell } = await recipe.start();
      const seats = collection("seats", z.unknown())(kv);
      await seats.put("b", { orderId: "o", state: "held", row: 3 }, { ttl: "10m" });
      await sell("b", "o");
      await recipe.pause(601);
      expect(await seats.get("b")).toEqual({ orderId: "o", state: "sold", row: 3 });
    });

    inOutage("throws, and sells the seat at the retry", async (recipe, mode) => {
      const { reserve, sell } = await recipe.start();
      await reserve("b", "o");
      await recipe.expectFailureInOutage(mode, () => sell("b", "o"));
      expect(await sell("b", "o")).toBe("sold");
    });
  },
);

describeRecipe<{ importUsers: (rows: object[]) => Promise<void> }>(
  "Import records into a collection",
  ({ it, inOutage }) => {
    const rowsOf = (team: string) =>
      Array.from({ length: 60 }, (_, i) => ({ id: `${i}`, email: `${team}${i}@a.com`, team }));
    const keysIn = async (recipe: RecipeUnderTest<unknown>, prefix: string) =>
      (await recipe.store.names(prefix)).length;

    it("can replace all values of both indexes", async (recipe) => {
      const { importUsers } = await recipe.start();
      await importUsers(rowsOf("blue"));
      await importUsers(rowsOf("green"));
      // The example has imported one more record.
      const prefixes = ["users/", "users:unique/", "users:index/"];
      expect(await Promise.all(prefixes.map((each) => keysIn(recipe, each)))).toEqual([61, 61, 61]);
    });

    it("stops at the batch with a duplicate, and can run again", async (recipe) => {
      const { importUsers } = await recipe.start();
      const rows = rowsOf("blue");
      const duplicate = { ...rows[30], email: "ann@example.com" };
      expect(await codeOf(importUsers(rows.with(30, duplicate)))).toBe("not_unique");
      expect(await keysIn(recipe, "users/")).toBe(26);
      await importUsers(rows);
      expect(await keysIn(recipe, "users/")).toBe(61);
    });

    inOutage("throws, and can run again", async (recipe, mode) => {
      const { importUsers } = await recipe.start();
      await recipe.expectFailureInOutage(mode, () => importUsers(rowsOf("blue")));
      await importUsers(rowsOf("blue"));
      expect(await keysIn(recipe, "users/")).toBe(61);
    });
  },
);

interface Orders {
  orders: (kv: unknown) => {
    put: (id: string, order: object) => Promise<unknown>;
    count: (query: object) => Promise<number>;
  };
}

const correction = "Correct one record of a collection";
describeRecipe<Orders>(correction, ({ it, inOutage }) => {
  const blocks = sections.get(correction)!.matchAll(/^```js\n(.*?)^```$/gms);
  // test/package/recipes.test.ts runs the whole script in Node, with its own client.
  const [update, put] = Array.from(blocks, ([, code]) =>
    withoutImports(code!).replace(/^const kv .*/m, ""),
  );
  const canceled = { email: "ann@example.com", state: "canceled" };

  async function start(recipe: RecipeUnderTest<Orders>) {
    const { kv, orders, timeOutAfterWrite } = await recipe.start();
    await orders(kv).put("order-17", { ...canceled, state: "paid" });
    async function outputOf(script: string): Promise<unknown> {
      let output: unknown;
      await run(script, { kv, orders, console: { log: (value: unknown) => (output = value) } });
      return output;
    }
    const count = (where: string) => orders(kv).count({ index: "state", where });
    return { kv, outputOf, count, timeOutAfterWrite };
  }

  it("changes the record and its index, but not with a mistyped id or state", async (recipe) => {
    const { outputOf, count } = await start(recipe);
    expect(await outputOf(update!.replace("17", "71"))).toBeNull();
    expect(await codeOf(outputOf(update!.replace("canceled", "refunded")))).toBe("invalid_value");
    expect(await count("paid")).toBe(1);
    expect(await outputOf(update!)).toEqual(canceled);
    expect([await count("paid"), await count("canceled")]).toEqual([0, 1]);
  });

  it("keeps the change of another caller", async (recipe) => {
    const { outputOf } = await start(recipe);
    const other = update!.replace('state: "canceled"', 'email: "new@example.com"');
    await Promise.all([outputOf(update!), outputOf(other)]);
    const stored = await recipe.store.kv.get("orders/order-17", "json");
    expect(stored).toEqual({ email: "new@example.com", state: "canceled" });
  });

  it("can run again after a lost response", async (recipe) => {
    const { outputOf, count, timeOutAfterWrite } = await start(recipe);
    await timeOutAfterWrite(() => outputOf(update!));
    expect(await outputOf(update!)).toEqual(canceled);
    expect([await count("paid"), await count("canceled")]).toEqual([0, 1]);
  });

  it("replaces an invalid record", async (recipe) => {
    const { kv, outputOf, count } = await start(recipe);
    await kv.put("orders/order-17", { ...canceled, state: "refunded" });
    expect(await codeOf(outputOf(update!))).toBe("invalid_record");
    expect(await outputOf(put!)).toEqual(canceled);
    expect([await count("paid"), await count("canceled")]).toEqual([0, 1]);
  });

  inOutage("throws, and can run again", async (recipe, mode) => {
    const { outputOf } = await start(recipe);
    await recipe.expectFailureInOutage(mode, () => outputOf(update!));
    expect(await outputOf(update!)).toEqual(canceled);
  });
});

interface Devices {
  readonly addDevice: (user: string, device: string) => Promise<string>;
}

describeRecipe<Devices>("Guard key for a list", ({ it, inOutage }) => {
  it("gives the last place to one of two callers, whenever the second begins", async (recipe) => {
    const [one, other] = [await recipe.start(), await recipe.start()];
    for (let ms = 0; ms <= 900; ms += 100) {
      await one.addDevice(`u${ms}`, "a");
      const results = await Promise.all([
        one.addDevice(`u${ms}`, "b"),
        recipe.pause(ms / 1000).then(() => other.addDevice(`u${ms}`, "c")),
      ]);
      expect(results.toSorted()).toEqual(["added", "too many"]);
      expect(await recipe.store.names(`devices/u${ms}/`)).toHaveLength(2);
    }
  });

  it("keeps the last place after a lost response, and in a retry", async (recipe) => {
    const { addDevice, loseCommitResponse } = await recipe.start();
    await addDevice("bob", "a");
    const [, result] = await Promise.all([loseCommitResponse(), addDevice("bob", "b")]);
    expect([result, await addDevice("bob", "b")]).toEqual(["added", "added"]);
    expect(await addDevice("bob", "c")).toBe("too many");
  });

  it("does not count the devices of a user whose id begins with this one", async (recipe) => {
    const { addDevice } = await recipe.start();
    for (const device of ["a", "b"]) await addDevice("bob/work", device);
    expect(await addDevice("bob", "a")).toBe("added");
  });

  inOutage("throws, and a retry adds the device", async (recipe, mode) => {
    const { addDevice } = await recipe.start();
    await recipe.expectFailureInOutage(mode, () => addDevice("bob", "a"));
    expect(await addDevice("bob", "a")).toBe("added");
  });
});
