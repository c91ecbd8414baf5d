/** Backups of one namespace, with a real store and a bucket in memory. */
import { createHash } from "node:crypto";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { latestBackup, type Manifest, readCatalog } from "../../../src/edge/backups/catalog.ts";
import { BackupRunner } from "../../../src/edge/backups/run.ts";
import { beginBackup } from "../../../src/edge/backups/writer.ts";
import { onRealStores, startMs } from "../store-under-test.ts";
import { BackupsUnderTest, smallLimits } from "./backups-under-test.ts";
import { inside } from "../../../src/routing/calls/client.ts";

onRealStores();

// The shortest delay before each retry.
beforeEach(() => void vi.spyOn(Math, "random").mockReturnValue(0));
afterEach(() => void vi.restoreAllMocks());

const latest = ({ store, env }: BackupsUnderTest) => latestBackup(env, store.namespace);

const manifestOf = ({ store, bucket }: BackupsUnderTest, id: string): Manifest =>
  JSON.parse(bucket.textOf(`${store.namespace}/${id}.json`)) as Manifest;

test("The files are an export, with values, metadata, expiry and leases", async () => {
  const store = new BackupsUnderTest();
  await store.put("a", "text", { "Content-Type": "text/plain", "KV-Metadata": '{"n":1}' });
  await store.put("b?ttl=1h", Uint8Array.of(0, 255, 7));
  const lease = await (await store.send("POST", "/leases?ttl=1h")).json<{ lease: string }>();
  await store.put(`c?lease=${lease.lease}`, "leased");
  // Stored in parts. A page refers to many such values, which together would exceed the memory of a Worker.
  await store.put("large", new Uint8Array(1_050_000).fill(7));
  await store.put("large-2", new Uint8Array(1_050_000));
  const id = await store.backUp();
  expect(store.textOf(id)).toBe(await store.export());
  expect(store.keysOf(id)).toEqual([["a", "b", "c"], ["large"], ["large-2"], []]);
  expect(id).toMatch(/^2027-01-01T00-00-00Z-\d+$/);
  const revision = await store.revision();
  expect(manifestOf(store, id)).toMatchObject({
    id,
    revision,
    count: 5,
    created: Date.now() / 1000,
  });
  expect(await latest(store)).toMatchObject({ id, revision, count: 5, createdMs: Date.now() });
});

test("A large namespace becomes several files of one revision, written in several steps", async () => {
  const store = new BackupsUnderTest();
  await store.fill();
  const expected = await store.export();
  const first = await store.begin();
  if (first.type === "complete") throw new Error("complete after the first step");
  // None of these writes belongs to the backup.
  await store.put("big-0", "new");
  await store.put("zzz", "new");
  await store.delete("big-9");
  expect(await latest(store)).toBeNull();
  let step = await store.continue(first.id);
  while (step.type === "incomplete") step = await store.continue(first.id);
  const { files, count, bytes } = step.manifest;
  expect(store.textOf(first.id)).toBe(expected);
  expect(files.length).toBeGreaterThan(4);
  expect(count).toBe(12);
  expect(files.map(({ name }) => name).slice(0, 2)).toEqual(["0001.ndjson.gz", "0002.ndjson.gz"]);
  const stored = files.map(({ name }) => {
    const { data } = store.bucket.objects.get(`${store.store.namespace}/${first.id}/${name}`)!;
    return {
      name,
      bytes: data.byteLength,
      sha256: createHash("sha256").update(data).digest("hex"),
    };
  });
  expect(files).toEqual(stored);
  expect(bytes).toBe(stored.reduce((sum, file) => sum + file.bytes, 0));
  // A repeated request, whose first response was lost.
  expect(await store.continue(first.id)).toEqual(step);
});

test("A client can ask for each part of a large backup", async () => {
  const store = new BackupsUnderTest();
  await store.fill();
  vi.spyOn(BackupRunner.prototype, "begin").mockImplementationOnce((group, bucket, origin) =>
    beginBackup(group, bucket, smallLimits, origin),
  );
  const begun = await store.send("POST", "/backups", { headers: { Prefer: "respond-async" } });
  expect(begun.status).toBe(202);
  const { id, count } = await begun.json<{ id: string; count: number }>();
  expect(count).toBeGreaterThan(0);
  expect(await latest(store)).toBeNull();
  const completed = await store.send("POST", `/backups/${id}`);
  expect(completed.status).toBe(201);
  expect(await completed.json()).toMatchObject({ id, count: 12 });
  expect(await latest(store)).toMatchObject({ id, isManual: true });
});

test("The time of a backup is before that of the first write that it lacks", async () => {
  const store = new BackupsUnderTest();
  const { group } = store;
  vi.spyOn(group[inside].known, "noteBatch").mockImplementation(() => {
    vi.setSystemTime(Date.now() + 1000);
  });
  const step = await beginBackup(group, store.bucket.binding, smallLimits, {
    isManual: false,
  });
  expect(step).toMatchObject({ manifest: { created: startMs / 1000 } });
});

test("A restart of the replica ends a backup, and the next one is complete", async () => {
  const store = new BackupsUnderTest();
  await store.fill();
  const step = await store.begin();
  if (step.type === "complete") throw new Error("complete after the first step");
  store.store.restart();
  await expect(store.continue(step.id)).rejects.toMatchObject({ code: "backup_not_found" });
  expect(await latest(store)).toBeNull();
  store.pass(1000);
  const id = await store.backUp();
  expect(store.textOf(id)).toBe(await store.export());
  expect(await latest(store)).toMatchObject({ id });
});

test("A bug while a page is written is logged with its stack", async () => {
  const store = new BackupsUnderTest();
  await store.put("a", "1");
  const logged = vi.spyOn(console, "error").mockReturnValue();
  const bug = new TypeError("the writer has a bug");
  const encode = TextEncoder.prototype.encode.bind(new TextEncoder());
  vi.spyOn(TextEncoder.prototype, "encode").mockImplementation((text) => {
    if (text?.startsWith('{"key":"a"') === true) throw bug;
    return encode(text);
  });
  await expect(store.begin()).rejects.toMatchObject({ code: "unavailable" });
  expect(logged).toHaveBeenCalledWith(`a backup has failed: ${bug.stack}`);
});

test("Errors and lost responses of the bucket are repaired", async () => {
  const store = new BackupsUnderTest();
  await store.fill(6);
  const seen = new Set<string>();
  const failOnce = (when: string) => (call: string) => {
    if (seen.has(when + call)) return;
    seen.add(when + call);
    throw new Error("internal error (10001)");
  };
  store.bucket.before = failOnce("before");
  store.bucket.after = failOnce("after");
  const id = await store.backUp();
  expect(store.textOf(id)).toBe(await store.export());
  expect(manifestOf(store, id).count).toBe(6);
});

test.each(["0003.ndjson.gz", "progress.json", "Z-12.json"])(
  "A backup without %s is not listed",
  async (name) => {
    const store = new BackupsUnderTest();
    await store.fill();
    store.bucket.before = (call) => {
      if (call.startsWith("put") && call.endsWith(name)) throw new Error("out of order");
    };
    const problem = {
      code: "unavailable",
      message: expect.stringContaining("out of order") as string,
    };
    await expect(store.backUp()).rejects.toMatchObject(problem);
    expect(await latest(store)).toBeNull();
  },
);

test("Two backups of the same second never mix their files", async () => {
  const store = new BackupsUnderTest();
  await store.fill();
  const results = await Promise.allSettled([store.backUp(), store.backUp()]);
  expect(results.map(({ status }) => status).toSorted()).toEqual(["fulfilled", "rejected"]);
  const lost = results.find(({ status }) => status === "rejected") as PromiseRejectedResult;
  expect(lost.reason).toMatchObject({ code: "unavailable" });
  const { id } = (await latest(store))!;
  expect(store.textOf(id)).toBe(await store.export());
});

test("A repeated step never mixes files of different sizes", async () => {
  const store = new BackupsUnderTest();
  await store.fill();
  const { id } = (await store.begin()) as { id: string };
  store.bucket.before = (call) => {
    if (/^put.*progress/.test(call)) throw new Error("out of order");
  };
  await expect(store.continue(id)).rejects.toThrow("out of order");
  store.bucket.before = () => {};
  // As after a deployment with other limits.
  const limits = { ...smallLimits, file: 500_000 };
  await expect(store.continue(id, limits)).rejects.toThrow("begin again");
  expect(await latest(store)).toBeNull();
});

test("An empty namespace has a backup", async () => {
  const store = new BackupsUnderTest();
  const id = await store.backUp();
  expect(store.textOf(id)).toBe(await store.export());
  expect(manifestOf(store, id).count).toBe(0);
});

test("The newest backup has the newest revision, also if a clock was behind", async () => {
  const store = new BackupsUnderTest();
  await store.put("a");
  const first = await store.backUp();
  await store.put("a");
  store.pass(-86_400_000);
  const behind = await store.backUp();
  store.pass(86_400_000);
  expect(behind < first).toBe(true);
  expect(await latest(store)).toMatchObject({ id: behind });
});

test("A backup that is deleted while it is written does not become complete", async () => {
  const store = new BackupsUnderTest();
  await store.fill();
  const { id } = (await store.begin()) as { id: string };
  store.bucket.after = (call) => {
    if (call.endsWith("0003.ndjson.gz"))
      store.bucket.objects.delete(`${store.store.namespace}/${id}/0001.ndjson.gz`);
  };
  const complete = async () => {
    for (let step = await store.continue(id); step.type === "incomplete";)
      step = await store.continue(id);
  };
  await expect(complete()).rejects.toThrow(/0001.ndjson.gz of the backup .* was deleted/);
  expect(await latest(store)).toBeNull();
});

test("The newest backup is the last one, also after the clock was set back", async () => {
  const store = new BackupsUnderTest();
  store.pass(3_600_000);
  const ahead = await store.backUp();
  store.pass(-3_000_000);
  const id = await store.backUp();
  expect(await latest(store)).toMatchObject({ id });
  const { backups } = await readCatalog(store.bucket.binding, store.store.namespace);
  expect(backups.map((backup) => backup.id)).toEqual([ahead, id]);
});

test("Other objects in the bucket are ignored", async () => {
  const store = new BackupsUnderTest();
  const { namespace } = store.store;
  for (const name of ["notes.json", "2027-01-01.json", "2027-13-01T00-00-00Z-1.json", "x/y.json"]) {
    await store.bucket.put(`${namespace}/${name}`, "{}");
  }
  await store.bucket.put(`${namespace}2/2027-01-01T00-00-00Z-1.json`, "{}");
  expect(await latest(store)).toBeNull();
  // Copied without its metadata.
  await store.bucket.put(`${namespace}/2027-01-01T00-00-00Z-7.json`, "{}");
  expect(await latest(store)).toMatchObject({ revision: 7, count: null, bytes: null });
});
