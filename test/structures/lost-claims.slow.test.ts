/** A consumer that has lost the response to its claim finds out whether it has the job. */
import { expect, test } from "vitest";
import { z } from "zod";
import { queue } from "../../src/structures/queue.ts";
import { type Interceptor, type Sent, type Store, withStore } from "./store.ts";

const mails = queue("mails", z.string());

interface LossOptions {
  /** Runs before each later request. */
  readonly before?: (request: Sent) => Promise<unknown> | null;
  /** Matches the body of the claim. */
  readonly claim?: RegExp;
}

/** Drains the queue with a client whose first claim meets `instead`, and gets no response. Returns the jobs and errors. */
async function drainWithLostClaim(
  store: Store,
  instead: Interceptor,
  { before, claim = /"put".*mails:due\// }: LossOptions = {},
): Promise<unknown[]> {
  let isLost = false;
  const intercept: Interceptor = async (request, send) => {
    if (isLost) await before?.(request);
    if (isLost || !claim.test(request.body)) return send();
    isLost = true;
    await instead(request, send);
    throw new TypeError("fetch failed");
  };
  const seen: unknown[] = [];
  // Without the client's retries, the queue has to repeat the claim.
  await mails(store.open({ intercept, retryMs: 0 })).drain(({ data }) => void seen.push(data), {
    onError: (error) => void seen.push(error),
  });
  return seen;
}

test("A consumer runs the job that its lost claim has got", () =>
  withStore(async (store) => {
    await mails(store.kv).enqueue("hello");
    expect(await drainWithLostClaim(store, (_, send) => send())).toEqual(["hello"]);
  }));

test("A job that is cancelled after its claim is no invalid record", () =>
  withStore(async (store) => {
    const id = await mails(store.kv).enqueue("hello");
    const cancel = ({ path }: Sent) =>
      decodeURIComponent(path).includes("/keys/mails:data/") ? mails(store.kv).cancel(id) : null;
    expect(await drainWithLostClaim(store, (_, send) => send(), { before: cancel })).toEqual([]);
    expect(await store.names("mails:data/")).toEqual([]);
  }));

test("A consumer leaves a job to another one that has computed the same receipt", () =>
  withStore(async (store) => {
    await mails(store.kv).enqueue("hello");
    const rival: Interceptor = ({ method, path, body }) =>
      store.world.fetch("enam", method, path, { body: body.replace(/"owner":"/, "$&other-") });
    expect(await drainWithLostClaim(store, rival)).toEqual([]);
    expect(await store.names("mails:due/")).toEqual([expect.stringContaining("/1/")]);
  }));

/** Runs a test in a full namespace that has this many jobs. */
const whenFull = (work: (store: Store) => Promise<void>, jobs = 1): Promise<void> =>
  withStore(
    async (store) => {
      for (let n = 0; n < jobs; n++) await mails(store.kv).enqueue("hello");
      // The leader measures its size once a second, so these puts take it well beyond the limit.
      await Promise.allSettled([1, 2, 3].map((n) => store.kv.put(`${n}`, "x".repeat(900_000))));
      await store.world.pause(2000);
      await work(store);
    },
    { vars: { STORAGE_BYTES: "1048576" } },
  );

/** A full namespace refuses the claim with an owner. */
const withoutOwner = { claim: /^(?!.*"owner").*"put".*mails:due\// };

test("In a full namespace, a consumer runs the job that its lost claim has got", () =>
  whenFull(async (store) => {
    let status = 0;
    const lose: Interceptor = async (_, send) => {
      const response = await send();
      ({ status } = response);
      return response;
    };
    expect([await drainWithLostClaim(store, lose, withoutOwner), status]).toEqual([["hello"], 200]);
  }));

test("In a full namespace, a consumer leaves a job to another one with the same receipt", () =>
  whenFull(async (store) => {
    const rival: Interceptor = ({ method, path, body }) =>
      store.world.fetch("enam", method, path, { body });
    expect(await drainWithLostClaim(store, rival, withoutOwner)).toEqual([]);
    expect(await store.names("mails:due/")).toEqual([expect.stringContaining("/1/")]);
  }));

test("In a full namespace, a consumer claims the rest of a batch from which another one has taken a job", () =>
  whenFull(async (store) => {
    let isTaken = false;
    const intercept: Interceptor = async ({ body }, send) => {
      if (!isTaken && withoutOwner.claim.test(body)) isTaken = !!(await mails(store.kv).claim());
      return send();
    };
    const { done } = await mails(store.open({ intercept })).drain(() => {}, { concurrency: 2 });
    expect([isTaken, done]).toEqual([true, 1]);
  }, 2));
