/** A queue of pointers serves one queue of the tenants. Another scheduler would end its pointers without running their jobs. */
import { expect, test } from "vitest";
import { z } from "zod";
import { queue, tenantScheduler } from "../../src/structures/queue.ts";
import { type Store, withStore } from "./store.ts";

function schedulerOf(store: Store, name: string, pointers = "pointers") {
  const kv = store.open();
  const open = (tenant: string) => kv.namespace(tenant);
  const scheduler = tenantScheduler(queue(name, z.string()), { shared: kv, pointers, open });
  return {
    enqueue: (tenant: string) => scheduler.enqueue(tenant, open(tenant), "job"),
    planVisit: (tenant: string) => scheduler.planVisit(tenant),
    drain: async () => (await scheduler.drain(() => {})).done,
  };
}

const refusal = {
  code: "bad_parameter",
  outcome: "not_applied",
  message: expect.stringContaining("give the scheduler of hooks another name in pointers"),
};

test("A second scheduler with the same pointers is refused, and strands no job", () =>
  withStore(async (store) => {
    await schedulerOf(store, "mails").enqueue("a");
    const second = schedulerOf(store, "hooks");
    await expect(second.drain()).rejects.toMatchObject(refusal);
    await expect(second.enqueue("a")).rejects.toMatchObject(refusal);
    await expect(second.planVisit("a")).rejects.toThrow("belong to the queue mails");
    expect(await store.kv.namespace("a").count({ prefix: "hooks:due/" })).toBe(0);
    expect(await schedulerOf(store, "mails").drain()).toBe(1);
  }));

test("Of two schedulers that begin together, one is refused", () =>
  withStore(async (store) => {
    const first = ["mails", "hooks"].map((name) => schedulerOf(store, name).enqueue("a"));
    const statuses = (await Promise.allSettled(first)).map(({ status }) => status);
    expect(statuses.toSorted()).toEqual(["fulfilled", "rejected"]);
  }));

test("Many instances of one scheduler begin together, next to one with other pointers", () =>
  withStore(async (store) => {
    await Promise.all([
      ...["a", "a", "b"].map((tenant) => schedulerOf(store, "mails").enqueue(tenant)),
      schedulerOf(store, "hooks", "others").enqueue("a"),
    ]);
    await store.world.pause(1000);
    expect(await schedulerOf(store, "mails").drain()).toBe(3);
    expect(await schedulerOf(store, "hooks", "others").drain()).toBe(1);
  }));

test("The first drain takes over the pointers of release 0.14, which have no owner", () =>
  withStore(async (store) => {
    await schedulerOf(store, "mails").enqueue("a");
    await store.kv.delete("pointers:owner");
    expect(await schedulerOf(store, "mails").drain()).toBe(1);
    await expect(schedulerOf(store, "hooks").enqueue("a")).rejects.toMatchObject(refusal);
  }));

test("A full namespace that cannot store the owner is drained", () =>
  withStore(async (store) => {
    await schedulerOf(store, "mails").enqueue("a");
    await store.kv.delete("pointers:owner");
    const full = { code: "storage_full", detail: "full", outcome: "not_applied", retryable: false };
    const shared = store.open({
      intercept: async ({ method, path }, send) =>
        method === "PUT" && path.includes("owner") ? Response.json(full, { status: 507 }) : send(),
    });
    const open = (tenant: string) => shared.namespace(tenant);
    const scheduler = tenantScheduler(queue("mails", z.string()), {
      shared,
      pointers: "pointers",
      open,
    });
    expect(await scheduler.drain(() => {})).toMatchObject({ done: 1 });
  }));

test("A drain without pointers does not create the shared namespace", () =>
  withStore(async (store) => {
    const shared = store.kv.namespace("shared");
    const options = { shared, pointers: "pointers", open: () => store.kv };
    await tenantScheduler(queue("mails", z.string()), options).drain(() => {});
    expect((await store.world.ask("enam", "GET", "/v1/ns/shared")).status).toBe(404);
  }));
