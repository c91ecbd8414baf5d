/** The procedures of the manual for restores, erasure and removal, in a simulated store with access control. */
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { QuorumKV } from "../../src/client/index.ts";
import { createApp } from "../../src/edge/app.ts";
import { collection, transact } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { runInWorld } from "../cli/cli-in-world.ts";
import type { Surroundings } from "../cli/cli-under-test.ts";
import { Store } from "../structures/store.ts";
import { MemoryBucket } from "../support/edge/memory-bucket.ts";
import { rootToken } from "../world/access-control.ts";
import { findInRows } from "../world/stored-text.ts";
import { World, type OtherWorker } from "../world/world.ts";
import { apiKeysExample } from "./guide-programs.ts";
import { compile, RecipeUnderTest, sectionsOf, unchecked } from "./recipe-under-test.ts";

const [httpApp, bindingApp] = [createApp(), createApp({ isForBindings: true })];
const hourMs = 3_600_000;

/** The props of the tutorial's binding, and those of a binding with fewer permissions. */
const allPermissions = { namespace: "shop" };
const readAndWrite = { namespace: "shop", can: ["read", "write"] };

/** A store with a root token, backups, and bindings that have props. */
class Deployment {
  readonly world = new World({
    regions: ["enam", "wnam", "weur"],
    vars: { KV_ROOT_TOKEN: rootToken, SLEEP_AFTER_MS: "1000" },
    backups: new MemoryBucket().binding,
    worker: {
      fetch(request, env, context) {
        const props: unknown = JSON.parse(request.headers.get("Test-Props") ?? "null");
        if (props === null) return httpApp.fetch(request, env, context);
        return bindingApp.fetch(request, env, { ...context, props });
      },
    } as OtherWorker,
  });

  /** Without props, the client sends the root token. */
  open(props?: object): QuorumKV {
    const fetch = (url: string, init: RequestInit = {}) => {
      const headers = new Headers(init.headers);
      if (props) headers.set("Test-Props", JSON.stringify(props));
      else headers.set("Authorization", `Bearer ${rootToken}`);
      const path = url.slice(url.indexOf("/v1/"));
      return this.world.fetch("enam", init.method ?? "GET", path, { ...init, headers });
    };
    return new QuorumKV({ fetch }, { namespace: "shop" });
  }

  async cli(args: string, surroundings?: Surroundings): Promise<string> {
    const { code, stdout, stderr } = await runInWorld(this.world, args, surroundings);
    expect(code, stderr).toBe(0);
    return stdout.trim();
  }

  start<Functions>(program: string, kv: QuorumKV): Promise<Functions> {
    return new RecipeUnderTest<Functions>(new Store(this.world), program).start(
      {},
      { ...unchecked, kv },
    );
  }
}

function deployed(work: (store: Deployment) => Promise<void>): Promise<void> {
  const store = new Deployment();
  return store.world.run(() => {
    performance.now = () => store.world.agenda.nowMs;
    return work(store).finally(() => Reflect.deleteProperty(performance, "now"));
  });
}

const writes = sectionsOf("choose-a-write");
const erasure = sectionsOf("erase-data");

describe("An idempotency key", () => {
  const refusal = { code: "retry_with_other_permissions", outcome: "unknown" };

  test.each([
    ["the same permissions", allPermissions, { value: 1 }],
    ["fewer permissions", readAndWrite, { reason: refusal }],
    ["the root token", undefined, { reason: refusal }],
  ])("of a write belongs to its permissions: a retry with %s", (_, props, result) =>
    deployed(async (store) => {
      const count = (kv: QuorumKV) => kv.increment("views", 1, { idempotencyKey: "a" });
      await count(store.open(allPermissions));
      expect(await Promise.allSettled([count(store.open(props))])).toMatchObject([result]);
      expect(await store.open().get("views")).toBe("1");
    }),
  );

  test("of transact is shared by all callers", () =>
    deployed(async (store) => {
      const call = (props: object, user: string) =>
        transact(store.open(props), () => user, { idempotencyKey: "a", input: user });
      expect([await call(allPermissions, "ann"), await call(readAndWrite, "ann")]).toEqual([
        "ann",
        "ann",
      ]);
      await expect(call(readAndWrite, "bob")).rejects.toMatchObject({
        code: "idempotency_key_reused",
      });
    }));
});

describe("After a restore", () => {
  test("a script with the root token replays the charges of a Worker once", async () => {
    type Orders = { charge: (user: string, order: string, price: number) => Promise<string> };
    const program = await compile(writes.get("`txn`")!);
    await deployed(async (store) => {
      const kv = store.open(allPermissions);
      const worker = await store.start<Orders>(program, kv);
      await kv.put("balance/bob", 100);
      await worker.charge("bob", "early", 30);
      await store.cli("backup create");
      await worker.charge("bob", "late", 30);
      await store.cli("backup restore --confirm shop");
      const script = await store.start<Orders>(program, store.open());
      for (const order of ["early", "late"]) await script.charge("bob", order, 30);
      expect(await kv.get("balance/bob")).toBe("40");
    });
  });

  test("the replay of the ticket shop keeps each paid ticket, and refunds none", async () => {
    type Shop = Record<"hold" | "pay" | "expireHolds", (...ids: string[]) => Promise<unknown>>;
    const program = await compile(sectionsOf("recipes").get("Ticket shop")!);
    await deployed(async (store) => {
      const kv = store.open(allPermissions);
      const { hold, pay, expireHolds } = await store.start<Shop>(program, kv);
      const sell = async (id: string) =>
        (await hold("a", id)) === "sold out" ? "sold out" : pay(id, `payment-${id}`);
      await kv.put("stock/a", 3);
      for (const id of ["early", "unpaid"]) await hold("a", id);
      await store.cli("backup create");
      expect([await sell("early"), await sell("late")]).toEqual(["paid", "paid"]);
      await store.world.pause(hourMs);
      await expireHolds();
      expect(await sell("resold")).toBe("paid");

      await store.cli("backup restore --confirm shop");
      expect([await sell("early"), await sell("late"), await sell("resold")]).toEqual([
        "paid",
        "paid",
        "sold out",
      ]);
      await expireHolds();
      expect([await sell("resold"), await kv.get("stock/a")]).toEqual(["paid", "0"]);
      expect(await queue("refunds", z.unknown())(kv).stats()).toMatchObject({ due: 0 });
    });
  });

  test("a replayed refund has a new job id, but the same payment id", async () => {
    const program = await compile(sectionsOf("recipes").get("Ticket shop")!);
    await deployed(async (store) => {
      const kv = store.open(allPermissions);
      const { pay } = await store.start<{ pay: (...ids: string[]) => Promise<string> }>(
        program,
        kv,
      );
      const [jobIds, paymentIds] = [new Set<string>(), new Set<string>()];
      await store.cli("backup create");
      for (let i = 0; i < 2; i++) {
        await pay("order-1", "second");
        await queue(
          "refunds",
          z.object({ paymentId: z.string() }),
        )(kv).drain(({ id, data }) => {
          jobIds.add(id);
          paymentIds.add(data.paymentId);
        });
        await store.cli("backup restore --confirm shop");
      }
      expect([jobIds.size, paymentIds.size]).toEqual([2, 1]);
    });
  });

  test("a revoked API key is valid until it is revoked again", async () => {
    type Keys = Record<
      "issueKey" | "revokeKey" | "authenticate",
      (text: string) => Promise<string>
    >;
    const program = await compile(apiKeysExample);
    await deployed(async (store) => {
      const { issueKey, revokeKey, authenticate } = await store.start<Keys>(
        program,
        store.open(allPermissions),
      );
      const leaked = await issueKey("bob");
      await store.cli("backup create");
      await revokeKey(leaked);
      await store.cli("backup restore --confirm shop");
      expect(await authenticate(leaked)).toEqual({ user: "bob" });
      await revokeKey(leaked);
      expect(await authenticate(leaked)).toEqual({ status: 401 });
    });
  });
});

test("A deleted namespace is among those that have backups", () =>
  deployed(async (store) => {
    await store.open().put("a", "1");
    await store.cli("backup create");
    await store.cli("ns delete shop --confirm shop");
    expect(await store.cli("backup namespaces --include-deleted")).toBe("shop");
  }));

test.each([
  ["shop", false],
  ["*", true],
])(
  "With all permissions for the namespace %s, `backup verify` succeeds: %s",
  (namespaces, succeeds) =>
    deployed(async (store) => {
      await store.open().put("a", "1");
      await store.cli("backup create");
      const token = await store.cli(
        `token create --can read,write,admin --namespaces ${namespaces} --ttl 1h`,
      );
      const { code, stderr } = await runInWorld(store.world, "backup verify", {
        env: { QUORUMKV_TOKEN: token },
      });
      expect(code === 0, stderr).toBe(succeeds);
      expect(stderr).toContain(succeeds ? "is intact" : "could not be created");
    }),
);

test("The steps that erase a user leave no copy, and keep the history setting", () =>
  deployed(async (store) => {
    await store.cli("ns create shop --history 7d");
    const kv = store.open(allPermissions);
    const users = collection("users", z.object({ address: z.string() }));
    await transact(kv, (tx) => users(tx).update("bob", () => ({ address: "SECRET-record" })), {
      idempotencyKey: "a",
      input: ["move", "bob"],
    });
    await kv.put("profiles/bob", "SECRET-profile");
    await kv.txn({ idempotencyKey: "b" }).get("profiles/bob").increment("views").commit();
    const oldBackup = await store.cli("backup create");

    await users(kv).delete("bob");
    const [steps] = /^1\. .*?\n\n/ms.exec(erasure.get("Erase a user")!)!;
    let history = "";
    for (const [, command, hours] of steps.matchAll(/`quorumkv ([^`]+)`|wait (\d+) hours/g)) {
      if (command === undefined) await store.world.pause(Number(hours) * hourMs);
      else {
        const args = command.replace("ID", oldBackup).replace("TIME", history);
        const output = await store.cli(args, { terminals: ["stdin", "stderr"], stdin: ["y"] });
        history ||= /^history +(\d+) s/m.exec(output)?.[1]?.concat("s") ?? "";
      }
    }

    const secret = /SECRET-(?:record|profile)/g;
    expect.soft((await store.cli("backup download")).match(secret)).toBeNull();
    expect
      .soft(store.world.replicas().flatMap((each) => Array.from(findInRows(each, secret))))
      .toEqual([]);
    expect.soft(await store.cli("backup list")).not.toContain(oldBackup);
    expect(await store.cli("ns show shop")).toMatch(/^history +604800 s/m);
  }));

describe("The removal of a store", () => {
  const [, commands] = /```sh\n(.*?)```/s.exec(erasure.get("Remove a store")!)!;

  test.each([
    ["export", false],
    ["nothing", true],
  ])("in which %s fails deletes the namespace: %s", (failing, deletes) => {
    const cli = `quorumkv() { echo "$@"; [ "$1" != ${failing} ]; }`;
    const { stdout } = spawnSync("sh", ["-c", `${cli}\n${commands}`], { encoding: "utf8" });
    expect(stdout.includes("ns delete")).toBe(deletes);
  });

  test("keeps the export if it is repeated after the deletion", () =>
    deployed(async (store) => {
      const folder = mkdtempSync(join(tmpdir(), "quorumkv-"));
      onTestFinished(() => rmSync(folder, { recursive: true }));
      const file = join(folder, "shop.ndjson");
      const [exporting, deleting] = commands!.match(
        /(?<=quorumkv )(?:export|ns delete) [^&\n]*\w/g,
      )!;
      const exportArgs = exporting.split(" ").map((arg) => (arg === "shop.ndjson" ? file : arg));
      await store.open().put("cart", "shoes");
      expect((await runInWorld(store.world, exportArgs)).code).toBe(0);
      await store.cli(deleting!);
      await runInWorld(store.world, exportArgs);
      expect(readFileSync(file, "utf8")).toContain("shoes");
    }));
});

test("No block of commands in the guide to backups both copies and replaces a namespace", () => {
  const blocks = sectionsOf("backups")
    .get("Restore")!
    .match(/```sh\n.*?```/gs)!;
  expect(blocks.filter((block) => block.includes("--confirm") && block.includes("--to"))).toEqual(
    [],
  );
});
