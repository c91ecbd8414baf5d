/** A tenant leaves, in the runtime whose streams and buckets differ from those of Node. */
import { reset } from "cloudflare:test";
import { env, exports } from "cloudflare:workers";
import { afterEach, beforeEach, expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { Namespaces } from "../../src/client/namespaces.ts";
import { keepLeader } from "../replica/group-under-test.ts";

beforeEach(keepLeader);
afterEach(() => reset());

async function readAll(stream: ReadableStream<Uint8Array>): Promise<string> {
  let text = "";
  for await (const part of stream) text += new TextDecoder().decode(part);
  return text;
}

test("A binding exports a tenant, and deletes it with its backups", async () => {
  const store = exports.Store({
    props: { namespaces: ["tenant-*"], can: ["admin", "read", "write"] },
  });
  const namespaces = new Namespaces(store);
  await new QuorumKV(store, { namespace: "tenant-a" }).put("a", "1");
  const backup = await store.fetch("http://store/v1/ns/tenant-a/backups", { method: "POST" });
  expect(await backup.json()).toMatchObject({ count: 1 });
  expect(await readAll(await namespaces.export("tenant-a"))).toContain('{"done":true,"count":1,');

  const cutting = new Namespaces({
    async fetch(url: string, init?: RequestInit): Promise<Response> {
      const response = await store.fetch(url, init);
      return new Response((await readAll(response.body!)).replace(/{"done".*\n/, ""), response);
    },
  });
  await expect(readAll(await cutting.export("tenant-a"))).rejects.toThrow("is incomplete");

  expect(await namespaces.delete("tenant-a", { backups: true })).toEqual({ deleted: true });
  const { BACKUPS } = env as typeof env & { readonly BACKUPS: R2Bucket };
  expect((await BACKUPS.list({ prefix: "tenant-a/" })).objects).toEqual([]);
});
