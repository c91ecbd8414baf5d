/** The recipes of the manual, from the text of their pages: with `timeout: "2s"`, an outage and a failing step. */
import { describe, expect, test } from "vitest";
import { transact } from "../../src/structures/collection.ts";
import { codeOf } from "../structures/store.ts";
import { run, withoutImports } from "../support/manual/run-examples.ts";
import type { FailureMode } from "../world/object.ts";
import { readGuide, type RecipeUnderTest, sectionsOf, withRecipe } from "./recipe-under-test.ts";

const sections = sectionsOf("recipes");
const indexes = "Secondary indexes";
sections.set(indexes, sectionsOf("model-data").get(indexes)!);

const withOutageTest = new Set<string>();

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

describeRecipe<object>("Counter", ({ it, inOutage }) => {
  // The recipe has no function, so each start counts a visit.
  const unchecked = { check: () => {} };

  it("counts each simultaneous visit, and a visit whose response is lost once", async (recipe) => {
    await times(10, () => recipe.start({}, unchecked));
    const { kv, loseResponse } = await recipe.start({}, unchecked);
    loseResponse();
    await recipe.start({}, { ...unchecked, kv });
    expect(await kv.get("visits")).toBe("12");
  });

  inOutage("throws, and keeps the count", async (recipe, mode) => {
    const { kv } = await recipe.start();
    await recipe.expectFailureInOutage(mode, () => recipe.start({}, { kv }));
    expect(await kv.get("visits")).toMatch(/^[12]$/);
  });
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

    inOutage("does not report an outage as offline", async (recipe, mode) => {
      const { heartbeat, isOnline } = await recipe.start();
      await heartbeat("a");
      await recipe.expectFailureInOutage(mode, () => isOnline("a"));
      expect(await isOnline("a")).toBe(true);
    });
  },
);

describeRecipe<{ takeOne: (item: string) => Promise<string> }>("Stock", ({ it, inOutage }) => {
  it("never sells more than it has, also if a response is lost", async (recipe) => {
    const { kv, takeOne, loseResponse } = await recipe.start();
    await kv.put("stock/a", 3);
    loseResponse();
    const results = await times(8, () => takeOne("a"));
    expect(results.filter((result) => result === "taken")).toHaveLength(3);
    expect(await kv.get("stock/a")).toBe("0");
  });

  it("does not report a damaged count as sold out", async (recipe) => {
    const { kv, takeOne } = await recipe.start();
    await kv.put("stock/a", "many");
    expect(await codeOf(takeOne("a"))).toBe("not_a_number");
  });

  inOutage("does not report an outage as sold out", async (recipe, mode) => {
    const { kv, takeOne } = await recipe.start();
    await kv.put("stock/a", 2);
    await recipe.expectFailureInOutage(mode, () => takeOne("a"));
    expect(await takeOne("a")).toBe("taken");
  });
});

describeRecipe<{ buy: (item: string, orderId: string, user: string) => Promise<string> }>(
  "Take one from stock and write the order",
  ({ it, inOutage }) => {
    it("writes one order for each item in stock", async (recipe) => {
      const { kv, buy } = await recipe.start();
      await kv.put("stock/a", 3);
      const results = await times(8, (i) => buy("a", `a${i}`, "bob"));
      expect(results.filter((result) => result === "ordered")).toHaveLength(3);
      expect([await kv.get("stock/a"), await kv.count({ prefix: "orders/a" })]).toEqual(["0", 3]);
    });

    it("takes nothing more after a call that was applied, but has timed out", async (recipe) => {
      const { kv, buy, loseResponse } = await recipe.start();
      await kv.put("stock/a", 3);
      loseResponse(() => recipe.pause(3));
      await expect(buy("a", "a1", "bob")).rejects.toMatchObject({ outcome: "unknown" });
      expect([await buy("a", "a1", "bob"), await kv.get("stock/a")]).toEqual(["ordered", "2"]);
    });

    inOutage("can be called again", async (recipe, mode) => {
      const { kv, buy } = await recipe.start();
      await kv.put("stock/a", 3);
      await recipe.expectFailureInOutage(mode, () => buy("a", "a1", "bob"));
      expect([await buy("a", "a1", "bob"), await kv.get("stock/a")]).toEqual(["ordered", "2"]);
    });
  },
);

describeRecipe<{ isAllowed: (user: string) => Promise<boolean> }>(
  "Rate limit",
  ({ it, inOutage }) => {
    it("allows 100 requests in each minute, also if a response is lost", async (recipe) => {
      const { isAllowed, loseResponse } = await recipe.start();
      loseResponse();
      expect((await times(105, () => isAllowed("bob"))).filter(Boolean)).toHaveLength(100);
      await recipe.pause(55);
      expect([await isAllowed("bob"), await isAllowed("cy")]).toEqual([false, true]);
      await recipe.pause(6);
      expect(await isAllowed("bob")).toBe(true);
    });

    inOutage("throws", async (recipe, mode) => {
      const { isAllowed } = await recipe.start();
      await recipe.expectFailureInOutage(mode, () => isAllowed("bob"));
      expect(await isAllowed("bob")).toBe(true);
    });
  },
);

interface Verdict {
  readonly allowed: boolean;
  readonly duplicate?: true;
  readonly headers: Record<string, string>;
}

describeRecipe<{
  charge: (user: string, perMinute: number, perDay: number, key?: string) => Promise<Verdict>;
}>("Quota with `Retry-After`", ({ it, inOutage }) => {
  const allowed = (remaining: number): Verdict => ({
    allowed: true,
    headers: { "X-RateLimit-Remaining": String(remaining) },
  });
  const rejected = (seconds: number): Verdict => ({
    allowed: false,
    headers: { "X-RateLimit-Remaining": "0", "Retry-After": String(seconds) },
  });
  const repeated: Verdict = { allowed: false, duplicate: true, headers: {} };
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

  it("counts a request with an idempotency key once, also in the next minute and at the limit", async (recipe) => {
    const { charge } = await recipe.start();
    await waitForSecond(recipe, 20);
    expect(await times(2, () => charge("bob", 1, 9, "a"))).toEqual([allowed(0), repeated]);
    await waitForSecond(recipe, 30);
    expect(await charge("bob", 1, 9, "b")).toEqual(rejected(30));
    await waitForSecond(recipe, 0);
    expect(await charge("bob", 1, 9, "a")).toEqual(repeated);
    expect(await charge("bob", 1, 9, "b")).toEqual(allowed(0));
    expect(await charge("bob", 99, 9)).toEqual(allowed(6));
  });

  it("allows one of the requests with the same idempotency key, also after a lost response", async (recipe) => {
    const { charge, loseResponse } = await recipe.start();
    loseResponse();
    const verdicts = await times(4, () => charge("bob", 2, 2, "a"));
    expect(verdicts.filter((each) => each.allowed)).toHaveLength(1);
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

interface MailWorker {
  readonly worker: {
    fetch(request: Request, env: object): Promise<Response>;
    scheduled(controller: object, env: object): Promise<void>;
  };
}

describeRecipe<MailWorker>("Job queue", ({ it, inOutage }) => {
  /** @param respond the mail service. */
  async function deploy(
    recipe: RecipeUnderTest<MailWorker>,
    respond: (to: string, signal: AbortSignal) => number | Promise<number> = () => 200,
  ) {
    const sent: string[] = [];
    const ids = new Set<string | null>();
    const fetch = async (_: string, { body, headers, signal }: RequestInit) => {
      const { to } = JSON.parse(body as string) as { to: string };
      sent.push(to.split("@")[0]!);
      ids.add(new Headers(headers).get("Idempotency-Key"));
      return new Response(null, { status: await respond(sent.at(-1)!, signal!) });
    };
    const { worker, kv } = await recipe.start({}, { fetch });
    const post = async (body: string) => {
      const request = new Request("https://app.example", { method: "POST", body });
      return (await worker.fetch(request, recipe.env)).status;
    };
    const enqueue = async (...users: string[]) => {
      for (const user of users) expect(await post(`${user}@example.com`)).toBe(202);
    };
    const runCron = () => worker.scheduled({}, recipe.env);
    const count = (part: string) => kv.count({ prefix: `mails:${part}/` });
    return { sent, ids, post, enqueue, runCron, count };
  }

  it("rejects an invalid address", async (recipe) => {
    const { post, count } = await deploy(recipe);
    expect([await post("ann"), await count("due")]).toEqual([400, 0]);
  });

  it("sends the mails behind one that fails, which becomes a dead letter", async (recipe) => {
    const { sent, ids, enqueue, runCron, count } = await deploy(recipe, (to) =>
      to === "bad" ? 500 : 200,
    );
    await enqueue("bad", "bob", "cy");
    await runCron();
    await runCron();
    expect(sent).toEqual(["bad", "bob", "cy"]);
    for (const minutes of [2, 13, 76, 76]) {
      await recipe.pause(minutes * 60);
      await runCron();
    }
    expect(sent.slice(3)).toEqual(["bad", "bad", "bad"]);
    expect([ids.size, await count("due"), await count("dead")]).toEqual([3, 0, 1]);
  });

  it("cancels a request to the mail service that hangs", async (recipe) => {
    const signals: AbortSignal[] = [];
    const { sent, enqueue, runCron } = await deploy(recipe, (to, signal) =>
      to === "slow"
        ? new Promise((_, reject) => {
            signals.push(signal);
            signal.addEventListener("abort", () => reject(signal.reason));
          })
        : 200,
    );
    await enqueue("slow", "bob");
    await runCron();
    expect([sent, signals[0]!.aborted]).toEqual([["slow", "bob"], true]);
  });

  it("ends a long run, and sends each mail once if runs overlap", async (recipe) => {
    const { sent, enqueue, runCron } = await deploy(recipe, () => recipe.pause(20).then(() => 200));
    const users = ["a", "b", "c", "d", "e", "f", "g"];
    await enqueue(...users);
    await runCron();
    expect(sent).toEqual(["a", "b", "c"]);
    await times(2, runCron);
    expect(sent.toSorted()).toEqual(users);
  });

  inOutage("does not accept a mail, and ends a run", async (recipe, mode) => {
    const { post, runCron } = await deploy(recipe);
    await recipe.expectFailureInOutage(mode, () => post("ann@example.com"));
    await recipe.expectFailureInOutage(mode, runCron);
  });

  inOutage("repeats a mail with its id if it was not acknowledged", async (recipe, mode) => {
    const { sent, ids, enqueue, runCron, count } = await deploy(recipe, () => {
      if (sent.length === 1) recipe.beginOutage(mode);
      return 200;
    });
    await enqueue("ann", "bob");
    await expect(runCron()).rejects.toMatchObject({ retryable: true });
    await recipe.endOutage();
    await recipe.pause(120);
    await runCron();
    expect([new Set(sent), ids.size]).toEqual([new Set(["ann", "bob"]), 2]);
    expect([await count("due"), await count("dead")]).toEqual([0, 0]);
  });
});

type Lead = (signal: AbortSignal, token: number) => Promise<void>;

interface Election {
  readonly campaign: (address: string, lead: Lead) => Promise<void>;
}

describeRecipe<Election>("Leader election", ({ it, inOutage }) => {
  /** Starts the processes `a` and `b`, of which `a` leads first. */
  async function elect(recipe: RecipeUnderTest<Election>, onAbort: Lead = async () => {}) {
    const processes = { a: await recipe.start(), b: await recipe.start({ from: "weur" }) };
    const events: string[] = [];
    const tokens: number[] = [];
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
      campaign(name, lead).then(
        () => events.push(`${name} returns`),
        (error: unknown) => events.push(`${name} throws ${(error as Error).message}`),
      );
      await recipe.pause(1);
    }
    return { ...processes, events, tokens, end: (error?: Error) => end(error) };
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

  it("does not retry an error that needs a fix", async (recipe) => {
    const { kv, campaign } = await recipe.start();
    await kv.put("leader", "no lock");
    expect(await codeOf(campaign("a", () => expect.unreachable()))).toBe("not_a_lock");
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

    inOutage("throws, and sells the seat at the retry", async (recipe, mode) => {
      const { reserve, sell } = await recipe.start();
      await reserve("b", "o");
      await recipe.expectFailureInOutage(mode, () => sell("b", "o"));
      expect(await sell("b", "o")).toBe("sold");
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
    const { kv, orders } = await recipe.start();
    await orders(kv).put("order-17", { ...canceled, state: "paid" });
    async function outputOf(script: string): Promise<unknown> {
      let output: unknown;
      await run(script, { kv, orders, console: { log: (value: unknown) => (output = value) } });
      return output;
    }
    const count = (where: string) => orders(kv).count({ index: "state", where });
    return { kv, outputOf, count };
  }

  it("changes the record and its index, but not with a mistyped id or state", async (recipe) => {
    const { outputOf, count } = await start(recipe);
    expect(await outputOf(update!.replace("17", "71"))).toBeNull();
    expect(await codeOf(outputOf(update!.replace("canceled", "refunded")))).toBe("invalid_value");
    expect(await count("paid")).toBe(1);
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

  inOutage("throws, and a retry adds the device", async (recipe, mode) => {
    const { addDevice } = await recipe.start();
    await recipe.expectFailureInOutage(mode, () => addDevice("bob", "a"));
    expect(await addDevice("bob", "a")).toBe("added");
  });
});
