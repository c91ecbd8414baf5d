/** A consumer that is alone sends claims in parallel, and takes several claims from one list. */
import { expect, test } from "vitest";
import { z } from "zod";
import { queue, transact } from "../../src/structures/queue.ts";
import { type Interceptor, type Sent, type Store, withStore } from "./store.ts";

const jobs = queue("jobs", z.number(), { retries: [] });
const range = (count: number) => Array.from({ length: count }, (_, i) => i);
const isClaim = ({ body }: Sent) => body.includes('"owner"');
const isList = ({ method, path }: Sent) => method === "GET" && path.includes("prefix=");

async function enqueue({ kv }: Store, count: number) {
  const ids = [];
  for (let first = 0; first < count; first += 60) {
    const batch = range(count).slice(first, first + 60);
    ids.push(...(await transact(kv, (tx) => Promise.all(batch.map((n) => jobs(tx).enqueue(n))))));
  }
  return ids;
}

/** Intercepts the third claim, which is in the middle of the second round. */
function onThirdClaim(intercept: Interceptor): Interceptor {
  let claims = 0;
  return (request, send) =>
    isClaim(request) && ++claims === 3 ? intercept(request, send) : send();
}

test("A consumer reaches a concurrency of 1,000 in four rounds", () =>
  withStore(async (store) => {
    const { world } = store;
    await enqueue(store, 1000);
    const ran: number[] = [];
    const handler = ({ data }: { data: number }) => (ran.push(data), world.pause(5000));
    const draining = jobs(store.kv).drain(handler, { concurrency: 1000 });
    await world.pause(3500);
    expect(ran.length).toBe(1000);
    expect(await draining).toEqual({ done: 1000, failed: 0, lost: 0 });
    expect(ran.toSorted((a, b) => a - b)).toEqual(range(1000));
  }));

test("A drain throws the error of one claim, after it has run the jobs of the others", () =>
  withStore(async (store) => {
    await enqueue(store, 210);
    const intercept = onThirdClaim(() => store.world.fetch("enam", "POST", "/txn", { body: "{" }));
    const ran: number[] = [];
    const handler = ({ data }: { data: number }) => void ran.push(data);
    const draining = jobs(store.open({ intercept })).drain(handler, { concurrency: 1000 });
    await expect(draining).rejects.toMatchObject({ status: 400 });
    expect(ran.length).toBe(168);
    expect(await jobs(store.kv).drain(handler, { concurrency: 42 })).toMatchObject({ done: 42 });
    expect(ran.toSorted((a, b) => a - b)).toEqual(range(210));
  }));

test("A claim that hangs does not delay the jobs of the others", () =>
  withStore(async (store) => {
    await enqueue(store, 210);
    let [ran, ranMeanwhile] = [0, 0];
    const intercept = onThirdClaim(async (_, send) => {
      await store.world.pause(2000);
      ranMeanwhile = ran;
      return send();
    });
    const draining = jobs(store.open({ intercept })).drain(() => void ran++, { concurrency: 1000 });
    expect(await draining).toEqual({ done: 210, failed: 0, lost: 0 });
    expect([ranMeanwhile, ran]).toEqual([168, 210]);
  }));

test("Rounds stay small if the objects are slow, so that other clients wait little", () =>
  withStore(async (store) => {
    const { world } = store;
    await enqueue(store, 900);
    world.setCapacity({ slowdown: 8 });
    const draining = jobs(store.open()).drain(() => {}, { concurrency: 1000 });
    const writes = range(40).map(async (i) => {
      await world.pause(150 * i);
      return (await world.succeed("wnam", "PUT", `/keys/other${i}`, { body: "1" })).ms;
    });
    expect(Math.max(...(await Promise.all(writes)))).toBeLessThan(1500);
    expect(await draining).toEqual({ done: 900, failed: 0, lost: 0 });
  }));

test("Large jobs are claimed in small rounds", () =>
  withStore(async (store) => {
    const texts = queue("texts", z.string());
    for (let i = 0; i < 10; i++)
      await transact(store.kv, (tx) =>
        Promise.all(range(9).map(() => texts(tx).enqueue("x".repeat(96_000)))),
      );
    let [open, mostOpen] = [0, 0];
    const intercept: Interceptor = (request, send) => {
      if (!isClaim(request)) return send();
      mostOpen = Math.max(mostOpen, ++open);
      return send().finally(() => open--);
    };
    const { done } = await texts(store.open({ intercept })).drain(() => {}, { concurrency: 1000 });
    expect([done, mostOpen]).toEqual([90, 1]);
  }));

test("A consumer that is alone rarely lists, and keeps the order when jobs are cancelled", () =>
  withStore(async (store) => {
    const ids = await enqueue(store, 40);
    const [ran, cancelled] = [[] as number[], [6, 9, 10, 14]];
    const kv = store.open();
    let lists = 0;
    const intercept: Interceptor = (request, send) => ((lists += Number(isList(request))), send());
    await jobs(store.open({ intercept })).drain(async ({ data }) => {
      ran.push(data);
      for (let n = data + 1; cancelled.includes(n); n++) await jobs(kv).cancel(ids[n]!);
    });
    expect(ran).toEqual(range(40).filter((n) => !cancelled.includes(n)));
    expect(lists).toBeLessThanOrEqual(15);
  }));

test("A claim from an earlier list does not create a deleted namespace again", () =>
  withStore(async (store) => {
    await enqueue(store, 10);
    let claims = 0;
    const intercept: Interceptor = async (request, send) => {
      if (isClaim(request) && ++claims === 4)
        await store.world.succeed("enam", "DELETE", "/v1/ns/shop?confirm=shop");
      return send();
    };
    expect(await jobs(store.open({ intercept })).drain(() => {})).toMatchObject({ done: 3 });
    expect((await store.world.ask("enam", "GET", "/v1/ns/shop")).status).toBe(404);
  }));

test("After its machine was suspended, a consumer holds the jobs of an earlier list for their timeout", () =>
  withStore(async (store) => {
    const retried = queue("jobs", z.number(), { timeout: "1m" });
    await enqueue(store, 6);
    const ran: number[] = [];
    const note = ({ data }: { data: number }) => void ran.push(data);
    await retried(store.open()).drain(async (job) => {
      note(job);
      // A suspension leaves the monotonic clock behind the store's.
      if (job.data === 2) performance.now = () => store.world.agenda.nowMs - 120_000;
      if (job.data === 3) await retried(store.open()).drain(note);
    });
    expect(ran).toEqual(range(6));
  }));
