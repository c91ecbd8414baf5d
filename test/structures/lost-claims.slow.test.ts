/** A consumer that has lost the response to its claim finds out whether it has the job. */
import { expect, test } from "vitest";
import { z } from "zod";
import { queue } from "../../src/structures/queue.ts";
import { type Interceptor, type Sent, type Store, withStore } from "./store.ts";

const mails = queue("mails", z.string());

/** Drains the queue with a client whose first claim meets `instead`, and gets no response. Returns the jobs and errors. */
async function drainWithLostClaim(
  store: Store,
  instead: Interceptor,
  before: (request: Sent) => Promise<unknown> | null = () => null,
): Promise<unknown[]> {
  let isLost = false;
  const intercept: Interceptor = async (request, send) => {
    if (isLost) await before(request);
    if (isLost || !/"put".*mails:due\//.test(request.body)) return send();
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
    expect(await drainWithLostClaim(store, (_, send) => send(), cancel)).toEqual([]);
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
