import { exports } from "cloudflare:workers";
import { QuorumKV } from "quorumkv";
import { expect, test } from "vitest";
import { refund, refundAbandoned, reserve, settle, topUp } from "../src/credits.ts";

async function createAccount(credits: number) {
  const kv = new QuorumKV(exports.Store({ props: { namespace: "default" } }), { timeout: "50s" });
  const account = crypto.randomUUID();
  await topUp(kv, account, "first", credits);
  const totals = async () => ({
    balance: Number(await kv.get(`balance/${account}`)),
    held: Number(await kv.get(`held/${account}`)),
  });
  return { kv, account, totals, hold: { account, id: "task/1", credits: 30 } };
}

test("simultaneous reservations never overdraw an account", async () => {
  const { kv, hold, totals } = await createAccount(100);
  const holds = Array.from({ length: 10 }, (_, i) => ({ ...hold, id: `task-${i}` }));
  const results = await Promise.all(holds.map((each) => reserve(kv, each)));
  expect(results.toSorted()).toEqual([...Array(7).fill("no credit"), ...Array(3).fill("reserved")]);
  expect(await totals()).toEqual({ balance: 10, held: 90 });
});

test("a reservation above the limit of holds names that limit, and changes nothing", async () => {
  const { kv, hold, totals } = await createAccount(20_000);
  expect(await reserve(kv, { ...hold, credits: 10_001 })).toBe("too much held");
  expect(await totals()).toEqual({ balance: 20_000, held: 0 });
});

test("each step takes effect once, even if its retry arrives after the next step", async () => {
  const { kv, account, hold, totals } = await createAccount(100);
  await topUp(kv, account, "first", 100);
  expect([await reserve(kv, hold), await reserve(kv, hold)]).toEqual(["reserved", "reserved"]);
  expect([await settle(kv, hold, 12), await settle(kv, hold, 12)]).toEqual([12, 12]);
  expect(await reserve(kv, hold)).toBe("id used");
  expect(await totals()).toEqual({ balance: 88, held: 0 });
});

test("each step takes effect once if its first response is lost", async () => {
  const { account, hold, totals } = await createAccount(100);
  const store = exports.Store({ props: { namespace: "default" } });
  let requests = 0;
  const fetch = async (url: string, init?: RequestInit) => {
    const response = await store.fetch(url, init);
    if (++requests % 2 === 0) return response;
    await response.text();
    throw new Error("Network connection lost.");
  };
  const lossy = new QuorumKV({ fetch }, { timeout: "50s" });
  await topUp(lossy, account, "second", 50);
  expect(await reserve(lossy, hold)).toBe("reserved");
  expect(await settle(lossy, hold, 12)).toBe(12);
  expect(await totals()).toEqual({ balance: 138, held: 0 });
});

test("if a settlement and a refund race, both report the one that has won", async () => {
  const { kv, hold, totals } = await createAccount(100);
  await reserve(kv, hold);
  const [settled, refunded] = await Promise.all([settle(kv, hold, 12), refund(kv, hold)]);
  expect(refunded).toBe(settled);
  expect(await totals()).toEqual({ balance: 100 - settled!, held: 0 });
});

test("wrong amounts create no credits", async () => {
  const { kv, hold, totals } = await createAccount(100);
  await reserve(kv, hold);
  expect(await reserve(kv, { ...hold, credits: 50 })).toBe("id used");
  expect(await refund(kv, { ...hold, credits: 50 })).toBeNull();
  await expect(reserve(kv, { ...hold, id: "other", credits: -1 })).rejects.toThrow(RangeError);
  for (const used of [-1, 0.5, 31])
    await expect(settle(kv, hold, used)).rejects.toThrow(RangeError);
  expect(await totals()).toEqual({ balance: 70, held: 30 });
});

test("an abandoned hold is refunded only after its time", async () => {
  const { kv, hold, totals } = await createAccount(100);
  const start = Date.now();
  await reserve(kv, hold);
  await refundAbandoned(kv, start);
  expect(await totals()).toEqual({ balance: 70, held: 30 });
  await refundAbandoned(kv, Date.now() + 1);
  expect(await settle(kv, hold, 12)).toBe(0);
  expect(await totals()).toEqual({ balance: 100, held: 0 });
});
