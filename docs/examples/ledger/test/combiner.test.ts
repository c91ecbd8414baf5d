import { env, exports } from "cloudflare:workers";
import { faultsOf } from "quorumkv/faults";
import { afterEach, beforeEach, expect, test } from "vitest";
import type { Command } from "../src/auction.ts";
import { type Receipt, send } from "../src/combiner.ts";

const faults = faultsOf(exports.Store);
let lot: string;

beforeEach(() => void (lot = crypto.randomUUID()));
afterEach(() => faults.reset());

const bid = (bidder: string, limit: number): Command => ({ type: "bid", bidder, limit });
const close = () => send(env, lot, "close", { type: "close" });
const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1);

/** The leader's own bids leave the price as it is, so all are accepted in any order. */
const raise = (n: number) => send(env, lot, `bid-${n}`, bid("ann", 100 + n));

const positionsOf = (receipts: Receipt[]): number[] =>
  receipts.map((each) => ("result" in each ? each.result.bids : 0)).toSorted((a, b) => a - b);

test("the highest bidder wins, and pays 1 more than the second highest bid", async () => {
  await Promise.all([20, 90, 50, 30].map((n) => send(env, lot, `${n}`, bid(`bidder-${n}`, n))));
  expect(await close()).toMatchObject({ result: { leader: "bidder-90", price: 51 } });
  expect(await raise(1)).toEqual({ error: "the auction is closed" });
});

test("more calls than fit into one commit each get their own result", async () => {
  expect(positionsOf(await Promise.all(upTo(200).map(raise)))).toEqual(upTo(200));
});

test("a refused call changes nothing, fails no other call, and keeps its error", async () => {
  await raise(1);
  const tooLow = () => send(env, lot, "low", bid("bob", 1));
  const receipts = await Promise.all([raise(2), tooLow(), raise(3)]);
  expect(positionsOf(receipts)).toEqual([0, 2, 3]);
  expect(await close()).toMatchObject({ result: { bids: 3 } });
  expect(await tooLow()).toEqual({ error: "bid a whole number above 1" });
});

test("calls that both objects run take effect once, with the same receipts", async () => {
  const runIn = (region: string, calls: number[]): Promise<Receipt[]> => {
    const object = env.COMBINER.getByName(`${region}/${lot}`);
    return Promise.all(calls.map(async (n) => object.run(lot, `bid-${n}`, bid("ann", 100 + n))));
  };
  const calls = upTo(20);
  const [east, west] = await Promise.all([runIn("enam", calls), runIn("wnam", calls.toReversed())]);
  expect(west.toReversed()).toEqual(east);
  expect(positionsOf(east)).toEqual(calls);
  expect(await close()).toMatchObject({ result: { bids: 20 } });
});

test("no call is lost or doubled when the store's leader crashes", async () => {
  await raise(1);
  const leader = await faults.leader();
  const before = upTo(10).map(raise);
  await faults.kill(leader);
  const receipts = await Promise.all(upTo(20).map(raise));
  expect(positionsOf(receipts)).toEqual(upTo(20));
  expect(await Promise.all(before)).toEqual(receipts.slice(0, 10));
});
