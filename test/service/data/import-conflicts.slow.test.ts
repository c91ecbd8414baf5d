/** The CLI and the dashboard keep a key that has another value, unless the user asks to overwrite it. */
import { expect, test } from "vitest";
import { trailer } from "../../../src/admin/import/run.ts";
import { header } from "../../../src/admin/replace.ts";
import { createToken } from "../../world/access-control.ts";
import { Tenants } from "../../world/tenants.ts";
import { linesOf } from "./bulk-keys.ts";

type Fetch = Tenants["fetch"];

const inShop = (work: (store: Tenants) => Promise<void>) => new Tenants().run(["shop"], work);

const line = (key: string, value: string, more = {}) => JSON.stringify({ key, value, ...more });

async function importLines(store: Tenants, lines: readonly string[], flags = "", more = {}) {
  const command = `import -n shop --json ${flags}`.trim();
  const stdin = [[header, ...lines, trailer(lines.length)].join("\n")];
  const { code, stdout, stderr } = await store.cli(command, { stdin, ...more });
  return { ...JSON.parse(stdout || stderr), code };
}

const read = (store: Tenants, key: string) => store.send("GET", `/keys/${key}`);

const listed = async (store: Tenants, prefix: string) =>
  JSON.parse(await store.send("GET", `/keys?prefix=${prefix}`)).keys;

/** Two of these fill a request of the CLI. They have expired, and so leave no keys. */
const padding = (key: string) => line(key, "x".repeat(4_200_000), { expires: 1 });

test("An import keeps another value, writes the rest, and names the option that overwrites", () =>
  inShop(async (store) => {
    const stdin = ["key,value\na,older\nb,new\n"];
    const { code, stderr } = await store.cli("import -n shop", { stdin });
    expect(stderr).toMatch(/imported 1 key\n.*kept 1 key .*: a\. --overwrite replaces them\n$/);
    expect([code, await read(store, "a"), await read(store, "b")]).toEqual([4, "shop", "new"]);
    expect((await store.cli("import -n shop --overwrite", { stdin })).code).toBe(0);
    expect(await read(store, "a")).toBe("older");
  }));

test("An equal key is not written again, and an equal value keeps its expiry and metadata", () =>
  inShop(async (store) => {
    const expires = Math.floor(Date.now() / 1000) + 3600;
    const lines = [line("k/1", "1", { expires }), line("k/2", "2", { metadata: { n: 1 } })];
    await importLines(store, lines);
    const before = await listed(store, "k/");
    expect(await importLines(store, lines)).toMatchObject({ code: 0, imported: 2 });
    expect(await importLines(store, [line("k/1", "1"), line("k/2", "2")])).toMatchObject({
      code: 4,
      imported: 0,
      kept_names: ["k/1", "k/2"],
    });
    expect(await listed(store, "k/")).toEqual(before);
  }));

test("Large values are compared too", () =>
  inShop(async (store) => {
    const large = (last: string) => [line("large", "x".repeat(1_200_000) + last)];
    expect(await importLines(store, [...large("0"), ...large("1")])).toMatchObject({ code: 0 });
    expect(await importLines(store, large("1"))).toMatchObject({ code: 0, imported: 1 });
    expect(await importLines(store, large("2"))).toMatchObject({ code: 4, kept: 1 });
    expect((await read(store, "large")).at(-1)).toBe("1");
  }));

test("The last line of a key counts across requests, but a write of someone else stays", () =>
  inShop(async (store) => {
    const expired = line("ended", "2", { expires: Math.floor(Date.now() / 1000) - 1 });
    const lines = [
      ...["twice", "edited", "ended"].map((key) => line(key, "1")),
      padding("p1"),
      padding("p2"),
      ...["twice", "edited"].map((key) => line(key, "2")),
      expired,
    ];
    let requests = 0;
    const fetch: Fetch = async (url, init) => {
      if (url.includes("/import") && ++requests === 2)
        await store.send("PUT", "/keys/edited", "own");
      return store.fetch(url, init);
    };
    const result = await importLines(store, lines, "", { fetch });
    expect(result).toMatchObject({ code: 4, kept: 1, kept_names: ["edited"] });
    expect([await read(store, "twice"), await read(store, "edited")]).toEqual(["2", "own"]);
    expect(await listed(store, "ended")).toEqual([]);
    // The first line of "twice" now differs from the store, and the last one does not.
    expect(await importLines(store, lines)).toMatchObject({ kept: 1, kept_names: ["edited"] });
  }));

test.each(["", "--overwrite"])(
  "An expired last line removes only the file's own value %s",
  (flag) =>
    inShop(async (store) => {
      const expires = Math.floor(Date.now() / 1000) - 1;
      const lines = [line("b", "1"), line("b", "2", { expires }), line("a", "2", { expires })];
      expect(await importLines(store, lines, flag)).toMatchObject({ code: 0, imported: 0 });
      expect([await listed(store, "b"), await read(store, "a")]).toEqual([[], "shop"]);
    }),
);

test("A token that may only write does not learn whether a value is equal", () =>
  inShop(async (store) => {
    const { token } = await createToken(store.world, { can: ["write"] });
    const lines = [line("a", "shop"), line("b", "1")];
    const result = await importLines(store, lines, "", { env: { QUORUMKV_TOKEN: token } });
    expect(result).toMatchObject({ code: 4, imported: 1, kept_names: ["a"] });
  }));

test("Keeping keys costs no further call in an empty namespace", () =>
  inShop(async (store) => {
    const timeOf = async (query: string, prefix: string) => {
      const startMs = Date.now();
      await store.send("POST", `/import?format=jsonl${query}`, linesOf(800, 20, prefix).join("\n"));
      return Date.now() - startMs;
    };
    await store.send("PUT", "/keys/a", "awake");
    const plainMs = await timeOf("&overwrite", "k/");
    expect(await timeOf("&overwrite=false&attempt=x.0.1", "m/")).toBeLessThan(1.1 * plainMs);
  }));
