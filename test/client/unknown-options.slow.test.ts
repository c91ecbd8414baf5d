/** Options of other stores, and misspelled ones. Each warning appears once in a process. */
import { expect, test, vi } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { ClientUnderTest } from "./client-under-test.ts";

onRealStores();

function open() {
  const warnings: string[] = [];
  return { kv: new ClientUnderTest({ warn: (text) => void warnings.push(text) }).kv, warnings };
}

const ttl = 'ttl, in seconds or with a unit like "500ms"';

test.each([
  ...["ex", "EX", "px", "expireIn", "expiresIn", "maxAge", "ttlMs", "expiry"].map((name) => [
    name,
    ttl,
  ]),
  ...["tll", "TTL"].map((name) => [name, "ttl"]),
  ...["exat", "PXAT", "expiresAt", "expire_at"].map((name) => [
    name,
    "expires, as Unix time in seconds",
  ]),
  ["expiration_ttl", "expirationTtl"],
  ["metdata", "metadata"],
  ["content-type", "contentType"],
  ["timeoutMs", "timeout"],
])("put stores its value despite %s, and warns once", async (name, right) => {
  for (const expected of [
    [expect.stringContaining(`put has no option "${name}": use ${right}`)],
    [],
  ]) {
    const { kv, warnings } = open();
    await kv.put("a", "1", { [name]: 60 });
    expect(await kv.entry("a")).toMatchObject({ value: "1", expires: null });
    expect(warnings).toEqual(expected);
  }
});

test.each([
  ...["nx", "NX", "onlyIfNew", "ifNotExists"].map((name) => [name, "ifRevision: 0"]),
  ["xx", "ifUnchanged"],
  ["revision", "ifRevision"],
])("put refuses %s, and names %s", async (name, right) => {
  const { kv } = open();
  await expect(kv.put("a", "1", { [name]: 60 })).rejects.toThrow(
    `put has no option "${name}": use ${right}`,
  );
  expect(await kv.get("a")).toBeNull();
});

const calls: Record<string, (kv: QuorumKV, options: object) => unknown> = {
  get: (kv, options) => kv.get("a", options),
  getWithMetadata: (kv, options) => kv.getWithMetadata(["a"], options),
  entry: (kv, options) => kv.entry("a", options),
  has: (kv, options) => kv.has("a", options),
  put: (kv, options) => kv.put("a", 1, options),
  delete: (kv, options) => kv.delete("a", options),
  deletePrefix: (kv, options) => kv.deletePrefix("a", options),
  update: (kv, options) => kv.update("a", () => "1", options),
  increment: (kv, options) => kv.increment("a", 1, options),
  touch: (kv, options) => kv.touch("a", { ttl: 5, ...options }),
  txn: (kv, options) => kv.txn(options),
  "txn().check": (kv, options) => kv.txn().check({ key: "a", exists: true, ...options }),
  "txn().get": (kv, options) => kv.txn().get("a", { type: "json", ...options }),
  "txn().put": (kv, options) => kv.txn().put("a", "1", options),
  "txn().increment": (kv, options) => kv.txn().increment("a", 1, options),
  "txn().touch": (kv, options) => kv.txn().touch("a", { ttl: 5, ...options }),
  watch: (kv, options) => kv.watch({ from: 0, ...options }),
  lock: async (kv, options) => (await kv.lock("a", options)).release(),
  release: async (kv, options) => (await kv.lock("a")).release(options),
  lease: async (kv, options) => (await kv.lease(options)).revoke(),
  revoke: async (kv, options) => (await kv.lease()).revoke(options),
};

test.each(Object.keys(calls))("%s runs, and warns only about the unknown option", async (name) => {
  const { kv, warnings } = open();
  await calls[name]!(kv, { colour: "red", unset: undefined });
  expect(warnings).toEqual([
    expect.stringContaining(`${name} has no option "colour": use one of `),
  ]);
});

test.each(["list", "keys", "entries", "count"] as const)(
  "%s also fails, since a misspelled prefix would select all keys",
  async (name) => {
    const { kv, warnings } = open();
    const options: object = { prefx: "a" };
    const result = kv[name as "list"](options) as Promise<unknown> | AsyncIterator<unknown>;
    const refused = { code: "bad_parameter" };
    await expect("next" in result ? result.next() : result).rejects.toMatchObject(refused);
    expect(warnings).toEqual([`${name} has no option "prefx": use prefix`]);
  },
);

test.each([
  ["delete", "ifRevison"],
  ["delete", "ifMatch"],
  ["delete", "revision"],
  ["deletePrefix", "end"],
  ["deletePrefix", "limit"],
  ["txn().check", "create_revision"],
  ["txn().check", "vlaue"],
])(
  "%s refuses %s each time, since it would delete without that restriction",
  async (name, option) => {
    const { kv } = open();
    await kv.put("a", "1");
    const call = async () => calls[name]!(kv, { [option]: 1000 });
    const message = expect.stringContaining(`${name} has no option "${option}": use `);
    await expect(call()).rejects.toMatchObject({ code: "bad_parameter", message });
    await expect(call()).rejects.toMatchObject({ outcome: "not_applied" });
    expect(await kv.get("a")).toBe("1");
  },
);

test("The advice names only options that the method has", async () => {
  const { kv, warnings } = open();
  await kv.increment("a", 1, { expires: 5 } as object);
  await expect(kv.increment("a", 1, { nx: true } as object)).rejects.toThrow(
    /^increment has no option "nx": use one of min, max, ttl/,
  );
  expect(() => kv.txn().put("a", "1", { ifRevision: 0 } as object)).toThrow(
    /^txn\(\).put has no option "ifRevision": use one of ttl.*use txn\(\).check$/,
  );
  kv.watch({ from: 0, timeout: 1 } as object);
  expect(warnings).toEqual([
    `increment has no option "expires": use ${ttl}`,
    'watch has no option "timeout": use one of key, prefix, from, type, signal',
  ]);
});

test("A number in place of the options is refused, or reported if it can be an index", async () => {
  const { kv, warnings } = open();
  await expect(kv.put("a", 1, 60 as never)).rejects.toMatchObject({ code: "bad_parameter" });
  await kv.has("a", 60 as never);
  expect(warnings).toEqual([expect.stringContaining('has has no option "60": use one of ')]);
});

test("A timeout that looks like milliseconds is reported", async () => {
  const { kv, warnings } = open();
  for (const timeout of [60, "500s", Infinity, 500]) await kv.get("a", { timeout });
  expect(warnings).toEqual(['timeout: 500 is in seconds: write "500ms" or "500s"']);
});

test("A staleness bound or a wait that looks like milliseconds is reported", async () => {
  const { kv, warnings } = open();
  for (const bound of [60, "1000ms", 1000]) kv.cached(bound);
  await kv.get("a", { consistency: "bounded", maxStaleness: 500 });
  await (await kv.lock("b", { wait: 2000 })).release();
  expect(warnings).toEqual([
    'maxStaleness: 1000 is in seconds: write "1000ms" or "1000s"',
    'maxStaleness: 500 is in seconds: write "500ms" or "500s"',
    'wait: 2000 is in seconds: write "2000ms" or "2000s"',
  ]);
});

test("The constructor warns about its options, by default on the console", () => {
  const warn = vi.spyOn(console, "warn").mockReturnValue();
  const url = "http://store.test";
  const clients = [
    new QuorumKV(url, { timout: 1 } as object),
    new QuorumKV({ url, ...({ namspace: "a" } as object) }),
    new QuorumKV({ fetch }, { fetch } as object),
  ];
  for (const kv of clients) kv.cached(1).namespace("b").session();
  expect(warn.mock.calls.flat()).toEqual([
    'quorumkv: QuorumKV has no option "timout": use timeout',
    'quorumkv: QuorumKV has no option "namspace": use namespace',
    expect.stringContaining('QuorumKV has no option "fetch": use one of '),
  ]);
  warn.mockRestore();
});

test("Documented options, and entries as options, cause no warning", async () => {
  const { kv, warnings } = open();
  const call = { timeout: "1m", signal: new AbortController().signal };
  const level = { ...call, consistency: "bounded", maxStaleness: 1 } as const;
  await kv.put("a", "1", { ...call, expirationTtl: 60, metadata: 1, ifRevision: 0 });
  const entry = (await kv.entry("a", { ...call, type: "text", cacheTtl: 60 }))!;
  await kv.put("b", "1", { ...entry, ifUnchanged: null, idempotencyKey: "b" });
  await kv.txn(call).put("c", "1", entry).touch("c", entry).commit();
  await kv.update("a", () => "2", { ...call, ...entry, type: "text" });
  await kv.increment("n", 1, { ...call, min: 0, max: 5, ttl: 5, idempotencyKey: "n" });
  await kv.touch("a", { ...call, expiration: null, idempotencyKey: "t" });
  await kv.list({ ...level, values: true, type: "json", start: "a", end: "z", reverse: true });
  await kv.cached(1).has("a", level);
  await kv.has("a", level);
  expect(warnings).toEqual([]);
});
