/** update() changes what it is asked to, and nothing else. */
import { describe, expect, test, vi } from "vitest";
import type { PutOptions, QuorumKV, UpdateOptions } from "../../src/client/index.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { ClientUnderTest } from "./client-under-test.ts";

onRealStores();

/** More digits than JavaScript keeps. */
const id = "12345678901234567890";

/** A value as the store has it, also where the client shows it in another way. */
async function stored({ store, fetch }: ClientUnderTest, key: string): Promise<object> {
  const response = await fetch(`http://store.test/v1/ns/${store.namespace}/keys/${key}`);
  expect(response.status).toBe(200);
  const names = ["Content-Type", "KV-Metadata", "KV-Expires", "KV-Lease"];
  return {
    bytes: Buffer.from(await response.arrayBuffer()).toString("latin1"),
    ...Object.fromEntries(names.map((name) => [name, response.headers.get(name)])),
  };
}

async function createLease({ store, fetch }: ClientUnderTest): Promise<string> {
  const url = `http://store.test/v1/ns/${store.namespace}/leases?ttl=1h`;
  const response = await fetch(url, { method: "POST" });
  const { lease } = await response.json<{ readonly lease: string }>();
  return lease;
}

const attributes = { metadataJson: `{"id": ${id}, "price": 1.10}`, contentType: "text/css" };

describe("An update keeps", () => {
  const client = new ClientUnderTest();
  const { kv } = client;

  const undefinedOptions = [
    "ttl",
    "expires",
    "expirationTtl",
    "expiration",
    "lease",
    "metadata",
    "metadataJson",
    "contentType",
    "type",
    "signal",
  ];

  test.each([[], ...undefinedOptions.map((name) => [name]), undefinedOptions])(
    "every attribute, if these options are undefined: %s",
    async (...names) => {
      const options = Object.fromEntries(
        names.map((name) => [name, undefined]),
      ) as UpdateOptions<"text">;
      const lease = await createLease(client);
      // The store shows times in ms.
      const expires = Date.now() / 1000 + 3600.123;
      for (const end of [{ expires }, { lease }, {}]) {
        await kv.put("a", "1", { ...attributes, ...end });
        const before = await stored(client, "a");
        const result = await kv.update("a", (old) => `${old}2`, options);
        expect(await stored(client, "a")).toEqual({ ...before, bytes: "12" });
        expect(result).toEqual(await kv.entry("a"));
      }
    },
  );

  test.each<[string, PutOptions, object]>([
    ["ttl", { ttl: "2h" }, { "KV-Lease": null, "KV-Expires": expect.any(String) }],
    ["no expiry, as before", { expires: null }, {}],
    ["no lease", { lease: null }, { "KV-Lease": null }],
    ["metadata", { metadata: { by: "bob" } }, { "KV-Metadata": '{"by":"bob"}' }],
    ["exact metadata", { metadataJson: "[1.0]" }, { "KV-Metadata": "[1.0]" }],
    ["no metadata", { metadata: null }, { "KV-Metadata": null }],
    ["content type", { contentType: "a/b" }, { "Content-Type": "a/b" }],
    ["no content type", { contentType: null }, { "Content-Type": null }],
  ])("the attributes that are not changed: %s", async (_, options, changed) => {
    await kv.put("b", "1", { ...attributes, lease: await createLease(client) });
    const before = await stored(client, "b");
    const result = await kv.update("b", () => "2", options);
    expect(await stored(client, "b")).toEqual({ ...before, bytes: "2", ...changed });
    expect(result).toEqual(await kv.entry("b"));
  });

  test.each(["text", "json", "arrayBuffer"] as const)(
    "bytes that its function returns as they are, with type %s",
    async (type) => {
      const values = [
        type === "json" ? `{ "id": ${id}, "price": 1.10 }` : "käse",
        type === "json" ? '\ufeff["\\u00e9"]' : "\ufeffx",
        Buffer.from(type === "json" ? "22ff22" : "ffd8ffe00010", "hex"),
        type === "json" ? "0" : "",
      ];
      for (const value of values) {
        await kv.put("c", value);
        const before = await stored(client, "c");
        await kv.update("c", (old) => old!, { type: type as "text", ttl: "1h" });
        expect(await stored(client, "c")).toMatchObject({
          bytes: (before as { bytes: string }).bytes,
        });
      }
    },
  );

  test("the digits of long numbers in JSON, also at another place", async () => {
    await kv.put("d", `{"list":[${id},1],"n":1.5}`);
    const change = ({ list, n }: { list: number[]; n: number }) => ({ first: list[0]!, n: n + 1 });
    await kv.update("d", change as never, { type: "json" });
    expect(await kv.get("d")).toBe(`{"first":${id},"n":2.5}`);
    const numbers = '"a":0.12345678901234567891,"b":1e400,"c":-123456789012345678.5,"d":1.5';
    await kv.put("d", `{${numbers},"e":2.0,"n":1}`);
    await kv.update<object>("d", (old) => ({ ...old, n: 2 }), { type: "json" });
    // Some languages cannot read 2.0 as a whole number.
    expect(await kv.get("d")).toBe(`{${numbers},"e":2,"n":2}`);
    await kv.put("d", "[1e3,1.000000000000000000,0.1,0.10000000000000000001,2]");
    await kv.update<number[]>("d", (old) => old!.slice(0, 4), { type: "json" });
    expect(await kv.get("d")).toBe("[1000,1,0.1,0.1]");
    // These two are the same number in JavaScript.
    await kv.put("d", `[${id},${id.replace(/0$/, "1")}]`);
    const swap = kv.update<number[]>("d", (old) => old!.slice(1), { type: "json" });
    await expect(swap).rejects.toMatchObject({ code: "bad_value" });
    await expect(swap).rejects.toThrow(id);
  });
});

test("An update can remove the expiry", async () => {
  const { kv } = new ClientUnderTest();
  for (const [name, expires] of [
    ["lease", expect.any(Number)],
    ["ttl", null],
    ["expires", null],
  ]) {
    await kv.put("a", "1", { ttl: "1h" });
    expect(await kv.update("a", () => "2", { [name as string]: null })).toMatchObject({ expires });
  }
});

describe("An update", () => {
  const client = new ClientUnderTest();
  const { kv } = client;

  test("can change bytes", async () => {
    await kv.put("a", Uint8Array.of(255, 1));
    const append = (old: ArrayBuffer | null) => Uint8Array.of(...new Uint8Array(old!), 2);
    const result = await kv.update("a", append, { type: "arrayBuffer" });
    expect(new Uint8Array(result!.value)).toEqual(Uint8Array.of(255, 1, 2));
    expect(result).toEqual(await kv.entry("a", "arrayBuffer"));
  });

  test("does not change bytes that are not text by mistake", async () => {
    await kv.put("a", Uint8Array.of(255, 49));
    const append = kv.update("a", (old) => `${old}2`);
    await expect(append).rejects.toMatchObject({ code: "bad_value", outcome: "not_applied" });
    expect(await client.kv.get("a", "arrayBuffer")).toEqual(Uint8Array.of(255, 49).buffer);
    // A new text has nothing to lose, and U+FFFD can be a character of the old one.
    expect(await kv.update("a", () => "new")).toMatchObject({ value: "new" });
    await kv.put("a", "\ufffd");
    await kv.update("a", (old) => `${old}!`);
    expect(await kv.get("a")).toBe("\ufffd!");
  });

  test("writes the options as they were at its call", async () => {
    const options = { metadata: { by: "ann" } };
    await kv.update(
      "b",
      () => {
        options.metadata.by = "bob";
        return "1";
      },
      options,
    );
    expect(await kv.getWithMetadata("b")).toMatchObject({ metadata: { by: "ann" } });
  });

  test("cannot store what is not JSON", async () => {
    for (const value of [1n, () => 1]) {
      const call = kv.update("c", () => value, { type: "json" });
      await expect(call).rejects.toMatchObject({ code: "bad_value" });
    }
    expect(await kv.has("c")).toBe(false);
  });
});

/** Runs an update whose function also does something else. Returns the old values that it was called with. */
async function valuesSeenBy(
  kv: QuorumKV,
  meanwhile: (call: number) => Promise<unknown> | void,
  options?: UpdateOptions<"text">,
): Promise<readonly (string | null)[]> {
  const seen: (string | null)[] = [];
  await kv.update(
    "a",
    async (old) => {
      seen.push(old);
      await meanwhile(seen.length);
      return "new";
    },
    options,
  );
  return seen;
}

describe("An update ends", () => {
  test("when the lease of the old value has ended", async () => {
    const client = new ClientUnderTest();
    const { kv, store, fetch } = client;
    const lease = await createLease(client);
    await kv.put("a", "1", { lease });
    const url = `http://store.test/v1/ns/${store.namespace}/leases/${lease}`;
    const revoke = () => fetch(url, { method: "DELETE" });
    const seen = await valuesSeenBy(kv, (call) => (call === 1 ? revoke() : undefined));
    expect(seen).toEqual(["1", null]);
    expect(await kv.entry("a")).toMatchObject({ value: "new", lease: null });
  });

  test("when the old value has expired", async () => {
    const { kv } = new ClientUnderTest();
    await kv.put("a", "1", { ttl: 1 });
    const seen = await valuesSeenBy(kv, () => void vi.setSystemTime(Date.now() + 1500));
    expect(seen).toEqual(["1", null]);
    expect(await kv.entry("a")).toMatchObject({ value: "new", expires: null });
  });

  test("with an error that each attempt would have", async () => {
    const client = new ClientUnderTest();
    const { kv, faults } = client;
    await kv.put("a", "1", { ttl: "1h" });
    const contentType = valuesSeenBy(kv, () => {}, { contentType: "text/日本" });
    await expect(contentType).rejects.toMatchObject({ code: "bad_parameter", status: 0 });
    const problem = {
      code: "bad_parameter",
      outcome: "not_applied",
      retryable: false,
      detail: "d",
    };
    const refuse = () => void faults.push(Response.json(problem, { status: 400 }));
    await expect(valuesSeenBy(kv, refuse)).rejects.toMatchObject({ code: "bad_parameter" });
    expect(await kv.get("a")).toBe("1");
  });

  test("and does not apply a change twice after a lost response", async () => {
    const client = new ClientUnderTest();
    const { kv, faults } = client;
    await kv.put("a", "1", { ttl: "1h" });
    // As from a store that rejects the parameter of retries.
    const problem = {
      code: "bad_parameter",
      outcome: "not_applied",
      retryable: false,
      detail: "d",
    };
    const lose = () => void faults.push("loseResponse", Response.json(problem, { status: 400 }));
    await expect(valuesSeenBy(kv, lose)).rejects.toMatchObject({ outcome: "unknown" });
  });

  test("after a hundred conflicts", async () => {
    const { kv } = new ClientUnderTest();
    vi.spyOn(Math, "random").mockReturnValue(0);
    let calls = 0;
    const update = valuesSeenBy(kv, () => kv.put("a", String(++calls)));
    const error: unknown = await update.catch((reason: unknown) => reason);
    vi.restoreAllMocks();
    expect(error).toMatchObject({
      code: "precondition_failed",
      outcome: "not_applied",
      retryable: true,
      message: expect.stringContaining("100 attempts"),
    });
    expect(calls).toBe(100);
    expect(await kv.get("a")).toBe("100");
  });
});
