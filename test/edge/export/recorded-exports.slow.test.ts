/** The present code imports the exports and backups that each release has written. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { beforeEach, describe, expect, test, vi } from "vitest";
import { readPacked, recordedAtMs } from "../../fixtures/stored-state.ts";
import { releases, releasesSince } from "../../support/clusters/rolling-cluster.ts";
import { StoreUnderTest, jsonIn, onRealStores } from "../store-under-test.ts";

onRealStores();
beforeEach(() => void vi.setSystemTime(recordedAtMs));

const pathOf = (release: string, name: string): string =>
  join(import.meta.dirname, `../../fixtures/release-${release}/${name}`);

/** A line of an export with a key. */
interface Line {
  readonly key: string;
  readonly lease?: string;
  /** Since release 0.3. With it, an import that replaces all keys restores the lease. */
  readonly lease_ttl?: number;
}

const linesIn = (text: string): Line[] =>
  text
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line) as Line)
    .slice(1, -1);

/** Returns the lines that an import keeps. It skips keys whose lease it does not restore. */
const keptOf = (lines: readonly Line[], isReplacing: boolean): Line[] =>
  lines.filter((line) => line.lease === undefined || (isReplacing && "lease_ttl" in line));

/** Expects a store to have exactly these keys. */
async function expectKeys(store: StoreUnderTest, lines: readonly Line[]): Promise<void> {
  const exported = await store.send("GET", "/export");
  expect(linesIn(await exported.text())).toMatchObject(lines);
}

describe.each(releases)("An export of release %s", (release) => {
  const body = readFileSync(pathOf(release, "export.ndjson.gz"));
  const lines = linesIn(gunzipSync(body).toString());

  test.each(["", "?replace"])("is imported completely with %j", async (query) => {
    const store = new StoreUnderTest();
    const response = await store.send("POST", `/import${query}`, { body });
    const isReplacing = query !== "";
    const leased = isReplacing && releasesSince("0.3").includes(release) ? 0 : 2;
    expect(await jsonIn(response)).toMatchObject({
      imported: lines.length - leased,
      skipped: { leased, expired: 0 },
    });
    await expectKeys(store, keptOf(lines, isReplacing));
  });
});

test.each(releasesSince("0.2"))("Bulk pairs of release %s are imported", async (release) => {
  const body = readFileSync(pathOf(release, "bulk.json"));
  const pairs = JSON.parse(body.toString()) as { key: string; value: string }[];
  const store = new StoreUnderTest();
  const response = await store.send("POST", "/import", { body });
  expect(await jsonIn(response)).toMatchObject({ imported: pairs.length });
  await expectKeys(
    store,
    pairs.map(({ key, value }) => ({ key, value })),
  );
});

/** The objects in the bucket of a store. */
type Objects = Readonly<
  Record<string, { readonly data: Uint8Array; readonly customMetadata: Record<string, string> }>
>;

test.each(releasesSince("0.2"))("A backup of release %s is restored", async (release) => {
  const store = new StoreUnderTest();
  const objects = Object.entries(readPacked<Objects>(pathOf(release, "backup.br")));
  for (const [name, { data, customMetadata }] of objects) {
    await store.bucket.put(name, data, { customMetadata });
  }
  const [, namespace, id] = /^(.+?)\/(.+)\.json$/m.exec(store.bucket.keys.join("\n"))!;
  const manifest = JSON.parse(store.bucket.textOf(`${namespace}/${id}.json`)) as {
    readonly count: number;
    readonly files: readonly { readonly name: string }[];
  };
  expect(manifest.files.length).toBeGreaterThan(1);

  let result: unknown;
  for (const piece of manifest.files.keys()) {
    const query = `restore=r&piece=${piece + 1}&backup=${namespace}/${id}`;
    result = await jsonIn(await store.send("POST", `/import?replace&${query}`));
  }
  expect(result).toMatchObject({ imported: manifest.count - (release === "0.2" ? 1 : 0) });
  const texts = manifest.files.map(({ name }) =>
    gunzipSync(store.bucket.objects.get(`${namespace}/${id}/${name}`)!.data).toString(),
  );
  await expectKeys(store, keptOf(linesIn(texts.join("")), true));
});
