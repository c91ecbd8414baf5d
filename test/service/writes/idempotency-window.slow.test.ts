/** An idempotency key lasts its 24 hours, its record gives way to other data, and replicas of two releases agree on it. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import present, { Replica } from "../../../src/worker.ts";
import { inWorld } from "../../world/in-world.ts";
import { findInRows } from "../../world/stored-text.ts";
import type { GeographySimulation as World, OtherWorker } from "../../world/world.ts";

const hourMs = 3_600_000;
const small = { vars: { STORAGE_BYTES: "1000000", LOG_BYTES: "65536", SLEEP_AFTER_MS: "1000" } };

beforeEach(() => void vi.spyOn(console, "warn").mockImplementation(() => {}));
afterEach(() => void vi.restoreAllMocks());

const put = (world: World, key: string, body: string) =>
  world.succeed("enam", "PUT", `/keys/${key}`, { body });

/** Sends a transaction that reads some keys and increments `balance`. Returns "executed", "replayed" or the error. */
async function pay(world: World, name: string, ...read: string[]): Promise<string> {
  const then = [...read.map((key) => ({ op: "get", key })), { op: "increment", key: "balance" }];
  const { status, headers, text } = await world.ask("enam", "POST", "/txn", {
    headers: { "Idempotency-Key": name },
    body: JSON.stringify({ then }),
  });
  if (status === 200) return headers.has("Idempotency-Replayed") ? "replayed" : "executed";
  const { code, outcome } = JSON.parse(text);
  return `${code} ${outcome}`;
}

/** Sends payments with the longest idempotency keys, 20 at a time. */
async function payMany(
  world: World,
  count: number,
  beforeEach20?: () => Promise<void>,
): Promise<void> {
  for (let from = 0; from < count; from += 20) {
    await beforeEach20?.();
    const sent = Array.from({ length: 20 }, (_, i) => pay(world, longName(from + i)));
    expect(new Set(await Promise.all(sent))).toEqual(new Set(["executed"]));
  }
}

const longName = (i: number): string => String(i).padEnd(255, "-");

/** Stores responses of 1 MB; by default more than the 64 MiB of responses after which release 0.5 forgets an idempotency key. */
async function readMuch(world: World, prefix = "view", count = 68): Promise<void> {
  await put(world, "report", "x".repeat(1_000_000));
  for (let i = 0; i < count; i++) {
    await world.succeed("enam", "POST", "/txn", {
      headers: { "Idempotency-Key": `${prefix} ${i}` },
      body: JSON.stringify({ then: [{ op: "get", key: "report" }] }),
    });
  }
}

const statusOf = async (world: World) =>
  JSON.parse((await world.succeed("enam", "GET", "/cluster")).text);

async function expectAgreement(world: World): Promise<void> {
  await put(world, "a", "2");
  await world.pause(15_000);
  const { replicas } = await statusOf(world);
  const [hash, ...others] = replicas.map(({ stateHash }: { stateHash: string }) => stateHash);
  expect(others).toEqual([hash, hash]);
}

test(
  "Large responses do not shorten the 24 hours, also while a replica is down",
  { tags: "soak" },
  () =>
    inWorld({}, async (world) => {
      // A new leader does not learn the version of the dead replica.
      world.replica("3").strike("dead");
      world.deploy();
      await put(world, "a", "2");
      expect(await pay(world, "payment")).toBe("executed");
      await readMuch(world);
      expect(await pay(world, "payment")).toBe("replayed");
    }),
);

test("The retry of a transaction whose response was discarded fails as applied, for 24 hours", () =>
  inWorld(small, async (world) => {
    await put(world, "report", "x".repeat(50_000));
    const before = (await world.succeed("enam", "GET", "/export")).text;
    await pay(world, "payment");
    for (let i = 0; i < 30; i++) expect(await pay(world, `view ${i}`, "report")).toBe("executed");
    await world.pause(23 * hourMs);
    expect(await pay(world, "payment")).toBe("replayed");
    expect(await pay(world, "view 29", "report")).toBe("replayed");
    expect(await pay(world, "view 0", "report")).toBe("response_discarded applied");
    expect(await pay(world, "view 0", "a")).toBe("idempotency_key_reused not_applied");
    expect((await world.succeed("enam", "GET", "/keys/balance")).text).toBe("31");
    // The error must not confirm a write that a restore has undone.
    await world.succeed("enam", "POST", "/import?replace", { body: before });
    expect(await pay(world, "view 0", "report")).toBe("executed");
    await world.pause(25 * hourMs);
    expect(await pay(world, "view 0", "report")).toBe("executed");
  }));

test("Large responses are erased, whether they are discarded or expire", () =>
  inWorld(small, async (world) => {
    await put(world, "report", "Ada-Lovelace".padEnd(50_000));
    for (let i = 0; i < 10; i++) await pay(world, `view ${i}`, "report");
    await world.succeed("enam", "DELETE", "/keys/report");
    await world.pause(48 * hourMs);
    const found = world.replicas().map((replica) => findInRows(replica, /Ada-Lovelace/g).size);
    expect(found).toEqual([0, 0, 0]);
  }));

test(
  "Idempotency keys do not fill a small storage, and the status shows their window",
  { tags: "soak" },
  () =>
    inWorld(small, async (world) => {
      const sentMs: number[] = [];
      await payMany(world, 1400, async () => {
        await world.pause(500);
        sentMs.push(world.agenda.nowMs);
      });
      const { replicas, warnings } = await statusOf(world);
      const sinceMs = world.agenda.nowMs - 1000 * replicas[0].load.idempotencyWindowSeconds;
      const kept = 20 * sentMs.filter((ms) => ms >= sinceMs).length;
      expect(kept).toBeGreaterThan(300);
      expect(warnings).toMatchObject([{ code: "short_idempotency_window" }]);
      expect(await pay(world, longName(1400 - Math.floor(0.8 * kept)))).toBe("replayed");
      expect(await pay(world, longName(1400 - Math.floor(1.2 * kept)))).toBe("executed");
    }),
);

test("Records give way to writes without idempotency keys, but a full namespace keeps some", () =>
  inWorld(small, async (world) => {
    await payMany(world, 500);
    let stored = 0;
    const body = "x".repeat(10_000);
    while ((await world.ask("enam", "PUT", `/keys/${stored}`, { body })).status !== 507) {
      stored++;
      await world.pause(1000);
    }
    expect(stored).toBeGreaterThan(55);
    expect(await pay(world, "while full")).toBe("executed");
    expect(await pay(world, longName(400))).toBe("replayed");
    await expectAgreement(world);
  }));

test("Replicas with different storage limits agree", () =>
  inWorld(small, async (world) => {
    world.beginDeployment({ STORAGE_BYTES: "8000000000" });
    world.replica("2").restart();
    await payMany(world, 700);
    expect(await pay(world, longName(0))).toBe("executed");
    await world.succeed("enam", "POST", "/cluster/leader", {
      body: JSON.stringify({ replica: "2" }),
    });
    expect(await pay(world, longName(1))).toBe("executed");
    expect(await pay(world, longName(699))).toBe("replayed");
    await expectAgreement(world);
  }));

describe("Beside release 0.5", () => {
  /** Runs a test in a store of release 0.5. `upgrade` takes the ids of replicas, or "edge". */
  async function withUpgrade(
    options: Parameters<typeof inWorld>[0],
    work: (world: World, upgrade: (...parts: string[]) => Promise<void>) => Promise<void>,
  ): Promise<void> {
    const url = new URL("../../fixtures/release-0.5/worker.js", import.meta.url);
    const old = await import(url.pathname);
    let edge = old.default;
    const fetch: OtherWorker["fetch"] = (request, env, context) =>
      edge.fetch(request, env, context);
    await inWorld({ ...options, worker: { fetch, objectClass: old.Replica } }, (world) =>
      work(world, async (...parts) => {
        for (const part of parts) {
          if (part === "edge") edge = present;
          else Object.assign(world.replica(part), { replicaClass: Replica }).restart();
          await world.pause(11_000);
          // The responses to this write show the versions to the leader.
          await put(world, "a", "2");
          await world.pause(1000);
        }
      }),
    );
  }

  test(
    "the replicas agree during a rolling upgrade, and then keep the earlier idempotency keys",
    { tags: "soak" },
    () =>
      withUpgrade({}, async (world, upgrade) => {
        await pay(world, "forgotten");
        await upgrade("edge", "1", "2");
        await world.ask("enam", "POST", "/cluster/leader", {
          body: JSON.stringify({ replica: "1" }),
        });
        await readMuch(world);
        // The old replica forgets the idempotency key, so all must.
        expect(await pay(world, "forgotten")).toBe("executed");
        await expectAgreement(world);
        await upgrade("3");
        await readMuch(world, "later view", 3);
        expect(await pay(world, "view 1")).toBe("idempotency_key_reused not_applied");
        expect(await pay(world, "view 0")).toBe("executed");
        await expectAgreement(world);
      }),
  );

  test("an old replica that a new leader has not heard from stays in the group", () =>
    withUpgrade({}, async (world, upgrade) => {
      world.replica("3").strike("dead");
      await upgrade("edge", "1", "2");
      await pay(world, "payment");
      world.replica("3").strike(null);
      await world.pause(15_000);
      await expectAgreement(world);
    }));

  test("an old replica gets no command with limits, and catches up after its upgrade", () =>
    withUpgrade(small, async (world, upgrade) => {
      await upgrade("edge", "1", "2", "3");
      await pay(world, "payment");
      const { Replica: replicaClass } = await import(
        new URL("../../fixtures/release-0.5/worker.js", import.meta.url).pathname
      );
      await world.pause(1000);
      Object.assign(world.replica("3"), { replicaClass }).restart();
      await put(world, "a", "3");
      await world.pause(15_000);
      const revisionAt3 = async (): Promise<number> => (await statusOf(world)).replicas[2].revision;
      const before = await revisionAt3();
      expect(before).toBeGreaterThan(0);
      await pay(world, "next");
      await world.pause(5000);
      expect(await revisionAt3()).toBe(before);
      await payMany(world, 200);
      await upgrade("3");
      await expectAgreement(world);
    }));

  test("an old Worker never reports a discarded response as not applied", () =>
    withUpgrade(small, async (world, upgrade) => {
      vi.spyOn(console, "error").mockImplementation(() => {});
      await upgrade("1", "2", "3");
      await put(world, "report", "x".repeat(100_000));
      for (let i = 0; i < 5; i++) await pay(world, `view ${i}`, "report");
      expect(await pay(world, "view 0", "report")).toBe("internal_error unknown");
      await upgrade("edge");
      expect(await pay(world, "view 0", "report")).toBe("response_discarded applied");
    }));
});
