/** The routes that create, show, list and delete namespaces. */
import { Deadline } from "../../../src/base/deadline.ts";
import { describe, expect, test, vi } from "vitest";
import { register } from "../../../src/edge/namespaces/registry/entries.ts";
import { gist, problemIn } from "../edge-under-test.ts";
import {
  accessControl,
  NamespacesUnderTest,
  newName,
  rootHeaders,
} from "../namespaces/namespaces-under-test.ts";
import { Group } from "../../../src/routing/group.ts";

const jsonOf = async (response: Response): Promise<unknown> => {
  const text = await response.text();
  expect(response.status, text).toBeLessThan(300);
  return JSON.parse(text);
};

const create = async (objects: NamespacesUnderTest, name = newName()): Promise<string> => {
  expect((await objects.send("PUT", `/${name}`)).status).toBe(201);
  return name;
};

describe("PUT /v1/ns/{ns}", () => {
  test("sets the placement, and keeps it until it is changed", async () => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    const put = async (body: object): Promise<unknown> =>
      jsonOf(await objects.send("PUT", `/${name}`, JSON.stringify(body)));
    expect(await put({ placement: "auto" })).toMatchObject({ placement: "auto" });
    expect(await put({ history: "1h" })).toMatchObject({ placement: "auto", history: 3600 });
    const inWorkersKv = `/../../client/v4/accounts/any/storage/kv/namespaces/${name}`;
    const renamed = await objects.send("PUT", inWorkersKv, '{"title":"Other"}');
    expect(renamed.status).toBe(200);
    expect(await put({})).toMatchObject({ placement: "auto" });
    // The regions are those in which the namespace began, so the same request succeeds after moves.
    expect(await put({ regions: ["oc"], placement: "auto" })).toMatchObject({ regions: ["enam"] });
    expect((await objects.send("PUT", `/${name}`, '{"regions":["oc"]}')).status).toBe(409);
    expect(await put({ placement: "advise" })).toMatchObject({ placement: "advise" });
    expect(await put({ placement: "auto" })).toMatchObject({ placement: "auto" });
    await objects.send("DELETE", `/${name}?confirm=${name}`);
    expect(await put({})).toMatchObject({ placement: "advise" });
  });

  test("refuses to move replicas within a jurisdiction", async () => {
    const body = '{"placement":"auto"}';
    const response = await new NamespacesUnderTest().send("PUT", `/${newName("eu.n")}`, body);
    expect(await problemIn(response)).toMatchObject({
      code: "bad_body",
      detail: expect.stringContaining("Cloudflare chooses the places"),
    });
  });

  test("creates a namespace once, and shows it", async () => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    const beganMs = Date.now();
    const created = await objects.send("PUT", `/${name}`);
    expect(created.status).toBe(201);
    const described = await jsonOf(created);
    expect(described).toEqual({
      namespace: name,
      created: expect.any(Number),
      jurisdiction: null,
      replicas: 1,
      regions: ["enam"],
      history: null,
      placement: "advise",
      clients: {},
      next: null,
    });
    const { created: seconds } = described as { created: number };
    expect(seconds * 1000).toBeGreaterThanOrEqual(beganMs);
    expect(seconds * 1000).toBeLessThanOrEqual(Date.now());
    const again = await objects.send("PUT", `/${name}`, "{}");
    expect([again.status, await jsonOf(again)]).toEqual([200, described]);
    expect(await jsonOf(await objects.send("GET", `/${name}`))).toEqual(described);
    expect(objects.calls.filter((call) => call === `${name} /bootstrap`)).toHaveLength(1);
  });

  test.each([
    [{}, "wnam,enam,weur", "wnam enam weur", "1 2 3"],
    [{ regions: ["weur", "eeur"] }, "wnam", "weur eeur weur", "500 600 499"],
    [{ replicas: 5 }, "wnam,enam", "wnam enam wnam wnam enam", "1 2 3 4 5"],
    [{ regions: ["oc"], replicas: 1 }, "wnam", "oc", "1000"],
  ])("%j places the replicas as requested", async (body, REGIONS, regions, ids) => {
    const objects = new NamespacesUnderTest({ REPLICAS: "3", REGIONS });
    const name = newName();
    await objects.send("PUT", `/${name}`, JSON.stringify(body));
    const [initialMembers = []] = objects.initialMembers;
    expect(initialMembers.map(({ region }) => region).join(" ")).toBe(regions);
    expect(initialMembers.map(({ id }) => id).join(" ")).toBe(ids);
    for (const { id, region } of initialMembers) {
      expect(objects.homes.get(`${name}/${id}`)).toBe(region);
    }
  });

  test("creates a namespace in a jurisdiction without regions", async () => {
    const objects = new NamespacesUnderTest({ REPLICAS: "3", REGIONS: "wnam,enam,weur" });
    const name = newName("eu.ns-");
    await objects.send("PUT", `/${name}`, '{"jurisdiction":"eu"}');
    expect(objects.initialMembers[0]!.map(({ region }) => region)).toEqual([
      "local",
      "local",
      "local",
    ]);
  });

  test("sets and changes the history", async () => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    for (const [history, status, seconds] of [
      ["24h", 201, 86_400],
      [3600, 200, 3600],
      [undefined, 200, 3600],
      [null, 200, null],
    ] as const) {
      const response = await objects.send("PUT", `/${name}`, JSON.stringify({ history }));
      expect(response.status).toBe(status);
      expect(await jsonOf(response)).toMatchObject({ history: seconds });
    }
  });

  test.each([
    { regions: ["oc"] },
    { replicas: 3 },
    { replicas: 3, regions: ["local"], history: "1h" },
  ])("responds with 409 to %j if the namespace has other members", async (body) => {
    const objects = new NamespacesUnderTest();
    const name = await create(objects);
    const problem = await problemIn(await objects.send("PUT", `/${name}`, JSON.stringify(body)));
    expect(problem).toMatchObject({ code: "membership_conflict", outcome: "not_applied" });
    expect(problem.detail).toContain(`${name} has 1 replica`);
    expect(problem.detail).toContain(`/v1/ns/${name}/cluster/members`);
    expect(await jsonOf(await objects.send("GET", `/${name}`))).toMatchObject({ history: null });
  });

  test.each([
    ["shop", { regions: ["moon"] }, "regions.0"],
    ["shop", { regions: [] }, "regions"],
    ["shop", { replicas: 2 }, "replicas"],
    ["shop", { replicas: "3" }, "replicas"],
    ["shop", { history: "1w" }, "history"],
    ["shop", { history: true }, "history"],
    ["shop", { region: "weur" }, "region"],
    ["shop", { jurisdiction: "mars" }, "eu"],
    ["shop", { jurisdiction: "eu" }, "create eu.shop instead"],
    ["eu.shop", { jurisdiction: "fedramp" }, "create fedramp.shop instead"],
    ["eu.shop", { jurisdiction: null }, "create shop instead"],
    ["eu.shop", { regions: ["weur"] }, "Cloudflare chooses"],
  ])("responds with 400 to %s with %j", async (name, body, named) => {
    const objects = new NamespacesUnderTest();
    const problem = await problemIn(await objects.send("PUT", `/${name}`, JSON.stringify(body)));
    expect(problem).toMatchObject({ code: "bad_body", outcome: "not_applied" });
    expect(problem.detail).toContain(named);
    expect(objects.calls).toEqual([]);
  });

  test("can be repeated if the namespace is deleted before it is shown", async () => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    const remove = () => objects.send("DELETE", `/${name}?confirm=${name}`);
    objects.before.set(`${name} /bootstrap`, () => objects.before.set(`${name} /client`, remove));
    const problem = await problemIn(await objects.send("PUT", `/${name}`));
    expect(problem).toMatchObject({ status: 404, code: "namespace_not_found", outcome: "applied" });
    expect((await objects.send("PUT", `/${name}`)).status).toBe(201);
  });

  test("creates nothing while the registry is unreachable", async () => {
    const objects = new NamespacesUnderTest();
    objects.unreachable.add("_quorumkv");
    const response = await objects.send("PUT", `/${newName()}?timeout=100`);
    expect(await gist(response)).toBe("503 unavailable not_applied");
    expect(objects.initialMembers).toEqual([]);
  });

  test("registers a namespace of release 0.1, whose time of creation is unknown", async () => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    objects.found(name);
    expect(await jsonOf(await objects.send("GET", `/${name}`))).toMatchObject({ created: null });
    expect(await jsonOf(await objects.send("GET", ""))).toMatchObject({ namespaces: [] });
    const response = await objects.send("PUT", `/${name}`);
    expect([response.status, await jsonOf(response)]).toMatchObject([200, { created: null }]);
    const list = { namespaces: [{ name, created: null }] };
    expect(await jsonOf(await objects.send("GET", ""))).toMatchObject(list);
  });

  test("needs a Worker for each replica", async () => {
    const objects = new NamespacesUnderTest({
      REPLICA_SECRET: "a-secret-of-the-tests",
      REPLICA_URLS: '{"1":"https://one.example"}',
    });
    const response = await objects.send("PUT", `/${newName()}`, '{"replicas":3}');
    const { code, detail } = await problemIn(response);
    expect([code, detail]).toEqual(["membership_conflict", expect.stringContaining("replica 2")]);
  });
});

test("GET /v1/ns/{ns} responds with 404 if the namespace does not exist", async () => {
  const objects = new NamespacesUnderTest();
  const name = newName();
  const { code, detail } = await problemIn(await objects.send("GET", `/${name}`));
  expect([code, detail]).toEqual([
    "namespace_not_found",
    expect.stringContaining(`PUT /v1/ns/${name} creates it`),
  ]);
  expect(objects.initialMembers).toEqual([]);
});

test.each([
  [["read"], ["a"], false],
  [["read"], [""], false],
  [["read", "monitor"], [""], true],
  [["admin"], [""], true],
])("GET /v1/ns/{ns} with a token for %j of %j shows the clients: %s", async (can, keys, shown) => {
  const objects = new NamespacesUnderTest(accessControl);
  const name = newName();
  await objects.send("PUT", `/${name}`, null, rootHeaders);
  const headers = await objects.authorize([name], can, keys);
  const described = await jsonOf(await objects.send("GET", `/${name}`, null, headers));
  expect(described).toMatchObject({ namespace: name, regions: expect.anything() });
  expect(Object.hasOwn(described as object, "clients")).toBe(shown);
  expect(Object.hasOwn(described as object, "next")).toBe(shown);
});

interface Page {
  readonly namespaces: readonly { readonly name: string }[];
  readonly list_complete: boolean;
  readonly cursor: string | null;
}

describe("GET /v1/ns", () => {
  test("lists nothing, and creates nothing, in a new store", async () => {
    const objects = new NamespacesUnderTest();
    const page = { namespaces: [], list_complete: true, cursor: null };
    expect(await jsonOf(await objects.send("GET", ""))).toEqual(page);
    expect(objects.stores.size).toBe(0);
  });

  test("lists all namespaces in pages, or those with a prefix", async () => {
    const objects = new NamespacesUnderTest();
    const prefix = newName("list-");
    const names = ["a", "b", "c", "d", "e"].map((each) => `${prefix}${each}`);
    for (const name of names.toReversed()) await create(objects, name);
    await create(objects, newName("other-"));
    const seen: string[] = [];
    for (let cursor = ""; ;) {
      const query = `prefix=${prefix}&limit=2${cursor}`;
      const page = (await jsonOf(await objects.send("GET", `?${query}`))) as Page;
      seen.push(...page.namespaces.map(({ name }) => name));
      expect(page.list_complete).toBe(page.cursor === null);
      if (page.cursor === null) break;
      cursor = `&cursor=${page.cursor}`;
    }
    expect(seen).toEqual(names);
    const all = (await jsonOf(await objects.send("GET", ""))) as Page;
    expect(all.namespaces).toHaveLength(6);
  });

  test("never shows other keys of the registry, whatever the cursor", async () => {
    const objects = new NamespacesUnderTest();
    await create(objects);
    const everything = btoa(JSON.stringify([1, "", null])).replaceAll("=", "");
    const page = (await jsonOf(await objects.send("GET", `?cursor=${everything}`))) as Page;
    expect(page.namespaces).toHaveLength(1);
  });
});

describe("GET /v1/ns with a token", () => {
  const prefix = newName("scoped-");
  const nameOf = (letter: string) => `${prefix}-${letter}`;
  const store = async (): Promise<NamespacesUnderTest> => {
    const objects = new NamespacesUnderTest(accessControl);
    for (const letter of "abcdef") {
      const { status } = await objects.send("PUT", `/${nameOf(letter)}`, null, rootHeaders);
      expect(status).toBe(201);
    }
    return objects;
  };
  /** The letters in each page. */
  const pages = async (
    objects: NamespacesUnderTest,
    headers: Readonly<Record<string, string>>,
    query: string,
  ): Promise<string[]> => {
    const letters: string[] = [];
    for (let cursor = ""; ;) {
      const response = await objects.send("GET", `?${query}${cursor}`, null, headers);
      const page = (await jsonOf(response)) as Page;
      letters.push(page.namespaces.map(({ name }) => name.at(-1)).join(""));
      expect(page.list_complete).toBe(page.cursor === null);
      if (page.cursor === null) return letters;
      cursor = `&cursor=${page.cursor}`;
    }
  };

  test.each([
    ["limit=2", "ab cd ef", "be"],
    ["limit=1", "a b c d e f", "b e"],
    [`prefix=${nameOf("e")}`, "e", "e"],
    [`prefix=${nameOf("a")}`, "a", ""],
  ])("lists only its namespaces, also in pages: %s", async (query, all, own) => {
    const objects = await store();
    const scoped = await objects.authorize(["e", "missing", "b"].map(nameOf), ["admin"]);
    const everywhere = await objects.authorize(["*"], ["admin"]);
    expect((await pages(objects, rootHeaders, query)).join(" ")).toBe(all);
    expect((await pages(objects, everywhere, query)).join(" ")).toBe(all);
    expect((await pages(objects, scoped, query)).join(" ")).toBe(own);
  });

  test("lists nothing else with the cursor of another token", async () => {
    const objects = await store();
    const scoped = await objects.authorize([nameOf("b")], ["admin"]);
    const { cursor } = (await jsonOf(
      await objects.send("GET", "?limit=1", null, rootHeaders),
    )) as Page;
    expect(await pages(objects, scoped, `cursor=${cursor}`)).toEqual(["b"]);
  });

  test("does not depend on namespaces that the token does not show", async () => {
    const objects = new NamespacesUnderTest(accessControl);
    const own = newName();
    const scoped = await objects.authorize([own], ["admin"]);
    await objects.send("PUT", `/${own}`, null, rootHeaders);
    const list = async () => (await objects.send("GET", "?limit=1", null, scoped)).text();
    const before = await list();
    await objects.send("PUT", `/${newName("a")}`, null, rootHeaders);
    await objects.send("PUT", `/${newName("z")}`, null, rootHeaders);
    expect(await list()).toBe(before);
  });
});

test("Only root tokens manage the registry, whose members keep the revocations", async () => {
  const objects = new NamespacesUnderTest(accessControl);
  const everywhere = await objects.authorize(["*"], ["read", "write", "watch", "admin"]);
  expect((await objects.send("PUT", `/${newName()}`, null, everywhere)).status).toBe(201);
  const confirm = "I accept that acknowledged writes may be lost";
  for (const [method, path, body] of [
    ["GET", "cluster"],
    ["GET", "cluster/members"],
    ["POST", "cluster/members", { region: "weur" }],
    ["DELETE", "cluster/members/1"],
    ["POST", "cluster/leader", { replica: "1" }],
    ["POST", "cluster/rebuild", { survivor: "1", lost: ["2"], confirm }],
  ] as const) {
    const sent = body === undefined ? null : JSON.stringify(body);
    const response = await objects.send(method, `/_quorumkv/${path}`, sent, everywhere);
    expect(await gist(response)).toBe("403 forbidden not_applied");
  }
  const shown = await jsonOf(await objects.send("GET", "/_quorumkv/cluster", null, rootHeaders));
  expect(shown).toMatchObject({ namespace: "_quorumkv" });
});

describe("DELETE /v1/ns/{ns}", () => {
  test.each(["", "?confirm", "?confirm=other", "?confirm=true"])(
    "deletes nothing with %j",
    async (query) => {
      const objects = new NamespacesUnderTest();
      const name = await create(objects);
      const { code, detail } = await problemIn(await objects.send("DELETE", `/${name}${query}`));
      expect([code, detail]).toEqual(["bad_parameter", expect.stringContaining(`confirm=${name}`)]);
      expect((await objects.send("GET", `/${name}`)).status).toBe(200);
    },
  );

  test("deletes a namespace, which can be created again", async () => {
    const objects = new NamespacesUnderTest();
    const name = await create(objects);
    const remove = () => objects.send("DELETE", `/${name}?confirm=${name}`);
    expect(await gist(await remove())).toBe("204");
    expect(await gist(await remove())).toBe("404 namespace_not_found not_applied");
    expect(await gist(await objects.send("GET", `/${name}`))).toContain("namespace_not_found");
    expect(await gist(await objects.send("GET", `/${name}/cluster`))).toContain("404");
    expect(await jsonOf(await objects.send("GET", ""))).toMatchObject({ namespaces: [] });
    await create(objects, name);
    expect(await jsonOf(await objects.send("GET", ""))).toMatchObject({ namespaces: [{ name }] });
  });

  test("responds with 404 if the namespace never existed, and creates nothing", async () => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    const response = await objects.send("DELETE", `/${name}?confirm=${name}`);
    expect(await gist(response)).toBe("404 namespace_not_found not_applied");
    expect(objects.stores.size).toBe(0);
  });

  test("keeps the entry of a namespace that is created again meanwhile", async () => {
    const objects = new NamespacesUnderTest();
    const name = await create(objects);
    // The deletion has read the entry, and the new namespace is registered before it ends.
    objects.before.set(`${name} /client`, () => {
      objects.before.set("_quorumkv /client", () => create(objects, name));
    });
    expect(await gist(await objects.send("DELETE", `/${name}?confirm=${name}`))).toBe("204");
    expect(await jsonOf(await objects.send("GET", ""))).toMatchObject({ namespaces: [{ name }] });
  });

  test("leaves no name behind if the namespace was created after the deletion began", async () => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    // The deletion has read the registry by then.
    objects.before.set(`${name} /status`, () => create(objects, name));
    expect(await gist(await objects.send("DELETE", `/${name}?confirm=${name}`))).toBe("204");
    expect(await jsonOf(await objects.send("GET", ""))).toMatchObject({ namespaces: [] });
  });

  test("leaves no name behind if another first write has registered it again", async () => {
    const objects = new NamespacesUnderTest();
    const name = await create(objects);
    const registry = Group.open(objects.env, "_quorumkv");
    objects.before.set(`${name} /client`, () => register(registry, name, new Deadline(1000)));
    expect(await gist(await objects.send("DELETE", `/${name}?confirm=${name}`))).toBe("204");
    expect(await jsonOf(await objects.send("GET", ""))).toMatchObject({ namespaces: [] });
  });

  test("removes an entry that changes during both of its steps", async () => {
    const objects = new NamespacesUnderTest();
    const name = await create(objects);
    const registry = Group.open(objects.env, "_quorumkv");
    const change = () => register(registry, name, new Deadline(60_000));
    objects.before.set(`${name} /client`, () => {
      objects.before.set(`${name} /client`, change);
      return change();
    });
    expect(await gist(await objects.send("DELETE", `/${name}?confirm=${name}`))).toBe("204");
    expect(await jsonOf(await objects.send("GET", ""))).toMatchObject({ namespaces: [] });
  });

  test("leaves no name behind if a PUT registers the existing namespace at the same time", async () => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    // As by release 0.1, which had no registry.
    objects.found(name);
    objects.before.set("_quorumkv /client", async () => {
      expect(await gist(await objects.send("DELETE", `/${name}?confirm=${name}`))).toBe("204");
    });
    // The PUT comes later, and so it creates the namespace again.
    expect((await objects.send("PUT", `/${name}`)).status).toBe(201);
    expect(await jsonOf(await objects.send("GET", ""))).toMatchObject({ namespaces: [{ name }] });
  });

  test("does not hide a namespace that is created again while the deletion is repeated", async () => {
    const objects = new NamespacesUnderTest();
    const name = await create(objects);
    const remove = () => objects.send("DELETE", `/${name}?confirm=${name}`);
    expect(await gist(await remove())).toBe("204");
    // The new namespace is registered at this time, but not created.
    objects.before.set(`${name} /client`, async () => {
      expect(await gist(await remove())).toBe("404 namespace_not_found not_applied");
    });
    await create(objects, name);
    expect(await jsonOf(await objects.send("GET", ""))).toMatchObject({ namespaces: [{ name }] });
  });

  test("removes the entry of an interrupted creation once that cannot continue", async () => {
    const objects = new NamespacesUnderTest();
    const name = newName();
    objects.before.set(`${name} /bootstrap`, () => void objects.unreachable.add(name));
    expect(await gist(await objects.send("PUT", `/${name}?timeout=2000`))).toContain("unknown");
    objects.unreachable.clear();
    const remove = () => objects.send("DELETE", `/${name}?confirm=${name}`);
    const list = async () => ((await jsonOf(await objects.send("GET", ""))) as Page).namespaces;
    expect(await gist(await remove())).toBe("503 unavailable not_applied");
    expect(await list()).toMatchObject([{ name }]);
    const laterMs = Date.now() + 61_000;
    const clock = vi.spyOn(Date, "now").mockImplementation(() => laterMs);
    try {
      expect(await gist(await remove())).toBe("404 namespace_not_found applied");
    } finally {
      clock.mockRestore();
    }
    expect(await list()).toEqual([]);
  });

  test("reports a deleted namespace that is still listed, and removes it when repeated", async () => {
    const objects = new NamespacesUnderTest();
    const name = await create(objects);
    const remove = () => objects.send("DELETE", `/${name}?confirm=${name}&timeout=2000`);
    objects.before.set(`${name} /client`, () => void objects.unreachable.add("_quorumkv"));
    expect(await gist(await remove())).toBe("503 unavailable applied");
    objects.unreachable.clear();
    expect(await jsonOf(await objects.send("GET", ""))).toMatchObject({ namespaces: [{ name }] });
    expect(await gist(await remove())).toBe("404 namespace_not_found applied");
    expect(await jsonOf(await objects.send("GET", ""))).toMatchObject({ namespaces: [] });
  });
});

describe("The registry", () => {
  test.each([
    ["GET", ""],
    ["PUT", ""],
    ["DELETE", "?confirm=_quorumkv"],
    ["GET", "/keys"],
    ["GET", "/keys/ns%2Fshop"],
    ["PUT", "/keys/ns%2Fshop"],
    ["GET", "/replicas/1/keys/ns%2Fshop"],
    ["POST", "/txn"],
    ["POST", "/get"],
    ["POST", "/locks/a?ttl=1s"],
    ["POST", "/leases?ttl=1s"],
    ["GET", "/history"],
    ["GET", "/watch?wait=1s"],
    ["GET", "/export"],
    ["POST", "/import"],
  ])("is closed to clients: %s /v1/ns/_quorumkv%s", async (method, path) => {
    const objects = new NamespacesUnderTest();
    await create(objects);
    const response = await objects.send(method, `/_quorumkv${path}`);
    expect(await gist(response)).toBe("400 bad_namespace not_applied");
  });

  test("shows its members to operators", async () => {
    const objects = new NamespacesUnderTest();
    const { detail } = await problemIn(await objects.send("GET", "/_quorumkv/cluster"));
    expect(detail).toContain("created with the first other namespace");
    await create(objects);
    for (const path of ["cluster", "cluster/members"]) {
      const shown = await jsonOf(await objects.send("GET", `/_quorumkv/${path}`));
      expect(shown).toMatchObject({ namespace: "_quorumkv", leader: "1" });
    }
  });
});
