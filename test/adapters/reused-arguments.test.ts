/** An adapter stores its arguments as they were at the call, although the caller changes them at once. */
import { describe, expect, test } from "vitest";
import KeyvQuorumKV from "../../src/adapters/keyv.ts";
import { QuorumKVEvents } from "../../src/adapters/mcp.ts";
import { asRedis, asUpstash } from "../../src/adapters/redis.ts";
import quorumkvDriver from "../../src/adapters/unstorage.ts";
import { asKVNamespace } from "../../src/adapters/workers-kv.ts";
import type { QuorumKV } from "../../src/client/index.ts";
import { ClientUnderTest, type Fault } from "../client/client-under-test.ts";
import { onRealStores } from "../edge/store-under-test.ts";

onRealStores();

const names = ["ann", "bob", "cyd"];
const textOf = (bytes: Uint8Array | null): string => new TextDecoder().decode(bytes!);

/** Begins a write for each name, all with one view of a buffer and one object. */
function writeAll(
  write: (name: string, bytes: Uint8Array, data: { name: string }) => Promise<unknown>,
): Promise<unknown[]> {
  const bytes = Buffer.from("-----").subarray(1, 4);
  const data = { name: "" };
  const writes = names.map((name) => {
    bytes.write(name);
    data.name = name;
    return write(name, bytes, data);
  });
  bytes.fill(120);
  data.name = "xxx";
  return Promise.all(writes);
}

describe.each<Fault | null>([null, "loseRequest"])("With the fault %s", (fault) => {
  async function open(): Promise<QuorumKV> {
    const { kv, faults } = new ClientUnderTest();
    // A write is retried only after a first response.
    await kv.put("first", "1");
    faults.push(fault);
    return kv;
  }

  test.each([
    ["short", ""],
    ["long", "k".repeat(3000)],
  ])("unstorage keeps values and options of %s keys", async (_, prefix) => {
    const driver = quorumkvDriver({ client: await open(), all: true });
    await writeAll((name, bytes, metadata) =>
      Promise.all([
        driver.setItemRaw(`${prefix}raw-${name}`, bytes, { metadata }),
        driver.setItemRaw(`${prefix}data-${name}`, metadata as never),
        driver.setItems(
          ["a", "b"].map((key) => ({ key: prefix + key + name, value: "", options: { metadata } })),
        ),
      ]),
    );
    for (const name of names) {
      expect(textOf(await driver.getItemRaw(`${prefix}raw-${name}`))).toBe(name);
      expect(await driver.getItem(`${prefix}data-${name}`)).toBe(JSON.stringify({ name }));
      expect(await driver.getMeta(`${prefix}data-${name}`)).toMatchObject({
        contentType: prefix === "" ? "application/json" : null,
      });
      for (const key of ["raw-", "a", "b"])
        expect(await driver.getMeta(prefix + key + name)).toMatchObject({ name });
    }
  });

  test("unstorage still refuses what JSON would lose", async () => {
    const driver = quorumkvDriver({ client: await open(), all: true });
    for (const value of [new Date(), { map: new Map() }, [Promise.resolve()], null]) {
      const written = driver.setItemRaw("a", value as never);
      await expect(written).rejects.toMatchObject({ code: "bad_value" });
    }
    const written = driver.setItem("a", "", { metadata: { id: 1n } });
    await expect(written).rejects.toMatchObject({ code: "bad_metadata" });
  });

  test("Keyv keeps the items of setMany and the keys of deleteMany", async () => {
    const store = new KeyvQuorumKV({ client: await open(), all: true });
    const item = { key: "", value: "" };
    await writeAll((name) => store.setMany([Object.assign(item, { key: name, value: name })]));
    const keys = ["bob"];
    const deleted = store.deleteMany(keys);
    keys[0] = "ann";
    await deleted;
    expect(await store.getMany(names)).toEqual(["ann", undefined, "cyd"]);
  });

  test.each([null, "refuse"] as const)(
    "Workers KV with conflicts: %s keeps a write that waits for another",
    async (conflicts) => {
      const kv = await open();
      const namespace = asKVNamespace(kv, { conflicts });
      await writeAll((name, bytes, metadata) =>
        Promise.all([0, 1].map(() => namespace.put(name, bytes, { metadata }))),
      );
      for (const name of names)
        expect(await kv.entry(name)).toMatchObject({ value: name, metadata: { name } });
    },
  );

  test.each([false, true])("Redis with NX: %s keeps bytes and options", async (NX) => {
    const kv = await open();
    const options = { NX, XX: false, expiration: { type: "EX" as const, value: 3600 } };
    const written = writeAll((name, bytes) => asRedis(kv).set(name, bytes, options));
    Object.assign(options, { NX: false, XX: true }).expiration.value = -1;
    expect(await written).toEqual(["OK", "OK", "OK"]);
    expect(await asRedis(kv).mGet(names)).toEqual(names);
  });

  test("Upstash keeps data", async () => {
    const redis = asUpstash(await open());
    await writeAll((name, _, data) => redis.set(name, data));
    for (const name of names) expect(await redis.get(name)).toEqual({ name });
  });

  test("MCP keeps the events that wait for earlier ones", async () => {
    const events = new QuorumKVEvents(await open(), { prefix: "events/" });
    const stream = "_GET_stream";
    const first = events.storeEvent(stream, {});
    await writeAll((_name, _bytes, data) => events.storeEvent(stream, data));
    const sent: unknown[] = [];
    await events.replayEventsAfter(await first, { send: async (_, data) => void sent.push(data) });
    expect(sent).toEqual(names.map((name) => ({ name })));
  });
});
