/** Retries of writes whose first attempt was before a restore. */
import { describe, expect, test } from "vitest";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

type IdHeader = "Idempotency-Key" | "KV-Request-Id";

const credit = JSON.stringify({ then: [{ op: "increment", key: "balance", by: 100 }] });

/** A namespace with a balance, to which each payment adds 100. */
class Account {
  readonly #world: World;
  readonly #header: IdHeader;

  constructor(world: World, header: IdHeader) {
    this.#world = world;
    this.#header = header;
  }

  /** Sends a payment. Returns its status or error, and the balance afterwards. */
  async pay(id: string): Promise<string> {
    const headers = { [this.#header]: id };
    const { status, text } = await this.#world.ask("weur", "POST", "/txn", {
      body: credit,
      headers,
    });
    const { code = status, outcome } = JSON.parse(text);
    const balance = await this.#world.ask("enam", "GET", "/keys/balance");
    return [code, outcome, balance.status === 200 ? balance.text : 0].filter(isDefined).join(" ");
  }

  async export(base = ""): Promise<string> {
    return (await this.#world.succeed("enam", "GET", `${base}/export`)).text;
  }

  async restore(body: string, base = ""): Promise<void> {
    await this.#world.succeed("wnam", "POST", `${base}/import?replace`, { body });
  }
}

const isDefined = (value: unknown): boolean => value !== undefined;

const uncertain = "retry_after_restore unknown";

describe.each<IdHeader>(["Idempotency-Key", "KV-Request-Id"])("A retry with its %s", (header) => {
  const withAccount = (work: (account: Account, world: World) => Promise<void>) =>
    inWorld({}, (world) => work(new Account(world, header), world));

  test("is applied once more if the restored keys lack the write, and else not", () =>
    withAccount(async (account) => {
      await account.pay("before");
      const saved = await account.export();
      expect(await account.pay("after")).toBe("200 200");
      await account.restore(saved);
      expect(await account.pay("before")).toBe("200 100");
      expect(await account.pay("after")).toBe("200 200");
      expect(await account.pay("after")).toBe("200 200");
    }));

  test("is not applied after the restore was undone", () =>
    withAccount(async (account) => {
      const without = await account.export();
      await account.pay("p");
      const first = await account.export();
      await account.restore(without);
      expect(await account.pay("p")).toBe("200 100");
      const second = await account.export();
      for (const saved of [first, second, without, first]) {
        await account.restore(saved);
        expect(await account.pay("p")).toBe("200 100");
      }
    }));

  test.each([0, 300, 600, 900])(
    "is not applied if the undoing of the restore begins %i ms before it",
    (ms) =>
      withAccount(async (account, world) => {
        const without = await account.export();
        await account.pay("p");
        const saved = await account.export();
        await account.restore(without);
        await Promise.all([account.restore(saved), world.pause(ms).then(() => account.pay("p"))]);
        expect(await account.pay("p")).toBe("200 100");
      }),
  );

  test("is applied again at a new leader, after all replicas have restarted", () =>
    withAccount(async (account, world) => {
      const saved = await account.export();
      await account.pay("p");
      await account.restore(saved);
      // So many keys cause a checkpoint.
      const keys = Array.from({ length: 300 }, (_, i) => [`k${i}`, ""]);
      await world.succeed("enam", "POST", "/import?overwrite", {
        body: JSON.stringify(Object.fromEntries(keys)),
      });
      await world.pause(2000);
      for (const id of ["2", "3"]) world.restart(id);
      world.strike("1", "dead");
      await world.pause(10_000);
      expect(await account.pay("p")).toBe("200 100");
    }));

  test.each<[string, (own: string, account: Account) => Promise<string> | string]>([
    [
      "a copy in another namespace",
      async (own, account) => {
        await account.restore(own, "/v1/ns/copy");
        return account.export("/v1/ns/copy");
      },
    ],
    ["another store", (own) => own.replace(/"created":[\d.]+/, '"created":12345')],
    ["an earlier release", (own) => own.replace(/,"settings":{.*?}/, "")],
  ])("fails after the restore of an export of %s", (_, toForeign) =>
    withAccount(async (account) => {
      await account.pay("before");
      const foreign = await toForeign(await account.export(), account);
      await account.pay("after");
      await account.restore(foreign);
      expect(await account.pay("before")).toBe(`${uncertain} 100`);
      expect(await account.pay("after")).toBe(`${uncertain} 100`);
      expect(await account.pay("new")).toBe("200 200");
      expect(await account.pay("new")).toBe("200 200");
    }),
  );

  test("fails after the restore of an export from before the deletion of the namespace", () =>
    withAccount(async (account, world) => {
      await account.pay("p");
      const saved = await account.export();
      await world.succeed("enam", "DELETE", "?confirm=shop");
      // The deletion has removed the first result, so this is a new write.
      expect(await account.pay("p")).toBe("200 100");
      await account.restore(saved);
      expect(await account.pay("p")).toBe(`${uncertain} 100`);
    }));

  test("gets a new lease if the restore has revoked the first one", () =>
    withAccount(async (account, world) => {
      const grant = async (id: string): Promise<string> => {
        const headers = { [header]: id };
        const { text } = await world.succeed("enam", "POST", "/leases?ttl=1h", { headers });
        return JSON.parse(text).lease;
      };
      const [used, unused] = [await grant("used"), await grant("unused")];
      await world.succeed("enam", "PUT", `/keys/b?lease=${used}`, { body: "1" });
      await account.restore(await account.export());
      expect(await grant("used")).toBe(used);
      const again = await grant("unused");
      expect(again).not.toBe(unused);
      expect(await grant("unused")).toBe(again);
    }));
});

test("A restore waits for the registry, so that it keeps its origin", () =>
  inWorld({}, async (world) => {
    const account = new Account(world, "Idempotency-Key");
    const body = await account.export();
    await account.pay("p");
    for (const replica of world.replicas("_quorumkv")) replica.strike("dead");
    const { text } = await world.ask("enam", "POST", "/import?replace", { body });
    expect(JSON.parse(text)).toMatchObject({ code: "unavailable", outcome: "not_applied" });
    world.heal();
    await world.pause(10_000);
    await account.restore(body);
    expect(await account.pay("p")).toBe("200 100");
  }));

test("An export and a backup keep their origin while the registry has no majority", () =>
  inWorld({ backups: new MemoryBucket().binding }, async (world) => {
    const account = new Account(world, "Idempotency-Key");
    for (const replica of world.replicas("_quorumkv").slice(0, 2)) replica.strike("dead");
    const saved = await account.export();
    const { id } = JSON.parse((await world.succeed("enam", "POST", "/backups")).text);
    world.heal();
    await world.pause(10_000);
    await account.pay("p");
    await account.restore(saved);
    expect(await account.pay("p")).toBe("200 100");
    await world.succeed("enam", "POST", `/import?replace&restore=r&piece=1&backup=shop/${id}`);
    expect(await account.pay("p")).toBe("200 100");
  }));

test("An export works without the registry, and then does not identify its namespace", () =>
  inWorld({}, async (world) => {
    const account = new Account(world, "Idempotency-Key");
    for (const replica of world.replicas("_quorumkv")) replica.strike("dead");
    const saved = await account.export();
    await account.pay("p");
    await account.restore(saved);
    expect(await account.pay("p")).toBe(`${uncertain} 0`);
  }));

test.each([
  ["without a floor", ""],
  ["with a floor", "?retry_floor=3"],
])("The follower near the client does not confirm a lost put that is retried %s", (_, query) =>
  inWorld({ weather: {} }, async (world) => {
    const account = new Account(world, "KV-Request-Id");
    const saved = await account.export();
    const init = { body: "1", headers: { "KV-Request-Id": "p" } };
    await world.succeed("weur", "PUT", "/keys/paid", init);
    await account.restore(saved);
    await world.succeed("weur", "PUT", `/keys/paid${query}`, init);
    expect((await world.ask("enam", "GET", "/keys/paid")).status).toBe(200);
  }),
);
