/** An import destroys only what its caller has named. */
import { describe, expect, test } from "vitest";
import { maxKeptState } from "../../../src/kv/history.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { bearer, rootToken } from "../../world/access-control.ts";
import { Tenants } from "../../world/tenants.ts";

const linesOf = (count: number, value = "new"): string =>
  Array.from({ length: count }, (_, i) => `{"key":"k${i}","value":"${value}"}\n`).join("");

const headerOf = (settings = {}): string =>
  `${JSON.stringify({ format: "quorumkv-export", version: 1, namespace: "x", revision: 0, ...settings })}\n`;
const endOf = (count: number): string =>
  `${linesOf(count)}{"done":true,"count":${count},"revision":0}\n`;
const file = headerOf() + endOf(1);

/** Returns the code of the error, or "ok". */
async function post({ world }: Tenants, query: string, body = file): Promise<string> {
  const { text } = await world.ask("enam", "POST", `/import?${query}`, {
    body,
    ...bearer(rootToken),
  });
  return JSON.parse(text).code ?? "ok";
}

const fill = (store: Tenants, count: number, value?: string): Promise<string> =>
  store.send("POST", "/import?format=jsonl&overwrite", linesOf(count, value));

/** The key `a` exists only until the replacement. */
const first = (store: Tenants, query = ""): Promise<string> =>
  store.send("GET", `/keys/a${query}`).catch(() => "gone");

/** Runs a test in a namespace with a history and so many keys. */
const withHistory = (keys: number, work: (store: Tenants) => Promise<void>): Promise<void> =>
  new Tenants({ backups: new MemoryBucket().binding }).run(["shop"], async (store) => {
    await store.send("PUT", "/history?keep=7d");
    if (keys > 1) await fill(store, keys - 1, "old");
    await work(store);
  });

const tooMany = maxKeptState.keys + 1;

describe("An import without overwrite", () => {
  test("writes nothing to a namespace that has keys", () =>
    new Tenants().run(["shop"], async (store) => {
      expect(await post(store, "")).toBe("overwrite_required");
      // The first attempt may never have arrived.
      expect(await post(store, "attempt=a.0.2")).toBe("overwrite_required");
      expect(await store.send("GET", "/keys?count")).toContain('"count":1,');
      for (const query of ["dry_run", "overwrite=false", "overwrite=true"])
        expect(await post(store, query)).toBe("ok");
    }));

  test("fills an empty namespace, also with several writes, retries and continuations", () =>
    new Tenants().run([], async (store) => {
      const body = headerOf() + endOf(1000);
      for (const query of ["attempt=a.0.1", "attempt=a.0.2", "skip=500"])
        expect(await post(store, query, body)).toBe("ok");
    }));

  test("can stop an earlier attempt with a file that has no keys", () =>
    new Tenants().run(["shop"], async (store) => {
      expect(await post(store, "attempt=a.0.2", headerOf() + endOf(0))).toBe("ok");
    }));
});

describe("A replacement", () => {
  test("keeps the history of as many keys as it can", () =>
    withHistory(maxKeptState.keys, async (store) => {
      expect(await post(store, "replace")).toBe("ok");
      expect([await first(store), await first(store, "?revision=1")]).toEqual(["gone", "shop"]);
    }));

  test("needs drop_history with one more key, and changes no setting before", () =>
    withHistory(tooMany, async (store) => {
      const header = headerOf({ settings: { history: 30 * 86_400 } });
      const before = await store.send("GET", "/history");
      expect(await post(store, "replace", header + endOf(1))).toBe("history_not_kept");
      expect(await post(store, "replace&restore=r&piece=1", header)).toBe("history_not_kept");
      expect(await store.send("GET", "/history")).toBe(before);
      expect(await post(store, "drop_history")).toBe("bad_parameter");
      expect(await post(store, "replace&drop_history")).toBe("ok");
      expect(await first(store)).toBe("gone");
    }));

  test("needs drop_history for too many bytes, which the CLI learns before its safety backup", () =>
    withHistory(1, async (store) => {
      const value = "v".repeat(1_000_000);
      for (let i = 0; i < 34; i++) await store.send("PUT", `/keys/k${i}`, value);
      const { code, stderr } = await store.cli("import -n shop --replace", { stdin: [file] });
      expect([code, stderr]).toEqual([1, expect.stringContaining("add --drop-history")]);
      expect(await store.send("GET", "/backups")).toContain('"backups":[]');
      expect(await first(store)).toBe("shop");
    }));

  test("is refused if the namespace has grown too large during the upload", () =>
    withHistory(1, async (store) => {
      expect(await post(store, "replace&restore=r&piece=1", headerOf())).toBe("ok");
      await fill(store, tooMany);
      expect(await post(store, "replace&restore=r&piece=2", endOf(1))).toBe("history_not_kept");
      expect(await first(store, "?revision=1")).toBe("shop");
    }));

  test("is not refused for the history that it has turned on", () =>
    new Tenants().run(["shop"], async (store) => {
      await fill(store, tooMany);
      const header = headerOf({ settings: { history: 3600 } });
      expect(await post(store, "replace&restore=r&piece=1", header)).toBe("ok");
      await store.send("PUT", "/keys/meanwhile", "1");
      expect(await post(store, "replace&restore=r&piece=2", endOf(1))).toBe("ok");
      expect(await store.send("GET", "/history")).toContain('"keep":3600');
    }));

  test("is not refused for that history when its first piece is retried", () =>
    new Tenants().run(["shop"], async (store) => {
      await fill(store, tooMany);
      const header = headerOf({ settings: { history: 3600 } });
      for (let attempt = 0; attempt < 2; attempt++)
        expect(await post(store, "replace&restore=r&piece=1", header)).toBe("ok");
      expect(await post(store, "replace&restore=r&piece=2", endOf(1))).toBe("ok");
    }));

  test("is refused for a new history, unless the file has it and no write has followed", () =>
    new Tenants().run(["shop"], async (store) => {
      await fill(store, tooMany);
      await store.send("PUT", "/history?keep=1h");
      expect(await post(store, "replace")).toBe("history_not_kept");
      await store.send("PUT", "/keys/a", "later");
      const body = headerOf({ settings: { history: 3600 } }) + endOf(1);
      expect(await post(store, "replace", body)).toBe("history_not_kept");
    }));

  test("is not refused for its own keys when its last piece is retried", () =>
    withHistory(1, async (store) => {
      await post(store, "replace&restore=r&piece=1", headerOf());
      for (let attempt = 0; attempt < 2; attempt++)
        expect(await post(store, "replace&restore=r&piece=2", endOf(tooMany))).toBe("ok");
      expect(await first(store, "?revision=1")).toBe("shop");
    }));
});

describe("The CLI", () => {
  const replace = (store: Tenants, flags = "", more = {}) =>
    store.cli(`import -n shop --replace --yes ${flags}`.trim(), { stdin: [file], ...more });

  test("deletes a history only with --drop-history, which its undo command has too", () =>
    withHistory(tooMany, async (store) => {
      await store.cli("backup create -n shop");
      for (const { code, stderr } of [
        await replace(store),
        await store.cli("backup restore -n shop --yes"),
      ]) {
        expect([code, stderr]).toEqual([1, expect.stringContaining("add --drop-history")]);
        expect(stderr).toContain("-n shop --at TIME");
      }
      expect(await first(store, "?revision=1")).toBe("shop");
      const { stderr } = await replace(store, "--drop-history");
      expect(stderr).toMatch(/to undo this, run: .* --drop-history\n/);
      expect(await first(store)).toBe("gone");
    }));

  test("prints an undo command that works if the replacement has turned the history on", () =>
    new Tenants({ backups: new MemoryBucket().binding }).run(["shop"], async (store) => {
      const stdin = [headerOf({ settings: { history: 3600 } }) + endOf(tooMany)];
      const { undo } = JSON.parse((await replace(store, "--json", { stdin })).stdout);
      expect(await store.cli(undo.replace("quorumkv ", ""))).toMatchObject({ code: 0 });
      expect(await first(store)).toBe("shop");
    }));

  test("is not refused for its own keys after a lost response", () =>
    withHistory(1, async (store) => {
      let attempts = 0;
      const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
        const response = await store.fetch(url, init);
        const hasReplaced =
          url.includes("replace") && (await response.clone().text()).includes('"imported":1501');
        if (hasReplaced && attempts++ === 0) throw new TypeError("fetch failed");
        return response;
      };
      const stdin = [headerOf() + endOf(tooMany)];
      const { code } = await replace(store, "--no-safety-backup", { fetch, stdin });
      expect([code, attempts]).toEqual([0, 2]);
      expect([await first(store), await first(store, "?revision=1")]).toEqual(["gone", "shop"]);
    }));

  test("passes --drop-history to a store that does not know the parameter", () =>
    withHistory(1, async (store) => {
      const fetch = (url: string, init?: RequestInit): Promise<Response> =>
        store.fetch(url.replace("drop_history", "unknown"), init);
      expect((await replace(store, "--drop-history", { fetch })).code).toBe(0);
      expect(await first(store)).toBe("gone");
    }));

  test("needs --no-safety-backup without a bucket, except for a dry run or an empty namespace", () =>
    new Tenants().run(["shop"], async (store) => {
      const { code, stderr } = await replace(store);
      expect([code, stderr]).toEqual([1, expect.stringMatching(/not set up.*--no-safety-backup/)]);
      expect(await replace(store, "--dry-run")).toMatchObject({
        code: 0,
        stderr: expect.stringContaining("without --dry-run, this command fails"),
      });
      expect(await first(store)).toBe("shop");
      expect((await store.cli("import -n new --replace", { stdin: [file] })).code).toBe(0);
      expect((await replace(store, "--no-safety-backup")).code).toBe(0);
      expect(await first(store)).toBe("gone");
    }));

  test("refuses without a bucket if the first key arrives during the upload", () =>
    new Tenants().run([], async (store) => {
      const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
        const response = await store.fetch(url, init);
        if (url.includes("count")) await store.send("PUT", "/keys/a", "shop");
        return response;
      };
      const { code, stderr } = await replace(store, "", { fetch });
      expect([code, stderr]).toEqual([1, expect.stringContaining("--no-safety-backup")]);
      expect(await first(store)).toBe("shop");
    }));
});
