/** The examples that write in other pages than the recipes, and the advice on retries: with two callers, and with a lost response. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Hono } from "hono";
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { hasCode, QuorumKVError } from "../../src/client/index.ts";
import { outcomeUnknown } from "../../src/base/result.ts";
import { collection, transact } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { codeOf, withStore } from "../structures/store.ts";
import { run, toProgram } from "../support/manual/run-examples.ts";
import { apiKeysExample } from "./guide-programs.ts";
import {
  readGuide,
  RecipeUnderTest,
  sectionsOf,
  unchecked,
  withRecipe,
} from "./recipe-under-test.ts";

const writes = sectionsOf("choose-a-write");
const codeIn = (section: string): string => /^```ts\n(.*?)^```$/ms.exec(section)![1]!;
const asExample = (...parts: string[]): string => `\`\`\`ts\n${parts.join("")}\`\`\`\n`;

describe("The charge and the refund of an order", () => {
  interface Orders {
    readonly charge: (user: string, order: string, price: number) => Promise<string>;
    readonly refund: (order: string) => Promise<unknown>;
  }
  const example = asExample(codeIn(writes.get("`txn`")!), codeIn(writes.get("`transact`")!));
  const it = (name: string, work: (recipe: RecipeUnderTest<Orders>) => Promise<void>) =>
    test(name, () => withRecipe(example, work));

  it("act once for two callers", async (recipe) => {
    const callers = [await recipe.start(), await recipe.start({ from: "weur" }, unchecked)];
    const { kv } = recipe.store;
    await kv.put("balance/bob", 100);
    const results = await Promise.all(callers.map(({ charge }) => charge("bob", "o", 30)));
    expect(results.toSorted()).toEqual(["charged", "charged before"]);
    expect(await kv.get("balance/bob")).toBe("70");
    await Promise.all(callers.map(({ refund }) => refund("o")));
    expect(await kv.get("balance/bob")).toBe("100");
  });

  it("act once if they are retried days after a lost response", async (recipe) => {
    const { kv, charge, refund, timeOutAfterWrite } = await recipe.start();
    await kv.put("balance/bob", 100);
    await timeOutAfterWrite(() => charge("bob", "o", 30));
    await recipe.pause(2 * 86_400);
    expect([await charge("bob", "o", 30), await kv.get("balance/bob")]).toEqual([
      "charged before",
      "70",
    ]);
    await timeOutAfterWrite(() => refund("o"));
    await recipe.pause(2 * 86_400);
    await refund("o");
    expect(await kv.get("balance/bob")).toBe("100");
  });

  it("confirm no order of another user, at another price, or after its refund", async (recipe) => {
    const { kv, charge, refund } = await recipe.start();
    await kv.put("balance/bob", 100);
    await charge("bob", "o", 30);
    expect([await charge("cy", "o", 30), await charge("bob", "o", 90)]).toEqual([
      "id taken",
      "id taken",
    ]);
    await refund("o");
    expect(await charge("bob", "o", 30)).toBe("id taken");
  });

  it("never overdraw a balance, also if a response is lost", async (recipe) => {
    const { kv, charge, loseResponse } = await recipe.start();
    await kv.put("balance/bob", 3);
    loseResponse();
    const results = await Promise.all(Array.from("abcdefgh", (id) => charge("bob", id, 1)));
    expect(results.filter((result) => result === "charged")).toHaveLength(3);
    expect([await kv.get("balance/bob"), await kv.count({ prefix: "orders/" })]).toEqual(["0", 4]);
  });

  it("allow ten orders in each minute", async (recipe) => {
    const { charge } = await recipe.start();
    const results = await Promise.all(Array.from("abcdefghijk", (id) => charge("bob", id, 0)));
    expect(results.filter((result) => result !== "charged")).toEqual(["too many orders"]);
    await recipe.pause(55);
    expect(await charge("bob", "l", 0)).toBe("too many orders");
    await recipe.pause(6);
    expect(await charge("bob", "l", 0)).toBe("charged");
  });

  it("do not report a damaged balance as too low", async (recipe) => {
    const { kv, charge } = await recipe.start();
    await kv.put("balance/bob", "much");
    expect(await codeOf(charge("bob", "o", 1))).toBe("not_a_number");
  });

  for (const mode of ["dead", "silent"] as const) {
    it(`throw in an outage, and charge once in the retry (${mode} replicas)`, async (recipe) => {
      const { kv, charge } = await recipe.start();
      await kv.put("balance/bob", 100);
      await recipe.expectFailureInOutage(mode, () => charge("bob", "o", 30));
      expect(await charge("bob", "o", 30)).toMatch(/^charged/);
      expect(await kv.get("balance/bob")).toBe("70");
    });
  }
});

test("The counter counts each caller, and a call whose response is lost once", () =>
  withRecipe(writes.get("`increment`")!, async (recipe) => {
    const { kv, loseResponse } = await recipe.start();
    await Promise.all(Array.from({ length: 10 }, () => recipe.start({}, unchecked)));
    loseResponse();
    await recipe.start({}, { ...unchecked, kv });
    expect(await kv.get("views/home")).toBe("12");
  }));

test("The update keeps the tag of another caller, and can be retried after a lost response", () =>
  withRecipe(writes.get("`update`")!, async (recipe) => {
    const { kv, timeOutAfterWrite } = await recipe.start();
    await kv.delete("tags/ann");
    await timeOutAfterWrite(() => recipe.start({}, { kv }));
    const addTag = (old: string[] | null) => [...(old ?? []), "new"];
    await Promise.all([recipe.start(), kv.update("tags/ann", addTag, { type: "json" })]);
    expect(await kv.get("tags/ann", "json")).toEqual(["customer", "new"]);
  }));

describe("The advice after an unknown outcome", () => {
  const table = sectionsOf("handle-outages").get("Writes with an unknown outcome")!;
  /** Returns the writes that the rows with this advice show. */
  const writesWith = (advice: string): string[] =>
    table
      .split("\n")
      .filter((row) => row.split(" | ")[1]?.startsWith(advice))
      .flatMap((row) => row.match(/(?<=`)kv\.[^`]+/g) ?? []);

  /** Returns the balance of 100 after a write whose response is lost, and its retry. */
  const balanceAfterRetry = (write: string) =>
    withRecipe(asExample(), async (recipe) => {
      const { kv, timeOutAfterWrite } = await recipe.start();
      await kv.put("balance", 100);
      const call = () => run(`await ${write}.commit()`, { kv, marker: "debits/1" });
      await timeOutAfterWrite(call);
      await call();
      return kv.get("balance");
    });

  test("debits once where it allows a retry", async () => {
    const [withMarker] = writesWith("call it again, with a new `kv.txn()`");
    expect(await balanceAfterRetry(withMarker!)).toBe("70");
  });

  test("requires an idempotency key for a condition that can hold twice", async () => {
    const [withCheck] = writesWith(
      "call it again only if both calls have the same `idempotencyKey`",
    );
    expect(withCheck).toContain(".check(");
    expect(await balanceAfterRetry(withCheck!)).toBe("40");
    expect(
      await balanceAfterRetry(withCheck!.replace("txn()", 'txn({ idempotencyKey: "a" })')),
    ).toBe("70");
  });

  test("does not allow the retry of each conditional write in the error either", () => {
    expect(outcomeUnknown().message).toContain("cannot meet its condition twice");
  });
});

test("The error for a busy record does not recommend a write that skips its indexes", () =>
  withStore(async ({ kv }) => {
    const users = collection("users", z.number());
    const conflicts = transact(kv, async (tx) => {
      await users(tx).update("ann", (old) => (old ?? 0) + 1);
      await users(kv).update("ann", (old) => (old ?? 0) + 1);
    });
    await expect(conflicts).rejects.toThrow("never change a record of a collection that way");
  }));

describe("docs/guides/handle-outages.md", () => {
  const sections = sectionsOf("handle-outages");
  const [isOutage] = /^function isOutage.*?^}\n/ms.exec(readGuide("handle-outages"))!;
  const exampleOf = (heading: string): string =>
    asExample(
      'import { hasCode, QuorumKVError } from "quorumkv";\n',
      isOutage,
      codeIn(sections.get(heading)!),
    );

  test("isAllowed allows 100 requests of all callers in each minute, also if a response is lost", () =>
    withRecipe<{ isAllowed: (user: string) => Promise<boolean> }>(
      // A write takes 300 ms here, so the client could not retry within the example's timeout.
      exampleOf("Fail open or fail closed").replace('"500ms"', '"2s"'),
      async (recipe) => {
        const callers = [await recipe.start(), await recipe.start()] as const;
        const [{ isAllowed, loseResponse }] = callers;
        loseResponse();
        const calls = Array.from({ length: 105 }, (_, i) => callers[i % 2]!.isAllowed("bob"));
        expect((await Promise.all(calls)).filter(Boolean)).toHaveLength(100);
        await recipe.pause(55);
        expect([await isAllowed("bob"), await isAllowed("cy")]).toEqual([false, true]);
        await recipe.pause(6);
        expect(await isAllowed("bob")).toBe(true);
      },
    ));

  test("saveCart does not deny a write whose response is lost, beside another caller", () =>
    withRecipe<{ saveCart: (user: string, cart: object) => Promise<string> }>(
      exampleOf("Writes with an unknown outcome"),
      async (recipe) => {
        const [one, other] = [await recipe.start(), await recipe.start()];
        one.loseResponse(() => Promise.all([other.saveCart("bob", { items: 2 }), recipe.pause(3)]));
        expect(await one.saveCart("bob", { items: 1 })).toBe("maybe saved");
        await recipe.pause(5);
        expect(await other.kv.get("carts/bob", "json")).toEqual({ items: 2 });
      },
    ));

  test("two callers of a lock take turns, also if a response is lost", () =>
    withRecipe(asExample(), async (recipe) => {
      const callers = [await recipe.start(), await recipe.start()] as const;
      const events: string[] = [];
      async function work({ kv }: (typeof callers)[number]) {
        const lock = await kv.lock("report", { wait: "10s" });
        events.push("begins");
        await recipe.pause(1);
        events.push("ends");
        await lock.release();
      }
      callers[0].loseResponse();
      await Promise.all(callers.map(work));
      expect(events).toEqual(["begins", "ends", "begins", "ends"]);
    }));
});

test("An API key is revoked after a lost response, and that of another caller stays valid", () =>
  withRecipe<Record<"issueKey" | "revokeKey" | "authenticate", (text: string) => Promise<string>>>(
    apiKeysExample,
    async (recipe) => {
      const [one, other] = [await recipe.start(), await recipe.start()];
      one.loseResponse();
      const [revoked, kept] = await Promise.all([one.issueKey("bob"), other.issueKey("bob")]);
      await one.timeOutAfterWrite(() => one.revokeKey(revoked));
      await one.revokeKey(revoked);
      await recipe.pause(5);
      expect(await other.authenticate(revoked)).toEqual({ status: 401 });
      expect(await one.authenticate(kept)).toEqual({ user: "bob" });
    },
  ));

describe("The reservation of credits in docs/reference/queues.md", () => {
  interface Credits {
    readonly reserve: (callId: string) => Promise<void>;
    readonly settle: (callId: string, used: number) => Promise<void>;
  }
  const page = readFileSync(join(import.meta.dirname, "../../docs/reference/queues.md"), "utf8");
  const example = page.slice(page.indexOf("## Cancel"));
  const names = { ...unchecked, queue, z };

  test("acts once for two callers", () =>
    withRecipe<Credits>(example, async (recipe) => {
      const callers = [await recipe.start({}, names), await recipe.start({}, names)];
      await recipe.store.kv.put("balance", 100);
      await Promise.all(callers.map(({ reserve }) => reserve("a")));
      await Promise.all(callers.map(({ settle }) => settle("a", 7)));
      expect(await recipe.store.kv.get("balance")).toBe("93");
    }));

  test("acts once after lost responses, and refunds only a call that was not settled", () =>
    withRecipe<Credits>(example, async (recipe) => {
      const { kv, reserve, settle, timeOutAfterWrite } = await recipe.start({}, names);
      await kv.put("balance", 100);
      for (const call of [() => reserve("a"), () => settle("a", 7), () => reserve("b")]) {
        await timeOutAfterWrite(call);
        await call();
      }
      expect(await kv.get("balance")).toBe("83");
      await recipe.pause(301);
      // The example ends with a drain.
      await recipe.start({}, names);
      await settle("b", 7);
      expect(await kv.get("balance")).toBe("93");
    }));
});

describe("The Worker of the tutorial", () => {
  interface Worker {
    fetch(request: Request, env: object, context: object): Promise<Response>;
    scheduled(controller: object, env: object): Promise<void>;
  }
  const files = ["2. Define the data", "3. Write the job", "4. Write the Worker"].map((heading) =>
    codeIn(sectionsOf("tutorial").get(heading)!)
      .replace(/^export \{.*\n/m, "")
      .replace(/^export default/m, "const handlers =")
      .replaceAll(/^export /gm, ""),
  );

  async function withTutorial(work: (recipe: RecipeUnderTest<unknown>) => Promise<void>) {
    const program = await toProgram([`${files.join("")}return { worker: handlers };`]);
    await withStore((store) => work(new RecipeUnderTest(store, program)));
  }

  /** Starts an isolate, whose `waitUntil` keeps running. */
  async function start(recipe: RecipeUnderTest<unknown>, mails: string[]) {
    const isolate = await recipe.start(
      {},
      {
        Hono,
        hasCode,
        QuorumKVError,
        collection,
        transact,
        queue,
        z,
        exports: { Store: () => null },
        createApp: () => null,
        QuorumKV: function () {
          return isolate.kv;
        },
        console: { log: (mail: string) => mails.push(mail), error: () => {} },
      },
    );
    const { worker } = isolate as unknown as { worker: Worker };
    async function signUp(name: string, email = `${name}@example.com`): Promise<number> {
      const request = new Request("https://app.example/users", {
        method: "POST",
        body: JSON.stringify({ name, email }),
      });
      return (await worker.fetch(request, {}, { waitUntil: () => {} })).status;
    }
    return { ...isolate, signUp, runCron: () => worker.scheduled({ cron: "* * * * *" }, {}) };
  }

  test("accepts an address from one of two callers, and no invalid one", () =>
    withTutorial(async (recipe) => {
      const mails: string[] = [];
      const callers = [await start(recipe, mails), await start(recipe, mails)] as const;
      const statuses = await Promise.all(callers.map(({ signUp }) => signUp("ann")));
      expect([statuses.toSorted((a, b) => a - b), await callers[0].signUp("bob", "bob")]).toEqual([
        [201, 409],
        400,
      ]);
      await recipe.pause(5);
      expect([mails, await recipe.store.kv.get("mails-sent")]).toEqual([["Welcome, ann!"], "1"]);
    }));

  test("sends one mail after a lost response, also if cron runs overlap", () =>
    withTutorial(async (recipe) => {
      const mails: string[] = [];
      const [one, other] = [await start(recipe, mails), await start(recipe, mails)];
      void one.loseCommitResponse().then(() => one.disconnect());
      expect(await one.signUp("ann")).toBe(503);
      one.disconnect(false);
      expect([await one.signUp("ann"), mails]).toEqual([409, []]);
      await Promise.all([one.runCron(), other.runCron()]);
      expect([mails, await recipe.store.kv.get("mails-sent")]).toEqual([["Welcome, ann!"], "1"]);
    }));
});
