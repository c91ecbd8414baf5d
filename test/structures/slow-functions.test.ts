/** Functions of `update` and `transact` that take half of the timeout. */
import { expect, test } from "vitest";
import { transact } from "../../src/structures/collection.ts";
import { withStore } from "./store.ts";

const timeout = "5s";
const slowMs = 2500;

test("Two updates that compute a missing value both return the stored one", () =>
  withStore(async (store) => {
    const fill = async (page: string) => {
      const render = () => store.world.pause(slowMs).then(() => page);
      const kv = store.open({ timeout });
      return (await kv.update("home", (old) => (old === null ? render() : undefined)))?.value;
    };
    const pages = await Promise.all(["a", "b"].map(fill));
    expect(pages).toEqual(Array(2).fill(await store.kv.get("home")));
  }));

test("The concurrent duplicate of a slow transaction returns the first result", () =>
  withStore(async (store) => {
    const pay = (amount: number) =>
      transact(
        store.open(),
        async (tx) => {
          await store.world.pause(slowMs);
          tx.increment("paid", amount);
          return amount;
        },
        { idempotencyKey: "payment", input: "pay", timeout },
      );
    const amounts = await Promise.all([10, 25].map(pay));
    expect(amounts).toEqual(Array(2).fill(await store.kv.get("paid", "json")));
  }));

test("An update whose function is slow again ends with a timeout, and writes nothing", () =>
  withStore(async ({ kv, world }) => {
    const lose = () => Promise.all([kv.increment("n"), world.pause(slowMs)]).then(() => "lost");
    await expect(kv.update("n", lose, { timeout })).rejects.toMatchObject({
      code: "timeout",
      outcome: "not_applied",
    });
    expect(await kv.get("n")).toBe("2");
  }));
