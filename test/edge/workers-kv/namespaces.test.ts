import { describe, expect, test } from "vitest";
import { accessControl, newName, rootHeaders } from "../namespaces/namespaces-under-test.ts";
import { onRealStores } from "../store-under-test.ts";
import { envelopeIn, errorIn, KvUnderTest, resultIn } from "./kv-under-test.ts";

onRealStores();

const create = (kv: KvUnderTest, title: string, more: object = {}): Promise<Response> =>
  kv.fetch("POST", "", { body: { title, ...more } });

const titlesIn = async (kv: KvUnderTest, query = ""): Promise<string[]> =>
  (await resultIn<{ title: string }[]>(await kv.fetch("GET", query))).map(({ title }) => title);

describe("The title of a new namespace", () => {
  test.each([
    ["shop", "shop"],
    ["MY_KV", "my_kv"],
    ["My Own Namespace", "my-own-namespace"],
    ["-Zoë's (new)_", "zo-s-new"],
  ])("%j gives an id like %s", async (title, id) => {
    const kv = new KvUnderTest();
    const unique = newName("x");
    const expected = { id: `${unique}${id}`, title: `${unique}${title}` };
    // A hyphen at the beginning is a character like others here.
    if (title.startsWith("-")) expected.id = `${unique}-${id}`;
    const result = await resultIn(await create(kv, expected.title));
    expect(result).toEqual({ ...expected, supports_url_encoding: true });
    expect(await resultIn(await kv.fetch("GET", `/${expected.id}`))).toEqual(result);
    expect(await resultIn(await kv.fetch("GET", ""))).toEqual([result]);
    const native = await (await kv.store.send("GET", "")).json<object>();
    expect(native).toMatchObject({ namespaces: [{ name: expected.id }] });
  });

  test("has the jurisdiction before its id", async () => {
    const kv = new KvUnderTest();
    const title = newName("X");
    const result = await resultIn(await create(kv, title, { jurisdiction: "eu" }));
    const id = `eu.${title.toLowerCase()}`;
    expect(result).toMatchObject({ id, title, jurisdiction: "eu" });
    expect((await kv.store.send("GET", `/${id}`)).status).toBe(200);
  });

  test.each([
    [undefined, 10_019],
    ["", 10_019],
    ["名前", 10_019],
    ["x".repeat(64), 10_019],
    ["x".repeat(513), 10_019],
    [5, 10_029],
  ])("%j is refused with %i", async (title, code) => {
    const error = await errorIn(await create(new KvUnderTest(), title as string));
    expect(error).toMatchObject({ status: 400, code, outcome: "not_applied" });
  });

  test("must not be in use, nor lead to an id in use", async () => {
    const kv = new KvUnderTest();
    const id = newName("x");
    await resultIn(await create(kv, id));
    for (const title of [id, id.toUpperCase()]) {
      const error = await errorIn(await create(kv, title));
      expect(error).toMatchObject({ status: 400, code: 10_014 });
      expect(error.message).toContain("already exists");
    }
  });
});

describe("A namespace", () => {
  test("gets another title, and keeps its id and values", async () => {
    const kv = new KvUnderTest();
    await resultIn(await kv.send("PUT", "/values/a", { body: "1" }));
    const result = await resultIn(await kv.send("PUT", "", { body: { title: "New name" } }));
    expect(result).toMatchObject({ id: kv.namespace, title: "New name" });
    expect(await titlesIn(kv)).toEqual(["New name"]);
    expect(await (await kv.send("GET", "/values/a")).text()).toBe("1");
    const other = newName("x");
    await resultIn(await create(kv, other));
    for (const [method, path, title] of [
      ["PUT", `/${kv.namespace}`, other],
      ["PUT", `/${other}`, "New name"],
      ["POST", "", "New name"],
    ] as const) {
      const error = await errorIn(await kv.fetch(method, path, { body: { title } }));
      expect(error).toMatchObject({ status: 400, code: 10_014 });
    }
    await resultIn(await kv.send("PUT", "", { body: { title: "New name" } }));
  });

  test("whose first write came after another got its name as a title is told apart", async () => {
    const kv = new KvUnderTest();
    const [first, second] = [newName("x"), newName("x")];
    await resultIn(await create(kv, first));
    await resultIn(await kv.fetch("PUT", `/${first}`, { body: { title: second } }));
    await resultIn(await kv.fetch("PUT", `/${second}/values/a`, { body: "1" }));
    expect(await titlesIn(kv)).toEqual([second, `${second} (id)`]);
    await resultIn(await kv.fetch("PUT", `/${second}`, { body: { title: "Own" } }));
    expect(await titlesIn(kv)).toEqual([second, "Own"]);
  });

  test.each([true, false])("is restored with its title, if that is free: %j", async (isFree) => {
    const kv = new KvUnderTest();
    const [id, other] = [newName("x"), newName("x")];
    await resultIn(await create(kv, other));
    if (!isFree) await resultIn(await kv.fetch("PUT", `/${other}`, { body: { title: "Live" } }));
    const lines = [
      {
        format: "quorumkv-export",
        version: 1,
        namespace: id,
        revision: 0,
        settings: { title: "Live" },
      },
      { done: true, count: 0, revision: 0 },
    ];
    const body = lines.map((line) => JSON.stringify(line)).join("\n");
    expect((await kv.store.send("POST", `/${id}/import?replace`, body)).status).toBe(200);
    expect((await titlesIn(kv)).toSorted()).toEqual(["Live", isFree ? other : id]);
  });

  test("of release 0.1, which is not listed, is listed once it has a title", async () => {
    const kv = new KvUnderTest();
    kv.store.found(kv.namespace);
    expect(await resultIn(await kv.send("GET", ""))).toMatchObject({ title: kv.namespace });
    expect(await titlesIn(kv)).toEqual([]);
    await resultIn(await kv.send("PUT", "", { body: { title: "Old" } }));
    expect(await titlesIn(kv)).toEqual(["Old"]);
  });

  test("is deleted with its values and title", async () => {
    const kv = new KvUnderTest();
    await resultIn(await kv.send("PUT", "/values/a", { body: "1" }));
    await resultIn(await kv.send("PUT", "", { body: { title: "Old" } }));
    expect(await resultIn(await kv.send("DELETE", ""))).toEqual({});
    expect(await titlesIn(kv)).toEqual([]);
    expect((await kv.send("GET", "/values/a")).status).toBe(404);
    await resultIn(await kv.send("PUT", "/values/b", { body: "1" }));
    expect(await titlesIn(kv)).toEqual([kv.namespace]);
  });

  test.each(["GET", "PUT", "DELETE"])("that is missing is not found by %s", async (method) => {
    const kv = new KvUnderTest();
    const body = method === "PUT" ? { body: { title: "a" } } : {};
    const error = await errorIn(await kv.send(method, "", body));
    expect(error).toMatchObject({ status: 404, code: 10_013, outcome: "not_applied" });
  });

  test("is created by its first write only if the token may do that", async () => {
    const kv = new KvUnderTest(accessControl);
    const put = async (can: readonly string[]) =>
      kv.send("PUT", "/values/a", {
        body: "1",
        headers: await kv.store.authorize(["*"], can),
      });
    const error = await errorIn(await put(["write"]));
    expect(error).toMatchObject({ status: 404, code: 10_013 });
    await resultIn(await put(["write", "admin"]));
    await resultIn(await put(["write"]));
  });
});

describe("The list of namespaces", () => {
  async function filled(count: number): Promise<{ kv: KvUnderTest; titles: string[] }> {
    const kv = new KvUnderTest();
    const titles = Array.from({ length: count }, () => newName("list-"));
    for (const title of titles) await resultIn(await create(kv, title));
    return { kv, titles: titles.toSorted() };
  }

  test("has pages, of which the last one is empty", async () => {
    const { kv, titles } = await filled(5);
    const pages: string[][] = [];
    do pages.push(await titlesIn(kv, `?per_page=2&page=${pages.length + 1}`));
    while (pages.at(-1)!.length > 0);
    expect(pages).toEqual([titles.slice(0, 2), titles.slice(2, 4), titles.slice(4), []]);
    const { result_info: info } = await envelopeIn(await kv.fetch("GET", "?per_page=2&page=3"));
    expect(info).toEqual({ page: 3, per_page: 2, count: 1, total_count: 5, total_pages: 3 });
  });

  test("can be in the order of the titles or ids, and descending", async () => {
    const { kv, titles } = await filled(3);
    const [first, second, third] = titles as [string, string, string];
    await resultIn(await kv.fetch("PUT", `/${first}`, { body: { title: "z" } }));
    expect(await titlesIn(kv)).toEqual(["z", second, third]);
    expect(await titlesIn(kv, "?order=title&direction=asc")).toEqual([second, third, "z"]);
    expect(await titlesIn(kv, "?order=title&direction=desc")).toEqual(["z", third, second]);
  });

  test("has only those of the token", async () => {
    const kv = new KvUnderTest(accessControl);
    const [own, other] = [newName("x"), newName("x")];
    for (const title of [own, other]) {
      await resultIn(await kv.fetch("POST", "", { body: { title }, headers: rootHeaders }));
    }
    const headers = await kv.store.authorize([own], ["admin"]);
    const result = await resultIn(await kv.fetch("GET", "", { headers }));
    expect(result).toMatchObject([{ id: own }]);
  });

  test.each([
    ["page=0", 10_007],
    ["page=x", 10_007],
    ["per_page=1001", 10_008],
    ["order=size", 10_043],
    ["direction=up", 10_044],
  ])("with %s is refused with %i", async (query, code) => {
    const error = await errorIn(await new KvUnderTest().fetch("GET", `?${query}`));
    expect(error).toMatchObject({ status: 400, code });
  });
});

test("A title is refused if a namespace that the token may not see has it, without the id", async () => {
  const kv = new KvUnderTest(accessControl);
  const [own, other] = [newName("x"), newName("Other")];
  for (const title of [own, other]) {
    await resultIn(await kv.fetch("POST", "", { body: { title }, headers: rootHeaders }));
  }
  const rename = async (headers: Readonly<Record<string, string>>) =>
    errorIn(await kv.fetch("PUT", `/${own}`, { body: { title: other }, headers }));
  const expected = { status: 400, code: 10_014 };
  const ofRoot = await rename(rootHeaders);
  expect(ofRoot).toMatchObject(expected);
  expect(ofRoot.message).toContain(other.toLowerCase());
  const ofOwn = await rename(await kv.store.authorize([own], ["admin"]));
  expect(ofOwn).toMatchObject(expected);
  expect(ofOwn.message).not.toContain(other.toLowerCase());
});
