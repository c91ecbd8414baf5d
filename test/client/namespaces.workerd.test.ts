/** A tenant leaves, in the runtime whose streams and buckets differ from those of Node. */
import { reset } from "cloudflare:test";
import { env, exports } from "cloudflare:workers";
import { afterEach, beforeEach, expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { Namespaces } from "../../src/client/namespaces.ts";
import { keepLeader } from "../replica/group-under-test.ts";
import { maxWaitMs } from "../support/eventually.ts";
import { exportToR2 } from "./export-to-r2.ts";

const { BACKUPS } = env as typeof env & { readonly BACKUPS: R2Bucket };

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
  await new QuorumKV(store, { namespace: "tenant-a", timeout: `${maxWaitMs}ms` }).put("a", "1");
  const backup = await store.fetch("http://store/v1/ns/tenant-a/backups", { method: "POST" });
  expect(await backup.json()).toMatchObject({ count: 1 });
  expect(await readAll(await namespaces.export("tenant-a"))).toContain('{"done":true,"count":1,');
  const { key } = await exportToR2(namespaces, "tenant-a", BACKUPS);
  expect(await (await BACKUPS.get(key))!.text()).toContain('{"done":true,"count":1,');

  const cutting = new Namespaces({
    async fetch(url: string, init?: RequestInit): Promise<Response> {
      const response = await store.fetch(url, init);
      return new Response((await readAll(response.body!)).replace(/{"done".*\n/, ""), response);
    },
  });
  await expect(readAll(await cutting.export("tenant-a"))).rejects.toThrow("is incomplete");

  expect(await namespaces.delete("tenant-a", { backups: true })).toEqual({ deleted: true });
  expect((await BACKUPS.list({ prefix: "tenant-a/" })).objects).toEqual([]);
});

test("An export into R2 joins its parts, and stores nothing of an incomplete export", async () => {
  const exporting = (text: string) =>
    new Namespaces({ fetch: async () => new Response(text, { headers: { "KV-Revision": "1" } }) });
  const lines = `${"0123456789abcdef".repeat(64)}\n`.repeat(5200);
  const whole = `${lines}{"done":true}\n`;
  const { key, etag } = await exportToR2(exporting(whole), "a", BACKUPS);
  expect(etag).toMatch(/-2$/);
  await expect(exportToR2(exporting(lines), "a", BACKUPS)).rejects.toThrow("is incomplete");
  expect((await (await BACKUPS.get(key))!.text()) === whole).toBe(true);
});
