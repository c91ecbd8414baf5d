/** `backup verify --all` and `cluster replace-region`. */
import { expect, test } from "vitest";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { createToken } from "../../world/access-control.ts";
import { Tenants } from "../../world/tenants.ts";

// A restore imports this module on first use, and simulated time does not wait for the loading.
await import("../../../src/files/text/gzip.ts");

test("backup verify --all goes on after a failure, and reports namespaces without a backup", () => {
  const bucket = new MemoryBucket();
  const names = "abcdefghij".split("");
  return new Tenants({ backups: bucket.binding }).run(names, async (store) => {
    await store.backUp();
    const good = await store.cli("backup verify --all");
    expect(good).toMatchObject({ code: 0, stdout: "" });
    expect(good.stderr).toMatch(/10 of 10 namespaces have an intact backup: compared 10 keys\n$/);
    expect(good.stderr.match(/temporary namespace/g)).toHaveLength(4);
    await store.send("PUT", "/v1/ns/new/keys/a", "1");
    await bucket.put(
      bucket.keys.find((key) => /^b\/.*gz$/.test(key))!,
      "damaged",
    );
    const bad = await store.cli("backup verify --all");
    expect(bad.code).toBe(1);
    expect(bad.stdout.trim().split("\n").toSorted()).toEqual([
      expect.stringMatching(/^b: backup \S+: .*(damaged|differs)/),
      "new: no backup",
    ]);
    expect(bad.stderr).toMatch(/failed for 1 namespace, and 1 namespace has no backup; 9 of 11 /);
    expect((await store.page()).namespaces).toHaveLength(11);
    const { stdout } = await store.cli("backup verify --all --prefix c --json");
    expect(JSON.parse(stdout)).toMatchObject({ namespace: "c", result: "intact", equal: 1 });
    expect((await store.cli("backup verify --all --prefix x")).code).toBe(3);
  });
});

test("backup verify --all passes backups that together would fill a temporary namespace", () =>
  new Tenants({ backups: new MemoryBucket().binding, vars: { STORAGE_BYTES: "1000000" } }).run(
    [],
    async (store) => {
      for (let i = 0; i < 16; i++) {
        await store.send("PUT", `/v1/ns/t${i}`, '{"replicas":1,"history":"24h"}');
        for (const key of "abc")
          await store.send("PUT", `/v1/ns/t${i}/keys/${key}`, "x".repeat(100_000));
      }
      await store.backUp();
      // A leader measures its storage once a second.
      const fetch = (url: string, init?: RequestInit): Promise<Response> =>
        store.world.pause(url.includes("/import") ? 1100 : 0).then(() => store.fetch(url, init));
      const { code, stdout, stderr } = await store.cli("backup verify --all", { fetch });
      expect([code, stdout]).toEqual([0, ""]);
      expect(stderr).toContain("16 of 16 namespaces have an intact backup: compared 48 keys");
      expect((await store.page()).namespaces).toHaveLength(16);
    },
  ));

test("backup verify passes keys, values and metadata with text beyond ASCII", () =>
  new Tenants({ backups: new MemoryBucket().binding }).run([], async (store) => {
    await store.send("PUT", "/v1/ns/a", "{}");
    await store.send("PUT", "/v1/ns/a/keys/large", "ü😀".repeat(300_000));
    for (const put of ["Straße 1", "value Grüße\u007f😀", 'metadata 1 --metadata {"by":"Zoë"}'])
      expect((await store.cli(`put -n a ${put}`)).code).toBe(0);
    await store.backUp();
    const { code, stderr } = await store.cli("backup verify --all");
    expect([code, stderr]).toEqual([0, expect.stringContaining("compared 4 keys")]);
  }));

test("backup verify --all does not count the backup of a deleted namespace of the same name", () =>
  new Tenants({ backups: new MemoryBucket().binding }).run(["a"], async (store) => {
    await store.backUp();
    expect((await store.cli("ns delete a --confirm a")).code).toBe(0);
    await store.world.pause(60_000);
    await store.send("PUT", "/v1/ns/a/keys/new", "1");
    expect(await store.cli("backup verify --all")).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^a: no backup since it was created; \S+ is of an earlier /),
      stderr: expect.stringContaining("1 namespace has no backup; 0 of 1 "),
    });
    await store.backUp();
    expect((await store.cli("backup verify --all")).code).toBe(0);
  }));

test("backup verify --all fails in a store without a bucket", () =>
  new Tenants().run(["a"], async (store) => {
    const { code, stderr } = await store.cli("backup verify --all");
    expect([code, stderr]).toEqual([1, expect.stringContaining("BACKUPS")]);
  }));

async function regionsOf(store: Tenants): Promise<string[]> {
  const { registry, namespaces } = await store.page();
  return [registry!, ...namespaces].map(({ replicas }) =>
    replicas.map((each) => each.region).join(),
  );
}

const [before, after] = ["enam,wnam,weur", "enam,wnam,eeur"];
const command = "cluster replace-region weur --to enam,eeur";

test.each(["dead", "silent"] as const)("replace-region leaves a region that is %s", (fate) =>
  new Tenants().run(["a", "b"], async (store) => {
    store.world.strikeRegion("weur", fate);
    expect(await store.cli(`${command} --dry-run`)).toMatchObject({
      code: 0,
      stdout: ["_quorumkv", "a", "b"]
        .map((name) => `${name}: replace replica 3 by one in eeur\n`)
        .join(""),
      stderr: expect.stringMatching(/REGIONS[^]*would change 3 namespaces; nothing was changed/),
    });
    const declined = await store.cli(command, { terminals: ["stdin", "stderr"], stdin: ["n"] });
    expect(declined.code).toBe(1);
    expect(await regionsOf(store)).toEqual([before, before, before]);
    const { code, stderr } = await store.cli(command);
    expect([code, stderr]).toEqual([0, expect.stringContaining("3 namespaces have left weur")]);
    expect(await regionsOf(store)).toEqual([after, after, after]);
    store.world.forget();
    expect(await store.send("GET", "/v1/ns/b/keys/a")).toBe("b");
    expect((await store.cli("cluster status --all --check")).code).toBe(0);
    expect(await store.cli(command)).toMatchObject({
      code: 0,
      stderr: expect.stringContaining(
        "no namespace has a replica in weur; the regions in use are eeur,",
      ),
    });
  }),
);

test("A second run of replace-region continues the first, and adds no second replica", () =>
  new Tenants().run(["a", "b"], async (store) => {
    const { world } = store;
    world.strikeRegion("weur", "dead");
    world.strikeRegion("eeur", "dead");
    world.replica("2", "b").strike("dead");
    const first = await store.cli(command);
    expect(first.code).toBe(1);
    expect(first.stdout).toMatch(
      /^b: writes fail with 1 of 3 replicas; default reads fail too; .*rebuild/m,
    );
    expect(first.stderr).toMatch(
      /1 namespace cannot be changed now, and the change continues in 2/,
    );
    expect((await store.cli(`${command} --dry-run`)).stdout).toContain("a: wait until replica 3");
    world.strikeRegion("eeur", null);
    world.replica("2", "b").strike(null);
    expect(await store.cli(command)).toMatchObject({ code: 0 });
    expect(await regionsOf(store)).toEqual([after, after, after]);
    expect(world.replicas("a")).toHaveLength(4);
  }));

/** Begins to replace the dead replica 3 of `a` by the replica 4 in eeur, which cannot catch up. */
async function beginRepair(store: Tenants): Promise<void> {
  store.world.strikeRegion("weur", "dead");
  store.world.strikeRegion("eeur", "dead");
  await store.cli("cluster add -n a --region eeur --replaces 3");
  expect((await regionsOf(store))[1]).toBe(`${before},eeur`);
}

const leaveEeur = "cluster replace-region eeur --to apac";

test("replace-region finishes in another region the repair that it cancels", () =>
  new Tenants().run(["a"], async (store) => {
    await beginRepair(store);
    const { stdout } = await store.cli(`${leaveEeur} --dry-run`);
    expect(await store.cli(leaveEeur)).toMatchObject({ code: 0 });
    expect(await regionsOf(store)).toEqual([before, "enam,wnam,apac"]);
    expect(stdout).toBe("a: cancel the new replica 4, replace replica 3 by one in apac\n");
  }));

test("replace-region names the command for a cancelled repair that it cannot begin again", () =>
  new Tenants().run(["a"], async (store) => {
    await beginRepair(store);
    const problem = { code: "internal_error", outcome: "not_applied", retryable: false };
    const fetch = async (url: string, init?: RequestInit): Promise<Response> =>
      init?.method === "POST"
        ? Response.json({ ...problem, detail: "out of order" }, { status: 500 })
        : store.fetch(url, init);
    const { code, stdout } = await store.cli(leaveEeur, { fetch });
    const repair = "cluster add -n a --region apac --replaces 3";
    expect([code, stdout]).toEqual([1, expect.stringContaining(`\`quorumkv ${repair}\``)]);
    await store.cli(repair);
    expect(await regionsOf(store)).toEqual([before, "enam,wnam,apac"]);
  }));

test("replace-region fails if a replica got its vote just before the cancellation", () =>
  new Tenants().run(["a"], async (store) => {
    await beginRepair(store);
    const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
      if (init?.method === "DELETE") {
        store.world.strikeRegion("eeur", null);
        while ((await regionsOf(store))[1] !== after) await store.world.pause(500);
      }
      return store.fetch(url, init);
    };
    const { code, stdout } = await store.cli(leaveEeur, { fetch });
    expect(await regionsOf(store)).toEqual([before, "enam,wnam"]);
    const repair = "cluster add -n a --region apac";
    expect([code, stdout]).toEqual([1, expect.stringContaining(`\`quorumkv ${repair}\``)]);
    await store.cli(repair);
    expect(await regionsOf(store)).toEqual([before, "enam,wnam,apac"]);
  }));

test("replace-region warns about a weak placement, and about the registry that it cannot change", () =>
  new Tenants().run(["a", "shop"], async (store) => {
    const { token } = await createToken(store.world, { can: ["admin"] });
    const env = { QUORUMKV_TOKEN: token };
    const { code, stdout, stderr } = await store.cli("cluster replace-region weur --to enam", {
      env,
    });
    expect([code, stdout]).toEqual([0, "shop: has left weur\n"]);
    expect(stderr).toMatch(/would not survive the loss of enam[^]*registry are not included/);
    expect(await regionsOf(store)).toEqual([before, before, "enam,wnam,enam"]);
  }));

test.each([
  ["cluster replace-region europe --to enam", "The regions are wnam, enam"],
  ["cluster replace-region weur --to enam,weur", "other regions than weur"],
  [`${command} -n shop`, "use --prefix"],
  ["backup verify --all 1", "takes no id"],
  ["backup verify --prefix a", "needs --all"],
])("%s is refused", async (line, reason) => {
  const { code, stderr } = await new Tenants().cli(line);
  expect([code, stderr]).toEqual([2, expect.stringContaining(reason)]);
});
