/** Neither a handler nor the caller of `claim` gets a job whose claim has ended. */
import { expect, test } from "vitest";
import { z } from "zod";
import type { QuorumKV } from "../../src/client/index.ts";
import { queue } from "../../src/structures/queue.ts";
import { codeOf, type Store, withStore } from "./store.ts";

const options = { timeout: "3s", retries: ["1h"] };
const mails = queue("mails", z.string(), options);

/** Returns a client whose first claims get their response after their timeout. `meanwhile` runs just before that. */
function withLateClaims(store: Store, count: number, meanwhile?: () => Promise<unknown>): QuorumKV {
  let left = count;
  return store.open({
    async intercept({ body }, send) {
      const response = await send();
      if (!body.includes('"owner"') || left-- <= 0) return response;
      await store.world.pause(4000);
      await meanwhile?.();
      return response;
    },
  });
}

/** Returns the counts of a drain, with the attempts that its handler has seen and the codes of the errors. */
async function drain(jobs: ReturnType<typeof mails>) {
  const [attempts, errors]: [number[], unknown[]] = [[], []];
  const onError = (error: unknown): void => void errors.push((error as { code: string }).code);
  const counts = await jobs.drain(({ attempt }) => void attempts.push(attempt), { onError });
  return { ...counts, attempts, errors };
}

test("A consumer does not start a job that another one has finished during its late claim", () =>
  withStore(async (store) => {
    await mails(store.kv).enqueue("hello");
    const rival = async () => expect(await drain(mails(store.kv))).toMatchObject({ done: 1 });
    expect(await drain(mails(withLateClaims(store, 1, rival)))).toMatchObject({ attempts: [] });
  }));

test("A consumer renews a late claim, and the job loses no attempt", () =>
  withStore(async (store) => {
    await mails(store.kv).enqueue("hello");
    const result = await drain(mails(withLateClaims(store, 1)));
    expect(result).toMatchObject({ done: 1, attempts: [1], errors: [] });
  }));

test("A stopped consumer gives a renewed claim back with its attempt", () =>
  withStore(async (store) => {
    await mails(store.kv).enqueue("hello");
    const before = await store.names("mails:due/");
    const stop = new AbortController();
    const slow = withLateClaims(store, 1, async () => stop.abort());
    await mails(slow).drain(() => {}, { signal: stop.signal });
    expect(await store.names("mails:due/")).toEqual(before);
  }));

test("The attempt fails without its handler if the renewal is late too", () =>
  withStore(async (store) => {
    await mails(store.kv).enqueue("hello");
    const result = await drain(mails(withLateClaims(store, 2)));
    expect(result).toMatchObject({ failed: 1, attempts: [], errors: ["job_timeout"] });
  }));

/** The same queue, with a schema that waits for something. */
const checkedBy = (check: () => Promise<unknown>) =>
  queue(
    "mails",
    z.string().refine(() => check().then(() => true)),
    options,
  );

test("A handler does not start if the check of the data has outlasted the claim", () =>
  withStore(async (store) => {
    await mails(store.kv).enqueue("hello");
    const result = await drain(checkedBy(() => store.world.pause(4000))(store.kv));
    await store.world.pause(4000);
    expect(result).toMatchObject({ failed: 1, attempts: [], errors: ["job_timeout"] });
  }));

test("A handler does not start if its process has cancelled the job during the check of the data", () =>
  withStore(async (store) => {
    const id = await mails(store.kv).enqueue("hello");
    const result = await drain(checkedBy(() => mails(store.kv).cancel(id))(store.kv));
    expect(result).toMatchObject({ lost: 1, attempts: [], errors: [] });
  }));

test("claim renews a late claim", () =>
  withStore(async (store) => {
    await mails(store.kv).enqueue("hello");
    expect(await mails(withLateClaims(store, 1)).claim()).toMatchObject({ attempt: 1 });
    expect(await mails(store.kv).claim()).toBeNull();
  }));

test("claim returns no job whose renewal is late too", () =>
  withStore(async (store) => {
    await mails(store.kv).enqueue("hello");
    expect(await codeOf(mails(withLateClaims(store, 2)).claim())).toBe("job_timeout");
    expect(await mails(store.kv).claim()).toMatchObject({ attempt: 1 });
  }));

test("claim with a timeout below the round trip costs no job an attempt", () =>
  withStore(async (store) => {
    const once = queue("mails", z.string(), { timeout: "3s", retries: [] });
    for (const data of ["a", "b", "c"]) await once(store.kv).enqueue(data);
    const before = await store.names("mails:");
    const code = await codeOf(once(withLateClaims(store, Infinity)).claim());
    expect({ code, names: await store.names("mails:") }).toEqual({
      code: "job_timeout",
      names: before,
    });
  }));
