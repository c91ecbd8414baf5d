/** The Worker of docs/guides/tenants.md, with the props that the guide gives its bindings. */
import { expect, test } from "vitest";
import { z } from "zod";
import * as client from "../../src/client/index.ts";
import { Namespaces } from "../../src/client/namespaces.ts";
import { createApp } from "../../src/edge/app.ts";
import * as queue from "../../src/structures/queue.ts";
import { compile, sectionsOf } from "../client/recipe-under-test.ts";
import { GuardedStore, rootToken } from "../edge/access/guarded-store.ts";
import { lifetime } from "../edge/edge-under-test.ts";
import { run } from "../support/manual/run-examples.ts";
import { codeOf } from "./store.ts";
import { propsOf } from "./tenant-bindings.ts";

const section = sectionsOf("tenants").get("Visit only the tenants that have work")!;
// The timeout of the guide is too short for a busy machine.
const program = await compile(section.replace('timeout: "5s"', 'timeout: "1m"'));

interface Functions {
  enqueue: (env: object, tenant: string, tx: queue.Tx, url: string) => Promise<string>;
  open: (env: object, namespace: string) => client.QuorumKV;
  worker: { scheduled(controller: null, env: object): Promise<void> };
}

test("The binding runs the jobs of a tenant, but neither deletes a tenant nor creates it again", async () => {
  const [store, app] = [new GuardedStore(), createApp({ isForBindings: true })];
  const bind = (props?: object): client.Binding => ({
    fetch: async (url: string, init?: RequestInit) =>
      app.fetch(new Request(url, init), store.env, {
        ...lifetime,
        props,
      }),
  });
  const [env, admin] = [{ KV: bind(propsOf("KV")) }, new Namespaces(bind(propsOf("KV_ADMIN")))];
  const sent: string[] = [];
  const fetch = async (url: string) => (sent.push(url), new Response());
  const modules = { quorumkv: client, "quorumkv/queue": queue, zod: { z } };
  const { enqueue, open, worker } = (await run(program, { modules, fetch })) as Functions;
  const add = (tenant: string): Promise<string> =>
    codeOf(
      queue.transact(open(env, tenant), (tx) =>
        enqueue(env, tenant, tx, `https://receiver.example/${tenant}`),
      ),
    );

  await new Namespaces(bind(), { token: rootToken }).create("shared");
  for (const tenant of ["tenant-acme", "tenant-gone"]) await admin.create(tenant);
  await admin.delete("tenant-gone");
  expect([await add("tenant-acme"), await add("tenant-gone")]).toEqual([
    "no error",
    "namespace_not_found",
  ]);
  expect(await codeOf(new Namespaces(env.KV).delete("tenant-acme"))).toBe("forbidden");
  await worker.scheduled(null, env);
  expect(sent).toEqual(["https://receiver.example/tenant-acme"]);
  expect((await admin.list()).map(({ name }) => name)).toEqual(["tenant-acme"]);
});
