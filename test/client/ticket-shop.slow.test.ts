/** Runs the ticket shop of docs/guides/recipes.md from the text of its page, in simulated time. */
import { expect, test } from "vitest";
import { z } from "zod";
import { collection } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { sectionsOf, withRecipe } from "./recipe-under-test.ts";

interface Shop {
  readonly hold: (show: string, orderId: string) => Promise<string>;
  readonly pay: (orderId: string, paymentId: string) => Promise<string>;
  readonly expireHolds: () => Promise<unknown>;
}

const shop = sectionsOf("recipes").get("Ticket shop")!;
const refunds = queue("refunds", z.unknown());

test("Simultaneous buyers get no more tickets than there are", () =>
  withRecipe<Shop>(shop, async (recipe) => {
    const { kv, hold } = await recipe.start();
    await kv.put("stock/a", 3);
    const results = await Promise.all(Array.from({ length: 20 }, (_, i) => hold("a", `o${i}`)));
    expect(results.filter((result) => result === "held")).toHaveLength(3);
    expect(await kv.get("stock/a")).toBe("0");
  }));

test("Only an unpaid hold expires, and each late or second payment is refunded once", () =>
  withRecipe<Shop>(shop, async (recipe) => {
    const { kv, hold, pay, expireHolds } = await recipe.start();
    await kv.put("stock/a", 1);
    await hold("a", "o");
    await recipe.pause(590);
    await expireHolds();
    expect(await kv.get("stock/a")).toBe("0");
    await recipe.pause(20);
    await expireHolds();
    expect([await kv.get("stock/a"), await kv.get("stock/gig")]).toEqual(["1", "0"]);

    const late = await Promise.all([pay("o", "late"), pay("o", "late")]);
    expect(late.toSorted()).toEqual(["duplicate", "refund"]);
    expect(await pay("order-1", "second")).toBe("refund");
    expect(await refunds(kv).stats()).toMatchObject({ due: 2 });
  }));

test("An order whose payment races with its expiration is either paid or back in stock", () =>
  withRecipe<Shop>(shop, async (recipe) => {
    const { kv, hold, pay, expireHolds } = await recipe.start();
    const ids = Array.from({ length: 9 }, (_, i) => `o${i}`);
    await kv.put("stock/a", ids.length);
    for (const id of ids) await hold("a", id);
    await recipe.pause(610);
    const payments = ids.map((id, i) => recipe.pause(i * i * 0.05).then(() => pay(id, id)));
    await expireHolds();
    const results = await Promise.all(payments);
    expect(new Set(results)).toEqual(new Set(["paid", "refund"]));
    const refunded = results.filter((result) => result === "refund");
    expect(await kv.get("stock/a", "json")).toBe(refunded.length);
  }));

test.each(["dead", "silent"] as const)("Retries after an outage act once (%s replicas)", (mode) =>
  withRecipe<Shop>(shop, async (recipe) => {
    const { kv, hold, pay } = await recipe.start();
    await kv.put("stock/a", 3);
    await recipe.expectFailureInOutage(mode, () => hold("a", "o"));
    expect([await hold("a", "o"), await hold("a", "o")]).toEqual(["held", "held"]);
    await recipe.expectFailureInOutage(mode, () => pay("o", "p"));
    expect([await pay("o", "p"), await kv.get("stock/a")]).toEqual(["paid", "2"]);
  }),
);

test("Retries after a lost response act once", () =>
  withRecipe<Shop>(shop, async (recipe) => {
    const { kv, hold, pay, timeOutAfterWrite } = await recipe.start();
    await kv.put("stock/a", 3);
    await timeOutAfterWrite(() => hold("a", "o"));
    expect(await hold("a", "o")).toBe("held");
    await timeOutAfterWrite(() => pay("o", "p"));
    expect([await pay("o", "p"), await hold("a", "o")]).toEqual(["duplicate", "paid"]);
    expect([await kv.get("stock/a"), (await refunds(kv).stats()).due]).toEqual(["2", 0]);
  }));

test("The id of a paid order is no ticket for another show", () =>
  withRecipe<Shop>(shop, async (recipe) => {
    const { hold } = await recipe.start();
    expect(await hold("gala", "order-1")).toBe("id taken");
  }));

test("A payment and an expiration keep the fields that a newer release has added", () =>
  withRecipe<Shop>(shop, async (recipe) => {
    const { kv, hold, pay, expireHolds } = await recipe.start();
    const orders = collection("ticket-orders", z.looseObject({}))(kv);
    await kv.put("stock/a", 2);
    for (const id of ["paid", "expired"]) {
      await hold("a", id);
      await orders.update(id, (order) => ({ ...order, customer: "ann" }));
    }
    await pay("paid", "p");
    await recipe.pause(610);
    await expireHolds();
    for (const state of ["paid", "expired"])
      expect(await orders.get(state)).toEqual({ show: "a", state, customer: "ann" });
  }));
